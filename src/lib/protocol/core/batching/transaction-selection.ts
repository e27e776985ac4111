/**
 * Selects the queued transactions for the next batch (protocol/batches.md, *Transactions and
 * batches*). Transactions linked by shared keys form a group. A key is contested if another
 * signer's unexecuted batch has it, or a committed batch that waits for its predecessors. Groups
 * with a contested key get a separate batch, so that conflicts do not delay unrelated transactions.
 * `batch-proposer.ts` decides when a batch is proposed.
 */
import { utf8Length } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { EPOCH_KEY, isReconfiguration } from '../../model/dependency-keys.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { sizeOf, type Transaction } from '../../model/transaction.js'

export interface QueuedTransaction {
  transaction: Transaction
  /** The time at which the transaction was queued. */
  since: number
  /** Set if the transaction was in an untimely or abandoned batch of this signer. */
  isRequeued?: true
}

/** Tells the transaction selection which dependency keys are in use by other undecided batches. */
export interface KeyStatus {
  /**
   * Whether a transaction that was queued at time `since` must stay in the queue because a batch on
   * the slow path uses this dependency key.
   */
  isHeld(key: string, since: number): boolean
  /** Whether a batch with this dependency key may have to wait for another batch. */
  isContested(key: string): boolean
}

export interface Selection {
  /** The transactions selected for the batch, in queue order. */
  taken: ReadonlySet<QueuedTransaction>
  /**
   * The oldest transaction that must stay queued because it conflicts with a batch on the slow
   * path, if there is such a transaction.
   */
  held: QueuedTransaction | undefined
  /**
   * Whether some transactions were left for a separate batch. Transactions with contested keys are
   * never batched together with other transactions.
   */
  isSplit: boolean
}

/**
 * The maximum number of queued transactions that are considered for one batch, oldest first.
 * Transactions that are held back by a conflict do not count toward this limit, so that they cannot
 * starve the transactions behind them.
 */
const MAX_CANDIDATES = 4 * LIMITS.transactionsPerBatch

/**
 * Selects the transactions for the next batch: the oldest ones that fit, up to the given count.
 *
 * Transactions with contested keys are not mixed with other transactions. The oldest transaction
 * decides which kind is selected.
 *
 * A held-back transaction stays queued, and so does every later transaction that shares a key with
 * it. This pause lets the batches that already conflict on the key be decided and executed.
 */
export function selectNextBatch(waiting: readonly QueuedTransaction[], maxCount: number, keys: KeyStatus): Selection {
  const blockedKeys = new Set<string>()
  const candidates: QueuedTransaction[] = []
  let held: QueuedTransaction | undefined
  for (const queued of waiting) {
    if (candidates.length >= MAX_CANDIDATES) break
    const { deps } = queued.transaction
    if (deps.some((key) => blockedKeys.has(key) || keys.isHeld(key, queued.since))) {
      for (const key of deps) blockedKeys.add(key)
      held ??= queued
    } else candidates.push(queued)
  }
  const contested = contestedAmong(candidates, keys)
  const isContested = candidates[0] !== undefined && contested.has(candidates[0])
  const ofKind = candidates.filter((queued) => contested.has(queued) === isContested)
  return { taken: prefixThatFits(ofKind, maxCount), held, isSplit: ofKind.length < candidates.length }
}

/**
 * Returns the transactions that use a contested key, and every transaction that is linked to them
 * by a chain of shared keys.
 */
function contestedAmong(waiting: readonly QueuedTransaction[], { isContested }: KeyStatus): Set<QueuedTransaction> {
  const found = new Set(waiting.filter(({ transaction }) => transaction.deps.some(isContested)))
  // Usually no key is contested, so there is no need to search for linked transactions.
  if (found.size === 0) return found
  const byKey = new Map<string, QueuedTransaction[]>()
  for (const queued of waiting) for (const key of queued.transaction.deps) getOrAdd(byKey, key, () => []).push(queued)
  // The loop also visits the transactions that it adds to the set, so it finds indirectly linked
  // transactions too.
  for (const queued of found)
    for (const key of queued.transaction.deps) {
      for (const other of byKey.get(key) ?? []) found.add(other)
      byKey.delete(key)
    }
  return found
}

/**
 * Returns the longest prefix of these transactions that fits into a batch. The first transaction is
 * always included.
 */
export function prefixThatFits(waiting: readonly QueuedTransaction[], maxCount: number): Set<QueuedTransaction> {
  const taken = new Set<QueuedTransaction>()
  const keys = new Set<string>()
  let [bytes, keyBytes] = [0, 0]
  for (const queued of waiting) {
    const { deps } = queued.transaction
    const added = deps.filter((key) => !keys.has(key))
    bytes += sizeOf(queued.transaction)
    keyBytes += added.reduce((sum, key) => sum + utf8Length(key), 0)
    const fits =
      taken.size < maxCount &&
      bytes <= LIMITS.batchBytes / 2 &&
      keys.size + added.length <= LIMITS.keysPerBatch &&
      keyBytes <= LIMITS.keyBytesPerBatch
    // A reconfiguration must be the only transaction in its batch.
    if (taken.size > 0 && (!fits || isReconfiguration(deps) || keys.has(EPOCH_KEY))) break
    taken.add(queued)
    for (const key of added) keys.add(key)
  }
  return taken
}

/**
 * Whether transactions use at least a quarter of one of the limits that `prefixThatFits` applies.
 */
export function isQuarterFull(transactions: readonly Transaction[], maxCount: number): boolean {
  if (4 * transactions.length >= maxCount) return true
  const keys = [...new Set(transactions.flatMap(({ deps }) => deps))]
  return (
    4 * keys.length >= LIMITS.keysPerBatch ||
    4 * keys.reduce((sum, key) => sum + utf8Length(key), 0) >= LIMITS.keyBytesPerBatch ||
    4 * transactions.reduce((sum, transaction) => sum + sizeOf(transaction), 0) >= LIMITS.batchBytes / 2
  )
}
