/**
 * Builds the facts about a batch's receipts (protocol/results.md, *Facts*). Nothing is stored for
 * this: the facts follow from the batch in the journal and from the outcomes of its transactions,
 * so they are available after a restart too, and until the batch is pruned.
 */
import type { Id } from '../../../base/bytes.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import type { Batch } from '../../../protocol/model/transaction.js'
import { OwnReceiptFact } from '../../../protocol/results/facts.js'
import type { Executor } from '../../execution/executor.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'

/** What a node has executed. */
export interface ExecutedState {
  readonly journal: Journal
  readonly executor: Executor
}

/** `later` if the node may still execute what is needed, and `never` if it has discarded it. */
export type Unavailable = 'later' | 'never'

type OutcomeOf = (txId: Id, index: number) => Outcome | undefined

/**
 * Returns a batch with its receipt facts. The batch need not be committed, only its receipts. If it
 * is the `lastCommitted` one, its outcomes are not looked up one by one.
 */
export function receiptFactsOf(
  { journal, executor }: ExecutedState,
  batchId: Id,
  lastCommitted?: StartedBatch,
): { batch: Batch; receipts: OwnReceiptFact[] } | Unavailable {
  const position = journal.logs.positionOf(batchId)
  if (position === undefined) return 'later'
  const { batch, committed } = journal.get(batchId) ?? {}
  if (!batch || !committed) return 'never'
  const outcomeOf = outcomesOf(executor, batch, position, lastCommitted)
  if (!outcomeOf) return 'later'
  const receipts: OwnReceiptFact[] = []
  if (committed.value.untimely) return { batch, receipts }
  const heights = journal.logs.heightsOf(batchId) ?? new Map<string, number>()
  const { transactions, txIds } = batch
  transactions.forEach(({ deps }, index) => {
    const txId = txIds[index] as Id
    const outcome = deps.length === 0 ? undefined : outcomeOf(txId, index)
    if (deps.length === 0 || (outcome?.batchId === batchId && outcome.index === index))
      receipts.push(new OwnReceiptFact(batchId, index, txId, outcome?.receipt ?? null, deps, heights))
  })
  return { batch, receipts }
}

/** Returns the source of a batch's outcomes, or undefined while a receipt is missing. */
function outcomesOf(
  executor: Executor,
  batch: Batch,
  position: number,
  lastCommitted?: StartedBatch,
): OutcomeOf | undefined {
  const started = executor.queue.startedAt(position) ?? lastCommitted
  if (started?.batchId === batch.id) return started.hasReceipts() ? (_, index) => started.outcomes[index] : undefined
  // A reconfiguration has its receipt even while it waits behind a halt.
  const isAnnounced = isReconfiguration(batch.keys) && executor.outcome(batch.txIds[0] ?? '')?.batchId === batch.id
  return isAnnounced || executor.batchIdAt(position) === batch.id ? (txId) => executor.outcome(txId) : undefined
}
