/**
 * Records the load of a cluster over the last few minutes. The explorer adds a sample each time it
 * polls the cluster.
 */
import type { Overview } from './cluster-data-source.js'

/** The load of the cluster at one poll. */
export interface LoadSample {
  /** The time of the sample, in milliseconds since the Unix epoch. */
  readonly at: number
  /** The number of transactions executed per second since the previous poll. Null if no node responded. */
  readonly perSecond: number | null
  /** The median time from a batch's arrival to its execution. Null if nothing was executed. */
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  /** The share of the latest transactions that took the fast path. Null if nothing was executed. */
  readonly fastPercent: number | null
}

/** How long samples are kept, in milliseconds. */
const KEPT_MS = 300_000

export class LoadHistory {
  #samples: LoadSample[] = []
  /** The time of the previous poll, and the number of transactions executed by then. */
  #last: { at: number; transactions: number } | undefined

  /** The samples, oldest first. */
  get samples(): readonly LoadSample[] {
    return this.#samples
  }

  /** Adds a sample from the results of one poll. */
  add({ reports, latest }: Pick<Overview, 'reports' | 'latest'>, at: number): void {
    const transactions = executedTransactions(reports)
    const last = this.#last
    this.#last = transactions === null ? undefined : { at, transactions }
    this.#samples = this.#samples.filter((sample) => at - sample.at <= KEPT_MS)
    // Without a sample, the charts would show the last load of a stopped cluster as its present one.
    if (transactions === null) this.#samples.push({ at, perSecond: null, p50Ms: null, p99Ms: null, fastPercent: null })
    if (!last || transactions === null || at <= last.at) return
    const executed = Math.max(0, transactions - last.transactions)
    // Nodes keep reporting the timings of their latest batches, however old those are.
    const times = executed === 0 ? [] : reports.flatMap(({ conduct }) => conduct?.latencyMs.execute ?? [])
    const decided = executed === 0 ? [] : latest.filter(({ path }) => path !== null).slice(0, executed)
    const fast = decided.filter(({ path }) => path === 'fast')
    this.#samples.push({
      at,
      perSecond: executed / ((at - last.at) / 1000),
      p50Ms: median(times.map(({ p50 }) => p50)),
      p99Ms: median(times.map(({ p99 }) => p99)),
      fastPercent: decided.length === 0 ? null : (100 * fast.length) / decided.length,
    })
  }
}

/** Returns the number of executed transactions, or null if no node reports it. */
export function executedTransactions(reports: Overview['reports']): number | null {
  return median(reports.flatMap(({ status }) => status?.transactions ?? []))
}

/**
 * Returns the median of the nodes' values, on which one slow or Byzantine node has little effect.
 */
export function median(values: number[]): number | null {
  const numbers = values.filter(Number.isFinite)
  return numbers.sort((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? null
}
