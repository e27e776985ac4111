/**
 * Builds the next generation of a node's indexes from the history that a garbage collection
 * retains, while the node keeps using the current one.
 */

import { invariant, present } from '../../../base/errors.js'
import type { ExecutedIds } from '../../../protocol/core/journal/executed-transactions.js'
import { applyHistoryEntry } from '../../../protocol/core/journal/execution-history.js'
import type { HistoryEntry, RestorableSummary } from '../../../protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { KeyLogs } from '../../../protocol/core/ordering/dependency-key-logs.js'
import { compactMemory, type Indexes } from '../../../protocol/indexes/indexes.js'
import type { StartHeights } from '../../execution/applied-heights.js'
import type { Executor } from '../../execution/executor.js'
import { Outcomes } from '../../execution/transaction-outcomes.js'
import { groupsOf } from './saved-indexes.js'

/** The caller abandons a rebuild if the node's logs are rolled back or replaced. */
export class IndexRebuild {
  readonly logs: KeyLogs
  readonly executedIds: ExecutedIds
  readonly #outcomes: Outcomes
  /**
   * The positions of the added batches that are not in `logs` yet. The history has the order in
   * which batches were applied, and a peer may apply them in another order than its journal's.
   */
  readonly #ahead = new Set<number>()

  /** `entryAt` rereads an added entry by its zero-based number. */
  constructor(
    indexes: Indexes,
    private readonly journal: Journal,
    private readonly executor: Executor,
    entryAt: (number: number) => HistoryEntry,
  ) {
    executor.previousOutcomes = undefined
    indexes.nextGeneration([...Object.values(groupsOf(journal)), executor.outcomes.tables])
    const memory = compactMemory({ indexes })
    this.logs = new KeyLogs(journal.manifest.clusterId, memory.logs, journal.epochs)
    this.executedIds = memory.executedIds()
    this.#outcomes = new Outcomes(indexes.newGroup(), entryAt)
  }

  /** Adds the next entry of the retained history. */
  add(entry: RestorableSummary): void {
    this.#outcomes.restoreEntry(entry)
    if (entry.type !== 'batch') return applyHistoryEntry(entry, this)
    const position = this.journal.logs.positionOf(entry.id)
    invariant(position !== undefined, 'an applied batch is in the logs')
    this.executedIds.restore(entry.transactions.txIds, position)
    this.#ahead.add(position)
    while (this.#ahead.delete(this.logs.count)) this.logs.copyFrom(this.journal.logs, this.logs.count + 1)
    // Otherwise the first request for a hash would have to compute them all.
    this.logs.hash(() => false)
  }

  /**
   * Switches the node to the new indexes. Every applied batch must have been added. With
   * `keepsOutcomes`, the discarded outcomes stay readable until the next rebuild, so their batch
   * summaries must stay open.
   */
  finish(keepsOutcomes: boolean): void {
    const { journal, executor, logs } = this
    const [applied, heights] = [logs.captureHeights(), new Map<string, number>()]
    for (let position = logs.count; position < journal.logs.count; position++) {
      const batchId = present(logs.copyFrom(journal.logs, position + 1).idAt(position), 'an ordered batch')
      if (this.#ahead.has(position))
        for (const [key, height] of present(logs.heightsOf(batchId), 'a batch’s position')) heights.set(key, height)
      else if (!logs.order.isUntimelyAt(position))
        this.executedIds.add(present(journal.get(batchId), 'a batch that is not applied yet').batch.txIds, position)
    }
    const previous = executor.outcomes
    journal.garbageCollect(this)
    executor.replaceHistory(this.#outcomes, raisedTo(applied, heights))
    if (keepsOutcomes) executor.previousOutcomes = previous
  }
}

function raisedTo({ offset, heightOf }: StartHeights, heights: ReadonlyMap<string, number>): StartHeights {
  return { offset, heightOf: (key) => heights.get(key) ?? heightOf(key) }
}
