/** A driver on a clock that counts the cost of its steps, for tests of the turns of links. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { Driver, type DriverOptions } from '../../../src/lib/node/replica/driver.js'
import type { LinkTurns } from '../../../src/lib/node/replica/link-turns.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import type { Clock } from '../../../src/lib/system/clock.js'
import { RecordingTransport } from '../memory-ports.js'

export const CLUSTER = '11'.repeat(32)
export const N = 7
export const FLOODER = 6
const PONG_MS = 20
const codec = messageCodec(CLUSTER)
const RECORD: Effect = { type: 'persist', record: { type: 'promise', batchId: CLUSTER, ballot: 1 } }

/** Time passes only by the cost of steps, and by a millisecond in each turn of the event loop. */
export class WorkClock implements Clock {
  ms = 0
  /** The cost of reading the time, with which decoding takes time too. */
  readingMs = 0
  /** The part of the time in which the process did not run. */
  frozenMs = 0
  readonly #timers = new Set<{ at: number; fire: () => void }>()

  now = () => (this.ms += this.readingMs)
  wallMs = () => this.ms
  processorMs = () => this.ms - this.frozenMs
  nextTurn = () => nextTurn()

  setTimer(delayMs: number, fire: () => void) {
    const timer = { at: this.ms + delayMs, fire }
    this.#timers.add(timer)
    return () => void this.#timers.delete(timer)
  }

  async run(ms: number, eachTurn = () => {}): Promise<void> {
    for (const end = this.ms + ms; this.ms < end; this.ms++) {
      for (const timer of [...this.#timers]) if (timer.at <= this.ms && this.#timers.delete(timer)) timer.fire()
      eachTurn()
      await nextTurn()
    }
  }
}

/** A signer whose step for a SYNC takes `executed` milliseconds, and stores a record if `from` is 1. */
export async function setUp(clock = new WorkClock(), turns?: LinkTurns, more: Partial<DriverOptions> = {}) {
  const events: Event[] = []
  const usedMs = Array<number>(N).fill(0)
  const steppable = {
    wakeAt: undefined,
    awaitsUnreadFrames: false,
    lacks: (_batchId: string): boolean => true,
    step(event: Event): Effect[] {
      events.push(event)
      if (event.type !== 'message' || event.message.type !== 'sync') return []
      clock.ms += event.message.executed
      usedMs[event.from] = (usedMs[event.from] ?? 0) + event.message.executed
      return event.message.from === 1 ? [RECORD] : []
    },
  }
  const [paused, catchUps, refused] = [new Set<number>(), [] as (() => void)[], [] as string[]]
  const reported: number[] = []
  const transport = Object.assign(new RecordingTransport(), {
    waitingSince: undefined as number | undefined,
    /** The pong comes behind what the other end has sent meanwhile, so never while its link is paused. */
    ping(signer: number, limitMs: number, ended: () => void) {
      const endsAt = clock.ms + limitMs
      const answer = (): unknown =>
        paused.has(signer) && clock.ms < endsAt ? clock.setTimer(PONG_MS, answer) : ended()
      clock.setTimer(PONG_MS, answer)
    },
    pause: (signer: number) => void paused.add(signer),
    resume(signer: number, _limitMs: number, caughtUp: () => void) {
      paused.delete(signer)
      catchUps.push(caughtUp)
    },
  })
  const driver = new Driver({
    ...{ steppable, transport, clock, turns, clusterId: CLUSTER, peersFrom: N },
    store: { append: async () => {} },
    executed() {},
    failed: (error) => assert.unreachable(error.message),
    observers: [{ undecodable: (_, reason) => refused.push(reason), invalidFrame: (from) => reported.push(from) }],
    ...more,
  })
  await driver.start()
  const receive = (from: number, message: Message) => transport.handlers?.message(from, encodeMessage(codec, message))
  const work = (from: number, ms: number, stores = false) =>
    receive(from, { type: 'sync', executed: ms, digest: CLUSTER, from: Number(stores) })
  for (let signer = 1; signer < N; signer++) work(signer, 0)
  const flood = (from: number) => {
    for (let i = 0; i < 20 && !paused.has(from); i++) work(from, 10)
  }
  const unreadSince = () => {
    driver.tick()
    return events.at(-1)?.unreadSince
  }
  return {
    driver,
    reported,
    clock,
    steppable,
    transport,
    events,
    usedMs,
    paused,
    catchUps,
    refused,
    receive,
    work,
    flood,
    unreadSince,
  }
}

export function shareOf({ usedMs, clock }: { usedMs: number[]; clock: WorkClock }, signer: number): number {
  return (usedMs[signer] ?? 0) / clock.ms
}
