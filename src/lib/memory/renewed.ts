/**
 * Forgetting after a renewal (protocol/epochs.md): builds the parts of a journal again, beside it
 * and while it goes on, from the history that is left. They say the same about what is left, and
 * take no room for what is forgotten.
 */
import { compareText, concat, type Id } from '../base/bytes.js'
import { inParts } from '../base/collections.js'
import type { Epochs } from '../core/journal/epochs.js'
import type { ExecutedIds } from '../core/journal/executed-ids.js'
import type { PastEntry, PastOutline } from '../core/journal/history-entries.js'
import { takeEntry } from '../core/journal/journal.js'
import type { KnownBatch } from '../core/journal/known-batch.js'
import { type JournalMemory, PLAIN_MEMORY } from '../core/journal/memory.js'
import { changeOf } from '../core/model/change.js'
import { LIMITS } from '../core/model/limits.js'
import type { Heights } from '../core/model/view.js'
import { KeyLogs } from '../core/ordering/key-logs.js'

/** The beginning of an epoch before which everything may be forgotten. */
export interface Renewal {
  change: Id
  /** The height of each key then. */
  ground: Heights
  /** Transactions that expire before it are over; seconds since 1970. */
  time: number
}

/**
 * The beginning of the present epoch, if everything before it may be forgotten now: there was a
 * renewal since the last time. `executed`: how many batches are pruned.
 */
export function forgettable(
  { epochs, logs }: { epochs: Pick<Epochs, 'changes' | 'renewedAt'>; logs: KeyLogs },
  executed: number,
): Renewal | undefined {
  const known = epochs.changes.filter(({ batchId }) => logs.placeOf(batchId) !== undefined)
  const change = known.at(-1)?.batchId
  if (change === undefined || (logs.placeOf(change) ?? executed) >= executed) return undefined
  const isRenewed = known.some(({ transaction }) => changeOf(transaction).step.type === 'renew')
  return isRenewed ? { change, ground: logs.ground, time: epochs.renewedAt } : undefined
}

/** Keys, in order, with the height and head of their logs at the renewal. */
export function* keysBefore(logs: KeyLogs, { ground }: Renewal): Iterable<PastEntry & { type: 'keys' }> {
  const all = [...ground].sort(([a], [b]) => compareText(a, b))
  for (const some of inParts(all, LIMITS.keysPerBatch)) {
    yield {
      type: 'keys',
      keys: some.map(([key]) => key),
      heights: some.map(([, height]) => height),
      heads: concat(...some.map(([key, height]) => logs.headOf(key, height))),
    }
  }
}

/** The entry of the renewal itself. `forgotten`: how many transactions are forgotten. */
export function renewalOf(logs: KeyLogs, { change }: Renewal, forgotten: number): PastEntry & { type: 'renewal' } {
  // What has no place is forgotten here, and the logs begin behind it.
  const executed = (logs.placeOf(change) ?? logs.first - 1) + 1
  return { type: 'renewal', change, executed, digest: logs.digestAt(executed), forgotten }
}

export class RenewedJournal {
  readonly logs: KeyLogs
  readonly executedIds: ExecutedIds

  constructor(clusterId: Id, memory: JournalMemory = PLAIN_MEMORY) {
    this.logs = new KeyLogs(clusterId, memory.logs)
    this.executedIds = memory.executedIds()
  }

  /** Takes in the next entry of the history. */
  take(entry: PastOutline): void {
    takeEntry(entry, this)
  }

  /** Takes in the next batch from the journal that it will replace. */
  append(journal: { get(batchId: Id): KnownBatch | undefined; logs: KeyLogs }): void {
    const place = this.logs.count
    const [batchId = ''] = journal.logs.from(place, place + 1)
    this.executedIds.add(journal.get(batchId)?.batch.txIds ?? [], place)
    this.logs.append(batchId, journal.logs.keysOf(batchId))
  }
}
