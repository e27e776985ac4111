/**
 * Estimates how many bytes the execution history takes in a state sync snapshot, from the size of
 * the stored batch summaries and a fixed number of samples.
 */
import {
  decodeEntry,
  type HistoryEntry,
  KEYLESS,
  receiptsIn,
} from '../../../protocol/core/journal/execution-history-entries.js'
import type { SummaryList } from '../../storage/summary-list.js'

type Summaries = Pick<SummaryList, 'length' | 'get' | 'bytesFrom'>

const SAMPLES = 16
/** The bytes of a transaction apart from its receipt, and of an entry apart from its content. */
const TRANSACTION_BYTES = 41
const ENTRY_BYTES = 100
/** The extra bytes of a transaction without keys, which a snapshot sends as a separate entry. */
const KEYLESS_BYTES = 42

/**
 * Estimates the size of the history. The summaries before number `horizon` are sent in their
 * garbage-collected form, with only the transactions that had not expired at the time `cutOff`.
 */
export function estimateHistoryBytes(summaries: Summaries, horizon = 0, cutOff = 0): number {
  const collected = estimateRange(summaries, 0, horizon, (entry, bytes) => {
    if (!('transactions' in entry)) return bytes
    const kept = transactionBytesOf(entry.transactions, cutOff)
    return kept === 0 ? 0 : ENTRY_BYTES + kept
  })
  const recent = estimateRange(summaries, horizon, summaries.length, (entry, bytes) => {
    if (!('transactions' in entry)) return bytes
    const { indexes, receipts } = entry.transactions
    const stored = (TRANSACTION_BYTES - 1) * indexes.length + receipts.length
    return bytes - stored + transactionBytesOf(entry.transactions, 0)
  })
  return Math.round(collected + recent)
}

/** Scales the stored size of some summaries by the ratio of sent to stored bytes in a sample. */
function estimateRange(
  summaries: Summaries,
  from: number,
  to: number,
  sentBytesOf: (entry: HistoryEntry, storedBytes: number) => number,
): number {
  const samples = Math.min(SAMPLES, to - from)
  let [stored, sent] = [0, 0]
  for (let i = 0; i < samples; i++) {
    const summary = summaries.get(from + Math.floor(((i + 0.5) * (to - from)) / samples))
    stored += summary.length
    sent += sentBytesOf(decodeEntry(summary), summary.length)
  }
  return stored === 0 ? 0 : ((summaries.bytesFrom(from) - summaries.bytesFrom(to)) * sent) / stored
}

/** The size of unexpired transactions in a snapshot, which repeats receipts that a store omits. */
function transactionBytesOf(transactions: (HistoryEntry & { type: 'batch' })['transactions'], cutOff: number): number {
  const receipts = receiptsIn(transactions)
  return transactions.indexes.reduce((sum, index, row) => {
    const expiry = transactions.expiries[row] ?? 0
    if (expiry !== 0 && expiry < cutOff) return sum
    return sum + TRANSACTION_BYTES + (receipts[row]?.length ?? 0) + (index >= KEYLESS ? KEYLESS_BYTES : 0)
  }, 0)
}
