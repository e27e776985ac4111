/** Runs a transaction in a worker for its sender alone: a failure is returned, and not counted. */
import { shorten } from '../../base/bytes.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { ReadValue } from '../../machines/isolated-keyed-state.js'
import type { StoredEntry } from '../../machines/keyed-state-machine.js'
import { MAX_REASON } from '../../machines/receipt-validation.js'
import { messageOf } from '../../machines/untrusted-calls.js'
import type { DryRunResult, DryRunTask } from '../machine-runtime.js'
import type { MachineHost } from '../threads/machine-host.js'
import { NOT_SENT } from './call-group.js'
import { GroupValues } from './group-values.js'
import { type KeyedFunctions, keyedFunctionsOf } from './keyed-functions.js'

export interface DryRunnable extends KeyedFunctions {
  dryRun(task: DryRunTask, entries: readonly StoredEntry[]): Promise<DryRunResult>
}

export async function loadWithDryRuns(host: MachineHost): Promise<DryRunnable> {
  let { failed } = host
  const functions = await keyedFunctionsOf({ ...host, failed: (...failure) => failed(...failure) })

  async function dryRun(task: DryRunTask, entries: readonly StoredEntry[]): Promise<DryRunResult> {
    const { transaction, position, isSearch } = task
    const startedAt = performance.now()
    const values = new GroupValues(new Map(entries), host.fetchValue)
    const usedKeys = new Set<string>()
    const read = isSearch && host.code.kind === 'sandbox' ? searchIn(values, transaction.deps, usedKeys) : values.get
    let exception: DryRunResult['exception']
    failed = (_, error) => {
      exception = { message: shorten(messageOf(error), MAX_REASON), frames: host.locate(error) }
    }
    try {
      const result = await functions.apply(transaction, position, read)
      if (result.keyProblem !== undefined) exception = { message: result.keyProblem, frames: [] }
      const durationMs = performance.now() - startedAt
      if (isSearch) return { ...result, writes: [], usedKeys: [...usedKeys], durationMs }
      return { ...result, durationMs, writes: [...result.writes], exception, used: functions.usage?.() }
    } finally {
      failed = host.failed
    }
  }

  return Object.assign(functions, { dryRun })
}

/** Lets a transaction use as many keys as it could declare, and adds them to `usedKeys`. */
function searchIn(values: GroupValues, declared: readonly string[], usedKeys: Set<string>): ReadValue {
  function allows(key: string): boolean {
    if (usedKeys.size === LIMITS.keysPerTransaction) return usedKeys.has(key)
    if (!declared.includes(key)) values.set(key, NOT_SENT)
    usedKeys.add(key)
    return true
  }
  return Object.assign((key: string) => values.get(key), { allows })
}
