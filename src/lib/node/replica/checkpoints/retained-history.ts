/**
 * Computes the part of the execution history that survives a garbage collection
 * (protocol/peers.md). That part consists of the length and hash of each dependency key's log, and
 * the executed transactions that have not expired, which are needed to recognize duplicates. A
 * signer stores this history after a garbage collection, and sends it to nodes that use state sync.
 */
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import {
  type HistoryEntry,
  retainedHistoryEntries,
  rowsOf,
} from '../../../protocol/core/journal/execution-history-entries.js'
import { type GcHorizon, horizonEntryOf, keyEntriesInSteps } from '../../../protocol/core/journal/garbage-collection.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'

/**
 * Converts a history entry to any number of entries. The result may be long to compute, so it also
 * yields undefined wherever the caller may pause.
 */
export type HistoryFilter = (entry: HistoryEntry) => Iterable<HistoryEntry | undefined>

/**
 * Returns a function that maps each history entry to the entries that remain of it after garbage
 * collection. Call that function with the entries in order.
 */
export function retainedEntryFilter(journal: Pick<Journal, 'logs' | 'epochs'>, horizon: GcHorizon): HistoryFilter {
  /**
   * The entries with the length and hash of each dependency key's log are output first. `keys` is
   * an iterator that the first call below exhausts, so they are output only once.
   */
  const keys = keyEntriesInSteps(journal.logs, horizon)
  let [discardedCount, isBefore] = [0, true]
  const listed = reconfigurationsToKeep(journal.epochs, horizon)
  /** An expiry of 0 stands for none. */
  const isUnexpired = (expiry = 0, batchId = '') =>
    expiry === 0 ? (listed?.has(batchId) ?? true) : expiry >= horizon.time
  function retain(entry: HistoryEntry): HistoryEntry[] {
    if (entry.type === 'batch' && entry.id === horizon.change) {
      isBefore = false
      return [horizonEntryOf(journal.logs, horizon, discardedCount), entry]
    }
    if (entry.type === 'keyless' && isUnexpired(entry.expiry)) return [entry]
    if (entry.type === 'keyless') discardedCount++
    if (entry.type === 'renewal') discardedCount += entry.forgotten
    if (!('transactions' in entry)) return []
    const { indexes, expiries } = entry.transactions
    const kept = indexes.flatMap((_, i) => (isUnexpired(expiries[i], entry.id) ? i : []))
    discardedCount += indexes.length - kept.length
    if (kept.length === 0) return []
    const transactions = kept.length < indexes.length ? rowsOf(entry.transactions, kept) : entry.transactions
    return [{ type: 'before', id: entry.id, transactions }]
  }
  return function* (entry) {
    if (!isBefore) return yield entry
    yield* keys
    yield* retain(entry)
  }
}

/**
 * Under retention, a transaction without an expiry can never be executed again, so its id is
 * discarded. Returns the batches that are exempt, because state sync checks the list of
 * reconfigurations against their ids. Returns undefined if all such transactions are kept.
 */
function reconfigurationsToKeep(epochs: Journal['epochs'], { change, time }: GcHorizon): Set<Id> | undefined {
  const after = epochs.manifests[epochs.reconfigurations.findIndex(({ batchId }) => batchId === change) + 1]
  if (time === 0 || after?.retentionSeconds === undefined) return undefined
  return new Set(epochs.chain.map(({ batchId }) => batchId))
}

/**
 * Returns a function that converts stored history entries to the garbage-collected form that state
 * sync sends. Signers in the same epoch that have executed the same batches produce identical
 * entries. The function throws `NOT_FOUND` if this signer started from an older snapshot that lacks
 * the expiry times of transactions.
 */
export function stateSyncEntryFilter(journal: Pick<Journal, 'logs' | 'epochs'>): HistoryFilter {
  const { epochs } = journal
  const reconfigurationId = epochs.isRenewed ? epochs.reconfigurations.at(-1)?.batchId : undefined
  const retain =
    reconfigurationId && retainedEntryFilter(journal, { change: reconfigurationId, time: epochs.renewedAt })
  return function* (entry) {
    if ('transactions' in entry && entry.transactions.expiries.length < entry.transactions.indexes.length)
      throw new MusigError(
        'NOT_FOUND',
        `this signer does not know when the transactions of batch ${entry.id} expire, because it started from a snapshot of an older version`,
      )
    for (const one of retain ? retain(entry) : [entry]) yield* one ? retainedHistoryEntries(one) : [undefined]
  }
}
