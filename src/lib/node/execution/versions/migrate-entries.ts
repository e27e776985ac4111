/** Produces the keyed state that follows an upgrade, within the limit on its size. */
import { MusigError } from '../../../base/errors.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { hasGrants, QUICKJS4_RULES } from '../../../protocol/machines/state-machine-versions.js'
import type { ValueView } from '../../storage/value-store.js'
import { migrateEntries, migrateSnapshot } from '../keyed/keyed-migration.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineLog } from '../state-machine-monitor.js'
import { type ScratchSpace, withChangedGrants, withoutGrantsKeys } from './migrate-grants.js'

type EntryGroups = AsyncIterable<readonly StoredEntry[]>

/**
 * The state before an upgrade. A node gives the size of its entries in `bytes`, so that the limit
 * does not depend on how they are grouped. Without it, the entries that have been read count.
 * `grants` repeats the entries that hold grants, if the old version has grants.
 */
export type OldState =
  | { type: 'snapshot'; snapshot: Uint8Array }
  | { type: 'entries'; entries: EntryGroups; bytes?: number; grants?: EntryGroups }

/** Returns the keyed state that the version `running` has left. */
export function oldStateIn(view: Pick<ValueView, 'entries'>, running: string, bytes?: number): OldState {
  const grants = hasGrants(running) && { grants: view.entries({ prefix: GRANTS_PREFIX }) }
  return { type: 'entries', entries: view.entries(), ...grants, ...(bytes !== undefined && { bytes }) }
}

/**
 * A migration may produce `bytes`, plus `growth` times the size of the old state. This ends a
 * migration that yields entries for ever, before it fills the disk.
 */
export const MIGRATION_LIMITS = { bytes: 256 * 1024 * 1024, growth: 16 }

/**
 * Yields the entries that a keyed state machine makes of an old state. Throws `MACHINE_FAILED`, or
 * `BAD_INPUT` if the code does not load.
 */
export function migratedEntries(
  code: MachineCode,
  state: OldState,
  scratch: ScratchSpace,
  log?: MachineLog,
  limits = MIGRATION_LIMITS,
): EntryGroups {
  if (code.version < QUICKJS4_RULES) return runMigration(code, state, log, limits)
  if (state.type === 'snapshot') return withChangedGrants(runMigration(code, state, log, limits), [], scratch)
  const others = { ...state, entries: withoutGrantsKeys(state.entries) }
  return withChangedGrants(runMigration(code, others, log, limits), state.grants ?? [], scratch)
}

async function* runMigration(
  code: MachineCode,
  state: OldState,
  log: MachineLog | undefined,
  limits: typeof MIGRATION_LIMITS,
): EntryGroups {
  const size = state.type === 'snapshot' ? state.snapshot.length : state.bytes
  let [read, made] = [0, 0]
  async function* counted(groups: EntryGroups): EntryGroups {
    for await (const group of groups) {
      read += bytesOf(group)
      yield group
    }
  }
  const groups =
    state.type === 'snapshot'
      ? migrateSnapshot(code, state.snapshot, { log })
      : migrateEntries(code, counted(state.entries), { log })
  for await (const group of groups) {
    made += bytesOf(group)
    const allowed = limits.bytes + limits.growth * (size ?? read)
    if (made > allowed)
      throw new MusigError('MACHINE_FAILED', `the migration makes more than ${allowed} bytes of new state`)
    yield group
  }
}

export function bytesOf(entries: readonly StoredEntry[]): number {
  return entries.reduce((sum, [key, value]) => sum + Buffer.byteLength(key) + Buffer.byteLength(value), 0)
}
