/** Connects the execution scheduler to a journal's committed batches and to the cluster's rules. */

import type { Id } from '../../../base/bytes.js'
import { timestampMsOf } from '../../model/batch-time.js'
import type { Manifest } from '../../model/manifest.js'
import { priorityOf } from '../../model/signer-priority.js'
import type { KeyLogs } from '../ordering/dependency-key-logs.js'
import { ExecutionScheduler } from '../ordering/execution-scheduler.js'
import { executionTimeOf, ownTimeOf, transactionTimesOf } from '../ordering/execution-time.js'
import type { Rules } from '../rules-that-tests-can-disable.js'
import type { KnownBatches } from './batch-table.js'

/** What the scheduler reads from a journal. */
interface ScheduledJournal {
  readonly manifest: Manifest
  readonly logs: KeyLogs
  readonly batches: KnownBatches
  readonly closingReconfiguration: Id | undefined
}

/**
 * Returns a scheduler in which no batch waits yet. With fair order, it stores the times of each
 * batch's transactions in `transactionTimes` when it appends the batch to the logs.
 */
export function createScheduler(
  journal: ScheduledJournal,
  rules: Rules,
  transactionTimes: Map<Id, number[] | undefined>,
): ExecutionScheduler {
  const committed = (id: Id) => {
    const known = journal.batches.inMemory.get(id)
    if (!known?.committed) return undefined
    const timestampMs = journal.manifest.timeBoundMs === undefined ? undefined : timestampMsOf(known.batch)
    const priority = priorityOf(journal.manifest, known.batch)
    return { id, keys: known.batch.keys, value: known.committed.value, timestampMs, priority }
  }
  const arrived = (ids: readonly Id[]) => [...journal.batches.inMemory.keys()].filter((id) => ids.includes(id))
  const { changesEnd, rankedPairs, timeNeverDecreases } = rules
  const end = { isOver: changesEnd && journal.closingReconfiguration !== undefined, changesEnd }
  const timeOf: typeof executionTimeOf = (next, logs) => {
    // The times depend on the logs as they are just before this batch. One certificate can release
    // several batches, and the journal sees them only after all have been appended.
    if (journal.manifest.order === 'fair')
      transactionTimes.set(
        next.id,
        transactionTimesOf(journal.batches.getExisting(next.id).batch, journal.manifest, logs),
      )
    return (timeNeverDecreases ? executionTimeOf : ownTimeOf)(next, logs)
  }
  return new ExecutionScheduler(journal.logs, committed, rankedPairs ? undefined : arrived, end, timeOf)
}
