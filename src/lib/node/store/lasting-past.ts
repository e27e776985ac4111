/**
 * The lasting past (protocol/peers.md): what a renewal leaves of the outlines. That is the height
 * and head of each key's log, and the transactions that have not expired, for they may be handed in
 * again. A signer keeps it when it forgets, and tells it to those who begin from a snapshot.
 */
import { MusigError } from '../../base/errors.js'
import { lastingEntries, type PastEntry, rowsOf } from '../../core/journal/history-entries.js'
import type { Journal } from '../../core/journal/journal.js'
import { keysBefore, type Renewal, renewalOf } from '../../memory/renewed.js'

/** Returns a function that gives what is left of each outline; they must come in their order. */
export function leftBy(journal: Pick<Journal, 'logs'>, renewal: Renewal): (entry: PastEntry) => PastEntry[] {
  /** The keys come first. They are worked out then, once. */
  const keys = keysBefore(journal.logs, renewal)
  let [forgotten, isBefore] = [0, true]
  const isLeft = (expiry = 0) => expiry === 0 || expiry >= renewal.time
  function left(entry: PastEntry): PastEntry[] {
    if (entry.type === 'batch' && entry.id === renewal.change) {
      isBefore = false
      return [renewalOf(journal.logs, renewal, forgotten), entry]
    }
    if (entry.type === 'keyless' && isLeft(entry.expiry)) return [entry]
    if (entry.type === 'keyless') forgotten++
    if (entry.type === 'renewal') forgotten += entry.forgotten
    if (!('transactions' in entry)) return []
    const { indexes, expiries } = entry.transactions
    const kept = indexes.flatMap((_, i) => (isLeft(expiries[i]) ? i : []))
    forgotten += indexes.length - kept.length
    if (kept.length === 0) return []
    const transactions = kept.length < indexes.length ? rowsOf(entry.transactions, kept) : entry.transactions
    return [{ type: 'before', id: entry.id, transactions }]
  }
  return (entry) => (isBefore ? [...keys, ...left(entry)] : [entry])
}

/**
 * The same for others: all signers of one epoch that have executed the same tell the same. Errors:
 * `NOT_FOUND` where a snapshot of an older version did not tell when transactions expire.
 */
export function toldLastingly(journal: Journal): (entry: PastEntry) => PastEntry[] {
  const { epochs, logs } = journal
  const change = epochs.isRenewed ? epochs.changes.at(-1)?.batchId : undefined
  const left = change && leftBy(journal, { change, ground: logs.ground, time: epochs.renewedAt })
  return (entry) => {
    if ('transactions' in entry && entry.transactions.expiries.length < entry.transactions.indexes.length)
      throw new MusigError('NOT_FOUND', `nobody told this signer when the transactions of batch ${entry.id} expire`)
    return (left ? left(entry) : [entry]).flatMap(lastingEntries)
  }
}
