/** Runs a transaction in a worker for its sender alone: a failure is returned, and not counted. */
import { shorten } from '../../base/bytes.js'
import type { StoredEntry } from '../../machines/keyed-state-machine.js'
import { MAX_REASON } from '../../machines/receipt-validation.js'
import { messageOf } from '../../machines/untrusted-calls.js'
import type { DryRunResult, Task } from '../machine-runtime.js'
import type { MachineHost } from '../threads/machine-host.js'
import { type KeyedFunctions, keyedFunctionsOf } from './keyed-functions.js'

export interface DryRunnable extends KeyedFunctions {
  dryRun(task: Task, entries: readonly StoredEntry[]): Promise<DryRunResult>
}

export async function loadWithDryRuns(host: MachineHost): Promise<DryRunnable> {
  let { failed } = host
  const functions = await keyedFunctionsOf({ ...host, failed: (...failure) => failed(...failure) })

  async function dryRun({ transaction, position }: Task, entries: readonly StoredEntry[]): Promise<DryRunResult> {
    const values = new Map(entries)
    let exception: DryRunResult['exception']
    failed = (_, error) => {
      exception = { message: shorten(messageOf(error), MAX_REASON), frames: host.locate(error) }
    }
    try {
      const result = await functions.apply(transaction, position, (key) => values.get(key))
      if (result.keyProblem !== undefined) exception = { message: result.keyProblem, frames: [] }
      return { ...result, writes: [...result.writes], exception, used: functions.usage?.() }
    } finally {
      failed = host.failed
    }
  }

  return Object.assign(functions, { dryRun })
}
