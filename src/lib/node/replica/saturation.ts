/** Tells whether a node's main thread has little time to spare (decision 0026). */
import type { Clock } from '../../system/clock.js'

const PERIOD_MS = 250
/** Larger batches lower the utilization, so a higher threshold would switch them on and off. */
const SATURATED_FROM = 0.4

export class Saturation {
  #period: { since: number; utilization: (() => number) | undefined } | undefined
  #isSaturated = false

  constructor(private readonly clock: Clock) {}

  /** Returns the verdict on the last period. In virtual time, it is always false. */
  check(): boolean {
    const now = this.clock.now()
    if (!this.#period || now - this.#period.since >= PERIOD_MS) {
      this.#isSaturated = (this.#period?.utilization?.() ?? 0) >= SATURATED_FROM
      this.#period = { since: now, utilization: this.clock.measureUtilization?.() }
    }
    return this.#isSaturated
  }
}
