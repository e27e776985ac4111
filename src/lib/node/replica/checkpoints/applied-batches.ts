/**
 * Follows the batches that the state machine has applied, and stores a summary of each. The journal
 * runs ahead of the state machine, so a checkpoint captures the journal first, and waits here until
 * the state machine has applied the same batches.
 */
import { invariant } from '../../../base/errors.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { OrderedBatch } from '../../../protocol/core/ordered-batch.js'
import type { Executor } from '../../execution/executor.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'
import type { SummaryList } from '../../storage/summary-list.js'
import { encodeSummary } from './encode-summary.js'

/** The first `count` batches that a journal has executed. A peer replaces its journal to rebuild. */
interface Prefix {
  journal: Journal
  count: number
}

export class AppliedBatches {
  count: number
  /** The latest prefix whose batches were found to be exactly the applied ones. */
  #matched: Prefix
  readonly #waiting = new Set<Prefix & { proceed: (isSame: boolean) => void }>()

  /** A garbage collection replaces `summaries` with a shorter list that has the same end. */
  constructor(
    public summaries: SummaryList,
    private readonly node: { readonly journal: Journal },
    private readonly executor: Pick<Executor, 'batchIdAt'>,
  ) {
    this.count = node.journal.logs.count
    this.#matched = { journal: node.journal, count: this.count }
  }

  add(executed: OrderedBatch, outcomes: readonly Outcome[]): void {
    this.summaries.put(encodeSummary(executed, outcomes))
    this.count++
    this.#notify()
  }

  /**
   * Calls `proceed` as soon as as many batches are applied as the journal has executed now. Its
   * argument says whether they are the same batches. A peer that waits for confirmations applies
   * batches in another order.
   */
  whenLevel(proceed: (isSame: boolean) => void): void {
    const { journal } = this.node
    this.#waiting.add({ journal, count: journal.logs.count, proceed })
    this.#notify()
  }

  /** The number of summaries that describe the first `executed` batches. */
  summaryCountAt(executed: number): number {
    invariant(executed <= this.count, 'only applied batches have summaries')
    return this.summaries.length - (this.count - executed)
  }

  /** Returns a reader that gives each summary once, and undefined while there is no further one. */
  follow(): () => Uint8Array | undefined {
    let next = this.count - this.summaries.length
    return () => (next < this.count ? this.summaries.get(this.summaryCountAt(next++)) : undefined)
  }

  #notify(): void {
    for (const waiter of this.#waiting) {
      if (waiter.count > this.count) continue
      this.#waiting.delete(waiter)
      waiter.proceed(this.#matches(waiter))
    }
  }

  #matches({ journal, count }: Prefix): boolean {
    if (count !== this.count || journal !== this.node.journal) return false
    const { logs } = journal
    const first = Math.max(logs.first, journal === this.#matched.journal ? this.#matched.count : 0)
    // The latest batches are the likeliest to differ.
    for (let position = count - 1; position >= first; position--)
      if ((logs.positionOf(this.executor.batchIdAt(position) ?? '') ?? count) >= count) return false
    this.#matched = { journal, count }
    return true
  }
}
