/**
 * Initializes an executor with the state of another, as after a restart from a snapshot that covers
 * all executed batches.
 */

import type { Executor } from '../../../src/lib/node/execution/executor.js'
import { entryOf } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'

/** `logs` are the logs of the batches that `whole` has executed. */
export function takeBack(executor: Executor, whole: Executor, logs: KeyLogs): void {
  const past = logs.executed.map((id, place) => {
    const executed = (whole.appliedAt(place)?.txIds ?? []).flatMap((txId) => {
      const outcome = whole.outcome(txId)
      if (!outcome) return []
      const { index, isKeyless = false, receipt } = outcome
      return [{ txId, index: index ?? 0, isKeyless, expiry: null, receipt: JSON.stringify(receipt) }]
    })
    return entryOf({ id, initiator: 0, keys: [...(logs.heightsOf(id)?.keys() ?? [])] }, true, executed)
  })
  const restoring = executor.beginRestore(whole.machine.snapshot(), (number) => past[number] as (typeof past)[number])
  for (const entry of past) restoring.entry(entry)
  restoring.end(logs, undefined)
}
