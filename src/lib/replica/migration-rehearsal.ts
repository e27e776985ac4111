/** Migrates an exported state outside any node, with the code and the limits that nodes use. */
import { type Id, toHex } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import { type MachineCode, readMachineCode } from '../execution/machine-code.js'
import { migratedEntries, type OldState } from '../execution/versions/migrate-entries.js'
import { WholeStateRuntime } from '../execution/whole-state/whole-state-runtime.js'
import { isKeyedMachine } from '../machines/state-machine-versions.js'
import { LevelValueStore } from '../storage/leveldb-value-store.js'

/** The state after a migration. Only a keyed state has a number of entries. */
export interface MigrationResult {
  digest: Id
  entries?: number
}

/**
 * Migrates a state to the version with this name and file. A keyed state is written to `folder`,
 * which the caller deletes. Throws `MACHINE_FAILED` or `BAD_INPUT` if the upgrade would be fatal.
 */
export async function rehearseMigration(
  { name, file }: { name: string; file: string },
  state: OldState,
  folder: string,
): Promise<MigrationResult> {
  const code = await readMachineCode(name, file)
  if (isKeyedMachine(name)) return rehearseKeyed(code, state, folder)
  if (state.type === 'entries') throw new MusigError('BAD_INPUT', 'the state needs a keyed machine')
  const runtime = await WholeStateRuntime.start(code, { failed() {}, snapshot: state.snapshot, migrates: true })
  const digest = toHex(runtime.digest())
  await runtime.close()
  return { digest }
}

/** The entries go into a value store, which finds duplicate keys without holding them in memory. */
async function rehearseKeyed(code: MachineCode, state: OldState, folder: string): Promise<MigrationResult> {
  let entries = 0
  async function* counted() {
    for await (const group of migratedEntries(code, state)) {
      entries += group.length
      yield group
    }
  }
  const values = await LevelValueStore.open(folder, { failed() {} })
  try {
    await values.startFrom()
    await values.replace(counted(), { number: 0, batchId: '00'.repeat(32) })
    return { digest: toHex(values.digest()), entries }
  } finally {
    await values.close()
  }
}
