/** Sums up a bulk submission, without keeping the result of every transaction that succeeded. */
import type { SubmitOutcome } from './submit-many.js'
import { isAccepted } from './submit-one.js'

export class Tally {
  count = 0
  readonly unsuccessful: SubmitOutcome[] = []
  /** The successful outcomes with the lowest line numbers, in order. */
  firstSucceeded: SubmitOutcome[] = []
  readonly #paths = { fast: 0, slow: 0 }
  readonly #latenciesMs: number[] = []

  constructor(private readonly maxSucceeded: number) {}

  add(outcome: SubmitOutcome): void {
    const { result } = outcome
    this.count++
    if (result?.path === 'fast' || result?.path === 'slow') this.#paths[result.path]++
    if (result && result.latencyMs !== null) this.#latenciesMs.push(result.latencyMs)
    if (!result || !isAccepted(result)) this.unsuccessful.push(outcome)
    else
      this.firstSucceeded = [...this.firstSucceeded, outcome]
        .sort((a, b) => a.line - b.line)
        .slice(0, this.maxSucceeded)
  }

  summarize(durationMs: number) {
    const { count, unsuccessful } = this
    const latencies = this.#latenciesMs.toSorted((a, b) => a - b)
    const percentile = (share: number): number | null => latencies[Math.ceil(share * latencies.length) - 1] ?? null
    const rejected = unsuccessful.filter(({ result }) => result?.status === 'rejected').length
    const failed = unsuccessful.filter(({ result }) => !result).length
    return {
      sent: count,
      accepted: count - unsuccessful.length,
      refused: unsuccessful.length - rejected - failed,
      rejected,
      failed,
      ...this.#paths,
      latencyMs: { p50: percentile(0.5), p99: percentile(0.99) },
      seconds: Math.round(durationMs / 10) / 100,
    }
  }
}
