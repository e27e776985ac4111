/**
 * Finds the work that has waited longest at a signer, and defines when such waits mean that
 * the cluster is stalled (reference/health.md, *Stalls*).
 */

import type { Id } from '../../../base/bytes.js'
import type { Wait } from '../../../protocol/contract/status.js'
import type { QueuedTransaction } from '../../../protocol/core/batching/transaction-selection.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { transactionId } from '../../../protocol/model/transaction.js'
import type { NodeState } from '../reads/response-builders.js'

/** What a transaction can wait for, with the words that complete “it waits for …”. */
export const AWAITED: Record<Wait['awaits'], string> = {
  batch: 'a signer to propose it in a batch',
  decision: 'a quorum to decide its batch',
  predecessor: 'an earlier batch that is not decided or has not arrived',
  epoch: 'a quorum to end the epoch',
  execution: 'the state machine',
}

/** A batch normally needs at most one recovery, so this many timeouts mean that recovery fails. */
const OVERDUE_RECOVERY_TIMEOUTS = 3

export function isLongWait({ timing }: Manifest, { waitedMs }: Pick<Wait, 'waitedMs'>): boolean {
  return waitedMs >= OVERDUE_RECOVERY_TIMEOUTS * timing.recoveryTimeoutMs
}

/** Whether a signer that calls itself ready has let work wait too long. */
export function isOverdue(manifest: Manifest, state: string, wait: Wait | null): wait is Wait {
  return state === 'ready' && wait !== null && isLongWait(manifest, wait)
}

/**
 * Returns how many signers must report overdue work for the cluster to count as stalled. So many
 * signers could also stop the cluster, so they gain nothing by lying.
 */
export function stallThresholdOf({ n, crashBound }: Manifest): number {
  return Math.min(n, Math.max(2, crashBound + 1))
}

/** Returns the longest wait, or null if nothing waits. `queued` is not yet in a batch. */
export function oldestWaitOf(state: NodeState, queued: QueuedTransaction | undefined): Wait | null {
  const { journal, executor, manifest } = state
  const now = performance.now()
  let oldest: Wait | null = null
  function consider(since: number, txId: Id | undefined, awaits: Wait['awaits'] | undefined): void {
    const waitedMs = Math.max(0, Math.round(now - since))
    if (txId && awaits && waitedMs > (oldest?.waitedMs ?? -1)) oldest = { txId, awaits, waitedMs }
  }
  // A client that gets no response submits again, so another batch may have executed a transaction long ago.
  const isUnfinished = (txId: Id) => !executor.isExecuted(txId)
  for (const [batchId, { since, txIds }] of executor.waiting.batches)
    consider(since, txIds.find(isUnfinished), awaitedBy(state, batchId))
  const closing = journal.closingReconfiguration
  if (closing !== undefined && !executor.waiting.batches.has(closing))
    consider(executor.waiting.reconfiguredAt, journal.get(closing)?.batch.txIds[0], 'epoch')
  if (queued) {
    const txId = transactionId(manifest.clusterId, queued.transaction)
    // With fair order, a transaction stays queued until its batch is executed.
    consider(queued.since, txId, awaitedBy(state, executor.waiting.batchOf(txId) ?? '') ?? 'batch')
  }
  return oldest
}

/** Returns undefined for a batch that waits behind the oldest executing one, or is obsolete. */
function awaitedBy({ journal, executor }: NodeState, batchId: Id): Wait['awaits'] | undefined {
  if (journal.undecided.has(batchId)) return 'decision'
  const awaited = journal.waiting.get(batchId)
  if (!awaited)
    return executor.queue.startedAt(executor.executedBatches)?.executed.batch.id === batchId ? 'execution' : undefined
  const keys = 'batchId' in awaited ? journal.get(awaited.batchId)?.batch.keys : undefined
  return keys && isReconfiguration(keys) ? 'epoch' : 'predecessor'
}
