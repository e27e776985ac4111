/**
 * Runs the migration of a keyed state machine in a thread of its own. The entries that it yields
 * are valid and canonical, but they are not sorted, and a key may appear more than once.
 */

import { MusigError } from '../../../base/errors.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import type { MachineCode } from '../machine-code.js'
import { MachineThread, type MachineThreadOptions } from '../threads/machine-thread.js'
import type { KeyedCalls } from './keyed-calls.js'
import type { OptionalFunction } from './keyed-functions.js'

type EntryGroups = AsyncIterable<readonly StoredEntry[]>

/** Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load. */
export function readDataFormat(code: MachineCode): Promise<DataFormat> {
  const thread = new MachineThread<KeyedCalls>(code, 'keyed')
  return thread.call('dataFormat').finally(() => thread.close())
}

/** Whether the code exports `onTimer`, and runs in an engine that calls it. */
export async function handlesTimers(code: MachineCode): Promise<boolean> {
  return !!code.sandbox && exportsFunction(code, 'onTimer')
}

export async function exportsFunction(code: MachineCode, name: OptionalFunction): Promise<boolean> {
  const thread = new MachineThread<KeyedCalls>(code, 'keyed')
  return (await thread.call('describe').finally(() => thread.close())).includes(name)
}

/**
 * Passes each entry through `migrate`, or yields it unchanged if the code has no such function.
 * Throws `MACHINE_FAILED` if the code fails, and `BAD_INPUT` if it does not load.
 */
export async function* migrateEntries(
  code: MachineCode,
  groups: EntryGroups,
  options?: MachineThreadOptions,
): EntryGroups {
  const thread = new MachineThread<KeyedCalls>(code, 'keyed', options)
  try {
    if (!(await thread.call('dataFormat')).hasMigration) yield* groups
    else for await (const entries of groups) yield* migrateIn(thread, entries)
  } finally {
    thread.close()
  }
}

/** Converts the snapshot of a whole-state machine to entries. Throws like `migrateEntries`. */
export async function* migrateSnapshot(
  code: MachineCode,
  snapshot: Uint8Array,
  options?: MachineThreadOptions,
): EntryGroups {
  const thread = new MachineThread<KeyedCalls>(code, 'keyed', options)
  try {
    if (!(await thread.call('describe')).includes('migrateSnapshot'))
      throw new MusigError(
        'MACHINE_FAILED',
        `the state machine ${code.file} cannot take over the state of a whole-state machine; give it the function migrateSnapshot`,
      )
    yield* migrateIn(thread, snapshot)
  } finally {
    thread.close()
  }
}

export async function* migrateIn(
  thread: MachineThread<KeyedCalls>,
  source: readonly StoredEntry[] | Uint8Array,
): EntryGroups {
  await thread.call('beginMigration', source)
  for (let part = await thread.call('takeMigrated'); part.length > 0; part = await thread.call('takeMigrated'))
    yield part
}
