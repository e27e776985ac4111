/** The clock exchanges of several signers, on virtual hosts whose clocks a test can move. */

import { ClockExchange } from '../../../src/lib/node/replica/voting/clock-exchange.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { systemClock } from '../../../src/lib/system/clock.js'

export const START_MS = 1_800_000_000_000
export const YEAR_MS = 365 * 86_400_000

export class SimulatedClocks {
  /** The true time in Unix milliseconds. */
  now = START_MS
  /** How far each host's wall clock is from the true time. */
  readonly errorMs: number[]
  /** For how long each host's monotonic clock has stood still. */
  readonly suspendedMs: number[]
  readonly signers: ClockExchange[]
  delayMs: (from: number, to: number) => number = () => 1
  sent = 0
  #inFlight: { at: number; from: number; to: number; message: Message }[] = []

  constructor(
    readonly manifest: { n: number; quorum: number; timeBoundMs?: number },
    errorMs: readonly number[] = [],
  ) {
    this.errorMs = Array.from({ length: manifest.n }, (_, i) => errorMs[i] ?? 0)
    this.suspendedMs = this.errorMs.map(() => 0)
    this.signers = this.errorMs.map((_, self) => this.#start(self))
  }

  signer(index: number): ClockExchange {
    return this.signers[index] as ClockExchange
  }

  /** How far a signer's protocol time is from the true time. */
  errorOf(index: number): number {
    return this.signer(index).protocolTimeMs - this.now
  }

  /** Opens or closes the links of one signer, or of all. */
  link(type: 'connected' | 'disconnected', only?: number): this {
    for (const [self, exchange] of this.signers.entries())
      for (const signer of this.signers.keys())
        if (signer !== self && [undefined, self, signer].includes(only)) exchange.recordStep({ type, now: 0, signer })
    return this
  }

  /** Lets time pass, delivering messages and running each signer's check every second. */
  run(ms: number): this {
    for (const end = this.now + ms; this.now < end; ) {
      const check = 1000 * (Math.floor(this.now / 1000) + 1)
      this.now = Math.min(end, check, ...this.#inFlight.map(({ at }) => at))
      const due = this.#inFlight.filter(({ at }) => at <= this.now)
      this.#inFlight = this.#inFlight.filter(({ at }) => at > this.now)
      for (const { from, to, message } of due) this.signer(to).recordStep({ type: 'message', now: 0, from, message })
      if (this.now === check) for (const exchange of this.signers) exchange.check()
    }
    return this
  }

  #start(self: number): ClockExchange {
    return new ClockExchange({
      manifest: () => this.manifest,
      self: () => self,
      send: (to, message) => {
        this.sent++
        this.#inFlight.push({ at: this.now + this.delayMs(self, to), from: self, to, message })
      },
      log: { info: () => {}, warn: () => {} },
      clock: {
        ...systemClock,
        now: () => this.now - START_MS + 777 * self - (this.suspendedMs[self] ?? 0),
        wallMs: () => this.now + (this.errorMs[self] ?? 0),
      },
    })
  }
}
