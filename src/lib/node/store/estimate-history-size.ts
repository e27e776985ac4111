/**
 * Estimates how many bytes the execution history takes in a state sync snapshot, from the size of
 * the stored batch summaries and a fixed number of samples.
 */
import { decodeEntry, KEYLESS, receiptsIn } from '../../core/journal/execution-history-entries.js'
import type { ListFile } from './length-prefixed-list.js'

const SAMPLES = 16
/** The extra bytes of a transaction without keys, which a snapshot sends as a separate entry. */
const KEYLESS_ENTRY_BYTES = 42

/** Estimates the size of the history that consists of the summaries from number `first` on. */
export function estimateHistoryBytes(summaries: ListFile, first = 0): number {
  const count = summaries.length - first
  const samples = Math.min(SAMPLES, count)
  let [stored, sent] = [0, 0]
  for (let i = 0; i < samples; i++) {
    const summary = summaries.get(first + Math.floor(((i + 0.5) * count) / samples))
    stored += summary.length
    sent += summary.length + extraBytesOf(summary)
  }
  return stored === 0 ? 0 : Math.round((summaries.bytesFrom(first) * sent) / stored)
}

/** How much a summary grows in a snapshot, which repeats the receipts that a store holds once. */
function extraBytesOf(summary: Uint8Array): number {
  const entry = decodeEntry(summary)
  if (!('transactions' in entry)) return 0
  const { transactions } = entry
  const receipts = receiptsIn(transactions).reduce((sum, { length }) => sum + length + 1, -1)
  const keyless = transactions.indexes.filter((index) => index >= KEYLESS).length
  return receipts - transactions.receipts.length + KEYLESS_ENTRY_BYTES * keyless
}
