/** Measures how much of each limit a node has used, and logs the resulting warnings. */
import type { Logger } from 'pino'
import type { LimitUsage } from '../../protocol/contract/status.js'
import { warningsOf } from './capacity-limit-warnings.js'

/** Measures some limits. Its cost must not grow with the number of keys. */
export type LimitMeasure = () => LimitUsage[]

/** How often the limits are checked, and how often a lasting warning is logged again. */
const CHECK_MS = 10_000
const REPEAT_MS = 3_600_000
/**
 * A measurement is reused for this many times its duration, up to `MAX_REUSE_MS`, so that frequent
 * requests cannot keep the node busy.
 */
const REUSE_FACTOR = 100
const MAX_REUSE_MS = 60_000

export class LimitMonitor {
  #latest: { limits: LimitUsage[]; validUntil: number } | undefined
  /** The current warnings, by limit and subject, and when each was last logged. */
  #logged = new Map<string, { limit: string; subject: string | null; at: number }>()
  #timer: NodeJS.Timeout | undefined

  /** `clock` is a monotonic clock in milliseconds. `slowdown` lengthens the time between two checks. */
  constructor(
    private readonly measures: readonly LimitMeasure[],
    private readonly log: Pick<Logger, 'debug' | 'info' | 'warn'>,
    private readonly clock = () => performance.now(),
    private readonly slowdown = 1,
  ) {}

  /** Returns the usage of every limit that can be measured now. */
  usage(): LimitUsage[] {
    const startedAt = this.clock()
    if (this.#latest && startedAt < this.#latest.validUntil) return this.#latest.limits
    const limits = this.measures.flatMap((measure) => {
      try {
        return measure()
      } catch (error) {
        // A file system that cannot report its size must not hide the node's status.
        this.log.debug({ err: error }, 'cannot measure a limit')
        return []
      }
    })
    const now = this.clock()
    this.#latest = { limits, validUntil: now + Math.min(MAX_REUSE_MS, REUSE_FACTOR * (now - startedAt)) }
    return limits
  }

  start(): void {
    this.check()
    this.#timer = setInterval(() => this.check(), this.slowdown * CHECK_MS).unref()
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  /** Logs the warnings that have begun, have ended, or were last logged long ago. */
  check(): void {
    const [before, now] = [this.#logged, this.clock()]
    this.#logged = new Map()
    for (const { name: limit, subject, used, max, message, advice } of warningsOf(this.usage(), Date.now())) {
      const key = `${limit} ${subject}`
      const last = before.get(key)
      const isDue = !last || now - last.at >= REPEAT_MS
      if (isDue) this.log.warn({ limit, subject, used, max }, `${message}: ${advice}`)
      this.#logged.set(key, isDue ? { limit, subject, at: now } : last)
    }
    for (const [key, { limit, subject }] of before)
      if (!this.#logged.has(key)) this.log.info({ limit, subject }, 'the warning about this limit has ended')
  }
}
