/** Migrates an exported state outside any node, with the code and the limits that nodes use. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { type Id, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { StoredEntry } from '../../protocol/machines/keyed-state-machine.js'
import { isKeyedMachine } from '../../protocol/machines/state-machine-versions.js'
import { type MachineCode, readMachineCode } from '../execution/machine-code.js'
import { migratedEntries, type OldState, oldStateIn } from '../execution/versions/migrate-entries.js'
import { introducesGrants, withoutGrantsKeys } from '../execution/versions/migrate-grants.js'
import { rehearseTimers, type TimerRehearsal } from '../execution/versions/rehearse-timers.js'
import { compareStates, type StateChanges } from '../execution/versions/state-changes.js'
import { WholeStateRuntime } from '../execution/whole-state/whole-state-runtime.js'
import { LevelValueStore } from '../storage/leveldb-value-store.js'
import type { EntryGroups } from '../storage/value-store.js'

/** The second run has another year, month, day, weekday, hour, minute and second. */
const CLOCK_SHIFT_MS = (((400 * 24 + 7) * 60 + 7) * 60 + 7) * 1000

/** The state after a migration. Only a keyed state has `entries` and `changes`. */
export interface MigrationResult {
  digest: Id
  entries?: number
  changes?: StateChanges
  /** Absent or null if the state has no timers. */
  timers?: TimerRehearsal | null
  /** The duration of one run. */
  ms: number
}

interface Upgrade {
  name: string
  file: string
  /** The name of the version to which the state belongs; by default `name`. */
  running?: string
  /** Set if the upgrade of a keyed state calls no migration. */
  keepsValues?: boolean
}

/** Receives a count and what it counts, such as “timers tried”. Each phase begins at 0. */
export type RehearsalProgress = (count: number, what: string) => void

export const ENTRIES_COPIED = 'entries copied'

/**
 * Migrates a state to the version with this name and file, and tries its timers. Code outside the
 * sandbox runs twice. Keyed states are written to `folder`, which the caller deletes.
 * Throws `MACHINE_FAILED` or `BAD_INPUT` if the upgrade would be fatal, or if the runs differ.
 */
export async function rehearseMigration(
  upgrade: Upgrade,
  state: OldState,
  folder: string,
  onProgress: RehearsalProgress = () => {},
): Promise<MigrationResult> {
  const { name, file } = upgrade
  const code = await readMachineCode(name, file)
  if (isKeyedMachine(name)) return rehearseKeyed(upgrade, code, state, folder, onProgress)
  if (state.type === 'entries') throw new MusigError('BAD_INPUT', 'the state needs a keyed machine')
  const first = await migrateWholeState(code, state.snapshot)
  const second = await migrateWholeState({ ...code, clockShiftMs: CLOCK_SHIFT_MS }, state.snapshot)
  if (first.digest !== second.digest) throw notDeterministic(`the digests ${first.digest} and ${second.digest}`)
  return first
}

async function migrateWholeState(code: MachineCode, snapshot: Uint8Array): Promise<MigrationResult> {
  const startedAt = performance.now()
  const runtime = await WholeStateRuntime.start(code, { failed() {}, snapshot, migrates: true })
  const digest = toHex(runtime.digest())
  await runtime.close()
  return { digest, ms: Math.round(performance.now() - startedAt) }
}

/** Each state goes into a value store, which sorts its keys and finds duplicates on disk. */
async function rehearseKeyed(
  { name, running = name, keepsValues }: Upgrade,
  code: MachineCode,
  state: OldState,
  folder: string,
  onProgress: RehearsalProgress,
): Promise<MigrationResult> {
  const stores: LevelValueStore[] = []

  async function store(groups: EntryGroups, what = ENTRIES_COPIED) {
    let entries = 0
    async function* counted(): AsyncIterable<readonly StoredEntry[]> {
      for await (const group of groups) {
        entries += group.length
        onProgress(entries, what)
        yield group
      }
    }
    const [path, startedAt] = [join(folder, `state-${stores.length}`), performance.now()]
    await mkdir(path, { recursive: true, mode: 0o700 })
    const values = await LevelValueStore.open(path, { failed() {} })
    stores.push(values)
    await values.startFrom()
    await values.replace(counted(), { number: 0, batchId: '00'.repeat(32) })
    return { values, entries, digest: toHex(values.digest()), ms: Math.round(performance.now() - startedAt) }
  }

  function migrate(old: LevelValueStore, run: 1 | 2) {
    const clockShiftMs = run === 1 ? 0 : CLOCK_SHIFT_MS
    const view = old.view()
    const source = state.type === 'snapshot' ? state : oldStateIn(view, running, old.snapshotBytes)
    const entries = migratedEntries({ ...code, clockShiftMs }, source, old)
    return store(entries, code.sandbox ? 'entries made' : `entries made in run ${run} of 2`).finally(() => view.close())
  }

  const tryTimers = (values: LevelValueStore) =>
    rehearseTimers(code, values, (tried) => onProgress(tried, 'timers tried'))

  try {
    if (keepsValues && state.type === 'entries') {
      const { values, ...kept } = await store(
        introducesGrants(running, name) ? withoutGrantsKeys(state.entries) : state.entries,
      )
      return { ...kept, timers: await tryTimers(values) }
    }
    const { values: old } = await store(state.type === 'entries' ? state.entries : [])
    const { values, ...first } = await migrate(old, 1)
    // The sandbox has neither a clock nor random numbers, so a second run could not differ.
    const second = code.sandbox ? { values, ...first } : await migrate(old, 2)
    if (first.digest === second.digest)
      return { ...first, changes: await compareStates(old, values), timers: await tryTimers(values) }
    const [example] = (await compareStates(values, second.values)).examples
    throw notDeterministic(`the key “${example?.key}” the values ${example?.before} and ${example?.after}`)
  } finally {
    await Promise.all(stores.map((values) => values.close()))
  }
}

function notDeterministic(results: string): MusigError {
  return new MusigError(
    'MACHINE_FAILED',
    `the migration is not deterministic: two runs gave ${results}. It must not use the clock, random numbers or anything else outside the state`,
  )
}
