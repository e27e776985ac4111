/** Rebuilds what a journal knows of executed batches from the entries that summarize them. */

import type { KeyLogs } from '../ordering/dependency-key-logs.js'
import type { ExecutedIds } from './executed-transactions.js'
import type { EntrySummary } from './execution-history-entries.js'

const ID_BYTES = 32

/** A journal's knowledge of executed batches and transactions. */
export interface ExecutionHistory {
  logs: KeyLogs
  executedIds: ExecutedIds
}

/** Adds the next history entry to the key logs and the set of executed transactions. */
export function applyHistoryEntry(entry: EntrySummary, { logs, executedIds }: ExecutionHistory): void {
  switch (entry.type) {
    case 'batch':
      executedIds.restore(entry.transactions.txIds, logs.count)
      logs.order.setOrigin(logs.count, entry)
      return logs.append(entry.id, entry.keys, entry)
    case 'keyless':
      return void executedIds.add([entry.txId], logs.positionOf(entry.place?.batchId ?? '') ?? null)
    case 'before':
      return executedIds.restore(entry.transactions.txIds, null)
    case 'renewal':
      return logs.startAtHorizon(entry.change, entry.executed, entry.digest, entry.timeMs)
    case 'restart':
      return logs.beginAtRestart(entry.digest)
    case 'keys':
      return entry.keys.forEach((key, i) => {
        logs.beginAt(key, entry.heights[i] ?? 0, entry.heads.subarray(ID_BYTES * i, ID_BYTES * (i + 1)))
      })
  }
}
