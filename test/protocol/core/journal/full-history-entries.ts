/** Builds snapshot entries for tests and test vectors. */
import {
  type HistoryEntry,
  retainedHistoryEntries,
} from '../../../../src/lib/protocol/core/journal/execution-history-entries.js'

/**
 * Converts a stored entry to the entries of a state sync snapshot of the full history. This format
 * omits the expiries that garbage collection needs.
 */
export function fullHistoryEntries(stored: HistoryEntry): HistoryEntry[] {
  return retainedHistoryEntries(stored).map((entry) => {
    if (entry.type === 'batch') return { ...entry, transactions: { ...entry.transactions, expiries: [] } }
    return entry.type === 'keyless' ? { ...entry, expiry: 0 } : entry
  })
}
