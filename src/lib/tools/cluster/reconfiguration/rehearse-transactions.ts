/**
 * Runs fatal transactions on a fixed state machine, with a copy of a halted node's state. That
 * state precedes the first fatal transaction's batch, so the receipts may differ from the real
 * ones.
 */
import { invariant } from '../../../base/errors.js'
import { parseExactly } from '../../../base/json-depth.js'
import { type ApplyResult, CallGroupBuilder, receiptIn } from '../../../node/execution/keyed/call-group.js'
import { GroupProgress } from '../../../node/execution/keyed/group-progress.js'
import type { KeyedCalls } from '../../../node/execution/keyed/keyed-calls.js'
import type { MachineCode } from '../../../node/execution/machine-code.js'
import type { Task } from '../../../node/execution/machine-runtime.js'
import { MachineThread } from '../../../node/execution/threads/machine-thread.js'
import { packTransactions } from '../../../node/execution/threads/packed-transactions.js'
import type { WholeStateCalls } from '../../../node/execution/threads/whole-state-calls.js'
import type { StateContent } from '../../../protocol/contract/state-export.js'
import type { StoredEntry, StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import type { Receipt } from '../../../protocol/machines/state-machine.js'

/**
 * Returns a receipt for each task. Throws `MACHINE_FAILED` if a task is fatal for this code too.
 */
export function rehearseTransactions(
  code: MachineCode,
  state: StateContent,
  tasks: readonly Task[],
): Promise<Receipt[]> {
  return state.type === 'snapshot' ? onSnapshot(code, state.snapshot, tasks) : onEntries(code, state.entries, tasks)
}

async function onSnapshot(code: MachineCode, snapshot: Uint8Array, tasks: readonly Task[]): Promise<Receipt[]> {
  const thread = new MachineThread<WholeStateCalls>(code, 'whole-state')
  try {
    await thread.call('restore', snapshot)
    const { applied } = await thread.call('apply', {
      transactions: packTransactions(tasks.map(({ transaction }) => transaction)),
      positions: tasks.map(({ position }) => position),
      checksFirst: true,
      digests: 'last',
    })
    return applied.map(({ receipt }) => receipt)
  } finally {
    thread.close()
  }
}

async function onEntries(
  code: MachineCode,
  groups: AsyncIterable<readonly StoredEntry[]>,
  tasks: readonly Task[],
): Promise<Receipt[]> {
  const keys = new Set(tasks.flatMap(({ transaction }) => transaction.deps))
  const values = new Map<string, StoredValue>()
  for await (const entries of groups) for (const [key, value] of entries) if (keys.has(key)) values.set(key, value)
  const thread = new MachineThread<KeyedCalls>(code, 'keyed')
  const progress = new GroupProgress(thread.callMemory)
  try {
    const receipts: Receipt[] = []
    for (const task of tasks) {
      const group = new CallGroupBuilder()
      group.addApply(task, (key) => values.get(key))
      progress.reset()
      const unpublished = await thread.call('run', group.build())
      const result: unknown = unpublished === undefined ? progress.takeResults()[0] : parseExactly(unpublished)
      invariant(result, 'a call that ends has a result')
      const [receipt, writes] = result as ApplyResult
      for (const [key, value] of writes) values.set(key, value ?? undefined)
      receipts.push(receiptIn(receipt))
    }
    return receipts
  } finally {
    thread.close()
  }
}
