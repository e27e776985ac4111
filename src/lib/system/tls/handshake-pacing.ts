/**
 * Lets all clients of this process start only a few TLS handshakes in each turn of the event loop.
 * After an outage, they all connect at once. A turn with thousands of handshakes lasts longer than a
 * signer waits for one, so all of them would fail and start again, without end.
 *
 * No handshake waits for another one to end, so a slow or silent signer delays nobody.
 */
import timers from 'node:timers'

/** Kept from the start, because a fake timer that a program's test discards would stop all handshakes for ever. */
const { setImmediate } = timers

export const HANDSHAKES_PER_TURN = 16

/** Each function returns whether it has started a handshake. */
const waiting = new Set<() => boolean>()
let startedInThisTurn = 0

/** Resolves with false if the handshake had to wait, and is no longer wanted. */
export function awaitHandshakeTurn(isWanted: () => boolean): Promise<boolean> {
  if (startedInThisTurn < HANDSHAKES_PER_TURN) {
    countHandshake()
    return Promise.resolve(true)
  }
  return new Promise((resolve) => {
    waiting.add(() => {
      const starts = isWanted()
      resolve(starts)
      return starts
    })
  })
}

function countHandshake(): void {
  if (startedInThisTurn++ === 0) setImmediate(beginTurn)
}

function beginTurn(): void {
  startedInThisTurn = 0
  for (const start of waiting) {
    if (startedInThisTurn === HANDSHAKES_PER_TURN) return
    waiting.delete(start)
    if (start()) countHandshake()
  }
}
