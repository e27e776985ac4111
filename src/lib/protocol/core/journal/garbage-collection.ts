/**
 * Garbage collection after `cluster renew` (protocol/epochs.md). The key logs and executed ids are
 * rebuilt from the retained history while the journal keeps running. The rebuilt structures give
 * the same answers about retained batches, and use no memory for the discarded ones.
 */

import { concat, type Id } from '../../../base/bytes.js'
import { inChunks } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { decodeReconfiguration } from '../../model/reconfiguration.js'
import { KeyLogs, type RestartRule } from '../ordering/dependency-key-logs.js'
import { readSortedHeads } from '../ordering/order-digest.js'
import { HEAD_BYTES } from '../ordering/storage-for-dependency-key-logs.js'
import type { KnownBatch } from './batch-state.js'
import type { Epochs } from './epochs.js'
import type { ExecutedIds } from './executed-transactions.js'
import { applyHistoryEntry } from './execution-history.js'
import type { EntrySummary, HistoryEntry } from './execution-history-entries.js'
import type { Journal } from './journal.js'
import { type JournalMemory, PLAIN_MEMORY } from './storage-interfaces.js'

/**
 * The garbage-collection horizon: the start of an epoch before which all history may be discarded.
 */
export interface GcHorizon {
  change: Id
  /** Transactions that expire before this Unix time, in seconds, can no longer be executed. */
  time: number
}

/** Whether the cluster can still execute a transaction of this abandoned batch. */
export function hasOpenTransaction(journal: Journal, { batch: { keys, transactions, txIds } }: KnownBatch): boolean {
  const isOpen = (expiry: number | null) =>
    expiry === null ? journal.manifest.retentionSeconds === undefined : expiry >= journal.epochs.renewedAt
  return (
    !isReconfiguration(keys) &&
    txIds.some((txId, i) => isOpen(transactions[i]?.expiry ?? null) && !journal.hasExecuted(txId))
  )
}

/**
 * Returns the start of the current epoch if the history before it may be discarded now, which
 * requires a garbage-collection epoch in the retained history. `executed` is the number of pruned
 * batches.
 */
export function findGcHorizon(
  { epochs, logs }: { epochs: Pick<Epochs, 'reconfigurations' | 'renewedAt'>; logs: KeyLogs },
  executed: number,
): GcHorizon | undefined {
  const known = epochs.reconfigurations.filter(({ batchId }) => logs.positionOf(batchId) !== undefined)
  const reconfigurationId = known.at(-1)?.batchId
  if (reconfigurationId === undefined || (logs.positionOf(reconfigurationId) ?? executed) >= executed) return undefined
  const isRenewed = known.some(({ transaction }) => decodeReconfiguration(transaction).step.type === 'renew')
  return isRenewed ? { change: reconfigurationId, time: epochs.renewedAt } : undefined
}

type KeyEntry = HistoryEntry & { type: 'keys' | 'restart' }

/**
 * Returns history entries that list all keys in order, with the height and head of each log at the
 * horizon. If the logs restarted there, one entry with their final digest replaces all keys.
 */
export function keyEntriesAtHorizon(logs: KeyLogs, horizon: GcHorizon): KeyEntry[] {
  return [...keyEntriesInSteps(logs, horizon)].filter((entry) => entry !== undefined)
}

/**
 * Like `keyEntriesAtHorizon`, but also yields undefined after each short step of other work. The
 * logs may grow between the steps.
 */
export function* keyEntriesInSteps(logs: KeyLogs, { change }: GcHorizon): Iterable<KeyEntry | undefined> {
  const count = logs.countThrough(change)
  const { store, digestBefore, first } = logs.segmentAt(count)
  if (digestBefore !== undefined) return yield { type: 'restart', digest: digestBefore }
  const { keys, heights, heads, sorted } = yield* readSortedHeads(store, (key) => store.heightAfter(key, count - first))
  for (const some of inChunks(sorted, LIMITS.keysPerBatch)) {
    yield {
      type: 'keys',
      keys: some.map((i) => present(keys[i], 'a sorted key')),
      heights: some.map((i) => present(heights[i], 'the height of a key')),
      heads: concat(...some.map((i) => heads.subarray(HEAD_BYTES * i, HEAD_BYTES * (i + 1)))),
    }
  }
}

/**
 * Returns the history entry that describes the horizon. `discardedCount` is the number of discarded
 * transactions.
 */
export function horizonEntryOf(
  logs: KeyLogs,
  { change: reconfigurationId }: GcHorizon,
  discardedCount: number,
): HistoryEntry & { type: 'renewal' } {
  const executed = logs.countThrough(reconfigurationId)
  const timeMs = logs.timeMsOf(reconfigurationId)
  return {
    type: 'renewal',
    change: reconfigurationId,
    executed,
    digest: logs.digestAt(executed),
    forgotten: discardedCount,
    ...(timeMs !== undefined && { timeMs }),
  }
}

export class CompactedJournal {
  readonly logs: KeyLogs
  readonly executedIds: ExecutedIds

  constructor(clusterId: Id, memory: JournalMemory = PLAIN_MEMORY, rule?: RestartRule) {
    this.logs = new KeyLogs(clusterId, memory.logs, rule)
    this.executedIds = memory.executedIds()
  }

  /** Adds the next entry of the retained history. */
  addEntry(entry: EntrySummary): void {
    applyHistoryEntry(entry, this)
  }

  /** Copies the next executed batch from the journal that this one will replace. */
  append(journal: { get(batchId: Id): KnownBatch | undefined; logs: KeyLogs }): void {
    const position = this.logs.count
    const batchId = present(journal.logs.idAt(position), 'the next executed batch')
    const time = journal.logs.loggedTimeOf(batchId)
    if (!time.untimely) this.executedIds.add(journal.get(batchId)?.batch.txIds ?? [], position)
    this.logs.copyFrom(journal.logs, position + 1)
  }
}
