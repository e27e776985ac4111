/**
 * Runs a keyed module or program for tests and for the verification of exports. The code runs in
 * a machine thread, but the values are in memory and each method blocks until the thread answers.
 */

import { parseExactly } from '../../../base/json-depth.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import { InMemoryKeyedMachine } from '../../../protocol/machines/in-memory-keyed-machine.js'
import type { KeyedApplication, QueryReads } from '../../../protocol/machines/keyed-application.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import type { LoadOptions } from '../blocking-state-machine.js'
import type { MachineCode } from '../machine-code.js'
import type { DryRunResult, Task } from '../machine-runtime.js'
import { MachineMonitor } from '../state-machine-monitor.js'
import { MachineThread } from '../threads/machine-thread.js'
import { type ApplyResult, answerIn, CallGroupBuilder, receiptIn } from './call-group.js'
import { GroupProgress } from './group-progress.js'
import type { KeyedCalls } from './keyed-calls.js'

export interface BlockingKeyedMachine extends InMemoryKeyedMachine {
  watch: MachineMonitor
  /** Runs a task on the given entries, and changes nothing. */
  dryRun(task: Task, entries: readonly StoredEntry[]): DryRunResult
  isDefaultPath(path: string): boolean
  dataFormat(): DataFormat
  close(): void
}

/**
 * Starts the code. Throws `BAD_INPUT` or `MACHINE_FAILED`. With `throwsErrors`, the methods of the
 * result throw the errors that a node would log, as those of `inMemory` do.
 */
export async function startBlockingKeyedMachine(
  code: MachineCode,
  { log, limits, failed = () => {}, throwsErrors = false }: LoadOptions & { throwsErrors?: boolean },
): Promise<BlockingKeyedMachine> {
  const watch = new MachineMonitor(code.digest, undefined, log)
  const errors: unknown[] = []
  const thread = new MachineThread<KeyedCalls>(code, 'keyed', {
    log,
    limits,
    onEnded: failed,
    onFailure: (call, error, txId) => (throwsErrors ? errors.push(error) : watch.failed(call, error, txId)),
  })
  try {
    await thread.ready
  } catch (error) {
    thread.close()
    throw error
  }
  const progress = new GroupProgress(thread.callMemory)
  function run(addTo: (group: CallGroupBuilder) => void): unknown {
    const group = new CallGroupBuilder()
    addTo(group)
    progress.reset()
    const unpublished = thread.callBlocking('run', group.build())
    if (errors.length > 0) throw errors.splice(0)[0]
    return unpublished === undefined ? progress.takeResults()[0] : parseExactly(unpublished)
  }
  return Object.assign(new InMemoryKeyedMachine(remoteApplication(run)), {
    watch,
    dryRun: (task: Task, entries: readonly StoredEntry[]) =>
      (run((group) => group.addDryRun(task, entries)) as { result: DryRunResult }).result,
    isDefaultPath: (path: string) => (run((group) => group.addIsDefaultPath(path)) as { result: boolean }).result,
    dataFormat: () => thread.callBlocking('dataFormat'),
    close: () => thread.close(),
  })
}

/** `run` sends a group with one call to the thread, and returns the call's result. */
function remoteApplication(run: (addTo: (group: CallGroupBuilder) => void) => unknown): KeyedApplication {
  const read = <Result>(addTo: (group: CallGroupBuilder) => void) => (run(addTo) as { result: Result }).result
  return {
    check: (transaction) => read<string | undefined>((group) => group.addCheck(transaction)),
    apply(transaction, position, readValue) {
      const [receipt, writes] = run((group) => group.addApply({ transaction, position }, readValue)) as ApplyResult
      // The copy is a plain object, as the callers of a state machine expect.
      return {
        receipt: { ...receiptIn(receipt) },
        writes: new Map(writes.map(([key, value]) => [key, value ?? undefined])),
      }
    },
    keysOf: (path) => read<QueryReads>((group) => group.addKeysOf(path)),
    startQuery(path) {
      const entries: StoredEntry[] = []
      return {
        add(key, value) {
          entries.push([key, value])
          return true
        },
        finish: () => answerIn(read((group) => group.addQuery(path, entries))),
      }
    },
  }
}
