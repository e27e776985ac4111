/**
 * Bounds the calls of the state machine that a signer has in flight, to as many as it has recently
 * finished in `WINDOW_MS`. What has been accepted can no longer be refused, so a larger number would
 * be executed after its callers have given up. The others wait in a `WaitingLine`.
 */
import { type Caller, VISITOR_LEVELS } from '../../../system/caller.js'
import { Tally } from '../../../system/tally.js'
import { Throughput } from './throughput.js'

/** Half of it must exceed the time for ordering a batch, or the state machine would run out of work. */
export const WINDOW_MS = 2500
/** The `first` size holds until a call has ended. The `min` lets the throughput show an improvement. */
const SIZE = { first: 64, min: 4 }
/** Room is handed out once this part of the window is free, or after this time, because each start makes a batch. */
const REFILL = { part: 1 / 2, afterMs: WINDOW_MS / 2 }

export class CallWindow {
  /** The owner of the window feeds it, because only the owner knows what counts as busy. */
  readonly throughput = new Throughput()
  readonly #inFlight = new Tally()
  #startedAt = 0

  get inFlight(): number {
    return this.#inFlight.amount
  }

  /** Returns how many calls may start now, if `waiting` calls could. */
  roomFor(waiting: number): number {
    const { callsPerMs } = this.throughput
    const size = callsPerMs === undefined ? SIZE.first : Math.max(SIZE.min, Math.round(callsPerMs * WINDOW_MS))
    const room = Math.max(0, size - this.inFlight)
    const isDue = room >= Math.min(waiting, REFILL.part * size) || performance.now() - this.#startedAt >= REFILL.afterMs
    return isDue ? room : 0
  }

  /** Whether a few others fill the window. Their calls may be slow on keys that this caller does not need. */
  keepsOut({ names }: Caller): boolean {
    const visitor = names.slice(0, VISITOR_LEVELS)
    const hasNone = this.#inFlight.along(visitor).at(-1)?.own === 0
    return hasNone && this.#inFlight.above(0, visitor.length).length < SIZE.min
  }

  start(caller: Caller, count: number): void {
    this.#startedAt = performance.now()
    this.#inFlight.add(caller.names, count)
  }

  finish(caller: Caller): void {
    this.#inFlight.add(caller.names, -1)
  }
}
