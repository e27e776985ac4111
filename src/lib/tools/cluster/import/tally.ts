/** Counts the outcomes of an import, in memory that does not grow with its rows. */
import type { MusigError } from '../../../base/errors.js'
import { isAccepted } from '../submission/submit-one.js'
import type { Outcome } from './retrying-submitter.js'

/** The most ranges that a message lists. */
const MAX_RANGES = 50
/** Latencies are counted by this many significant digits. */
const LATENCY_DIGITS = 4

export interface RowOutcome extends Outcome {
  line: number
  /** A later line that has one of this line's keys, and was executed before it or without its result. */
  overtakenBy?: number | undefined
}

export class Tally {
  count = 0
  readonly kinds = { accepted: 0, refused: 0, rejected: 0, uncertain: 0, timedOut: 0 }
  readonly notSubmitted = new LineRanges()
  /** Why the first of those was not submitted. */
  firstError: MusigError | undefined
  reordered = 0
  readonly #paths = { fast: 0, slow: 0 }
  readonly #latencyCounts = new Map<number, number>()

  add({ line, result, error, overtakenBy }: RowOutcome): void {
    this.count++
    if (result && overtakenBy !== undefined) this.reordered++
    if (result?.path === 'fast' || result?.path === 'slow') this.#paths[result.path]++
    if (typeof result?.latencyMs === 'number') {
      const latencyMs = Number(result.latencyMs.toPrecision(LATENCY_DIGITS))
      this.#latencyCounts.set(latencyMs, (this.#latencyCounts.get(latencyMs) ?? 0) + 1)
    }
    if (error?.definite) {
      this.notSubmitted.add(line)
      this.firstError ??= error
    } else if (!result) this.kinds.timedOut++
    else if (result.status === 'rejected') this.kinds[result.definite === false ? 'uncertain' : 'rejected']++
    else this.kinds[isAccepted(result) ? 'accepted' : 'refused']++
  }

  summarize(durationMs: number) {
    const { accepted, refused, rejected, uncertain, timedOut } = this.kinds
    return {
      sent: this.count,
      accepted,
      refused,
      rejected: rejected + uncertain,
      failed: timedOut + this.notSubmitted.count,
      reordered: this.reordered,
      ...this.#paths,
      latencyMs: { p50: this.#percentile(0.5), p99: this.#percentile(0.99) },
      seconds: Math.round(durationMs / 10) / 100,
    }
  }

  #percentile(share: number): number | null {
    const counts = [...this.#latencyCounts].sort(([a], [b]) => a - b)
    let rank = Math.ceil(share * counts.reduce((sum, [, count]) => sum + count, 0))
    for (const [latencyMs, count] of counts) {
      rank -= count
      if (rank <= 0) return latencyMs
    }
    return null
  }
}

/** Collects line numbers for a message, such as “lines 1–3, 7”. */
export class LineRanges {
  count = 0
  readonly #ranges: [first: number, last: number][] = []
  #unlisted = 0

  add(line: number): void {
    this.count++
    const range = this.#ranges.at(-1)
    if (range?.[1] === line - 1) range[1] = line
    else if (this.#ranges.length < MAX_RANGES) this.#ranges.push([line, line])
    else this.#unlisted++
  }

  format(unit: string): string {
    const ranges = this.#ranges.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(', ')
    return `${unit}${this.count > 1 ? 's' : ''} ${ranges}${this.#unlisted > 0 ? ` and ${this.#unlisted} more` : ''}`
  }
}
