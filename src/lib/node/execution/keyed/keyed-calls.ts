/** The calls that a machine thread offers for a keyed state machine. They run in that thread. */

import { MusigError, unreachable } from '../../../base/errors.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import type { ReadValue } from '../../../protocol/machines/isolated-keyed-state.js'
import type { KeyedResult, StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { PORTABLE_RULES } from '../../../protocol/machines/state-machine-versions.js'
import { messageOf } from '../../../protocol/machines/untrusted-calls.js'
import type { MachineHost } from '../threads/machine-host.js'
import {
  type ApplyResult,
  type Call,
  type CallGroup,
  encodeReceipt,
  type QueryResult,
  readCallGroup,
} from './call-group.js'
import { type DryRunnable, loadWithDryRuns } from './dry-run.js'
import { GroupProgress } from './group-progress.js'
import { GroupValues } from './group-values.js'
import type { KeyedFunctions, OptionalFunction } from './keyed-functions.js'

/** A migration returns its entries in parts of about this many characters. */
const MIGRATED_PART_SIZE = 1024 * 1024

export interface KeyedCalls {
  /** Returns the optional functions that the state machine has. */
  describe(): OptionalFunction[]
  dataFormat(): DataFormat
  /**
   * Runs calls in order, and publishes each result in the thread's `GroupProgress`. If a
   * result does not fit there, it is returned as JSON, and the remaining calls do not run.
   */
  run(group: CallGroup): Promise<string | undefined>
  /** Begins to migrate some entries or a snapshot. `takeMigrated` does the work. */
  beginMigration(source: readonly StoredEntry[] | Uint8Array): void
  /** Returns the next entries of the migration, or none at its end. Throws `MACHINE_FAILED`. */
  takeMigrated(): Promise<StoredEntry[]>
}

export async function createKeyedCalls(host: MachineHost): Promise<KeyedCalls> {
  const functions = await loadWithDryRuns(host)
  const progress = new GroupProgress(host.callMemory)
  const version = readDataVersion(functions.dataVersion, host.version)
  if (host.code.kind === 'sandbox') progress.isLight = host.code.isLight
  let migration: AsyncIterator<StoredEntry[]> | undefined
  return {
    describe: () => functions.provided,
    dataFormat: () => ({
      version,
      hasMigration: functions.provided.some((name) => name === 'migrate' || name === 'migrateTimer'),
    }),
    run: (group) => runGroup(host, functions, group, progress),
    beginMigration(source) {
      migration = migrate(host, functions, source)
    },
    takeMigrated: async () => (await migration?.next())?.value ?? [],
  }
}

/** Under earlier rules, a file may use the name for anything. */
function readDataVersion(stated: unknown, rules: number): number | null {
  if (typeof stated === 'number' && Number.isSafeInteger(stated) && stated > 0) return stated
  if (stated === undefined || rules < PORTABLE_RULES) return null
  throw new TypeError(`its dataVersion must be a whole number from 1, not the ${typeof stated} ${messageOf(stated)}`)
}

async function runGroup(
  host: MachineHost,
  functions: DryRunnable,
  group: CallGroup,
  progress: GroupProgress,
): Promise<string | undefined> {
  const { calls, values: sent } = readCallGroup(group)
  const values = new GroupValues(sent, host.fetchValue)
  for (const [index, call] of calls.entries()) {
    if (!progress.begin(index)) break
    host.begin(call.type === 'dryRun' ? 'apply' : call.type === 'isDefaultPath' ? 'keysOf' : call.type, index)
    const startedAt = performance.now()
    const used = new Set<string>()
    const pending = startCall(functions, call, call.type === 'apply' ? notingUses(values, used) : values.get)
    // A module's functions are synchronous, and need not pay for a promise.
    const result = pending instanceof Promise ? await pending : pending
    if (host.code.kind === 'sandbox') progress.isLight = host.code.isLight
    // Other results are wrapped in an object, in which undefined remains distinct from null.
    const json =
      call.type === 'apply'
        ? applied(result as KeyedResult, values, startedAt, unusedAmong(call.transaction.deps, used))
        : JSON.stringify({ result })
    if (call.type === 'apply' && json.length > call.maxLength) break
    if (!progress.publish(json)) return json
  }
  return undefined
}

function notingUses(values: GroupValues, used: Set<string>): ReadValue {
  const read = (key: string) => {
    used.add(key)
    return values.get(key)
  }
  read.onWrite = (key: string) => void used.add(key)
  return read
}

function unusedAmong(deps: readonly string[], used: ReadonlySet<string>): number[] {
  return used.size === deps.length ? [] : deps.flatMap((key, index) => (used.has(key) ? [] : [index]))
}

function startCall(functions: DryRunnable, call: Call, read: ReadValue): unknown {
  switch (call.type) {
    case 'apply':
      return functions.apply(call.transaction, call.position, read)
    case 'dryRun':
      return functions.dryRun(call, call.entries)
    case 'check':
      return functions.check(call.transaction)
    case 'keysOf':
      return functions.keysOf(call.path)
    case 'isDefaultPath':
      return functions.isDefaultPath(call.path)
    case 'query':
      return runQuery(functions, call.path, call.entries)
    default:
      return unreachable(call)
  }
}

/** A failure is a result, because an error would end the group and its thread. */
async function runQuery(
  functions: KeyedFunctions,
  path: string,
  entries: readonly StoredEntry[],
): Promise<QueryResult> {
  try {
    return { answer: await functions.query(path, entries) }
  } catch (error) {
    if (error instanceof MusigError && error.definite) return { failure: error.message }
    throw error
  }
}

/** Returns the JSON of an `ApplyResult`, and shows its writes to the later calls of the group. */
function applied(result: KeyedResult, values: GroupValues, startedAt: number, unusedDeps: number[]): string {
  const { receipt, writes, undeclaredKey, timerFailure = null } = result
  const written: ApplyResult[1] = []
  for (const [key, value] of writes) {
    written.push([key, value ?? null, values.get(key)?.length ?? 0])
    values.set(key, value)
  }
  const microseconds = Math.round(1000 * (performance.now() - startedAt))
  const isOrdinary = receipt.ok && unusedDeps.length === 0
  const details = isOrdinary ? '' : `,${undeclaredKey !== undefined},${JSON.stringify(timerFailure)},[${unusedDeps}]`
  return `[${encodeReceipt(receipt)},${JSON.stringify(written)},${microseconds}${details}]`
}

async function* migrate(
  host: MachineHost,
  functions: KeyedFunctions,
  source: readonly StoredEntry[] | Uint8Array,
): AsyncGenerator<StoredEntry[]> {
  let [part, size]: [StoredEntry[], number] = [[], 0]
  for (const input of source instanceof Uint8Array ? [source] : source) {
    const isSnapshot = input instanceof Uint8Array
    const call = isSnapshot ? 'migrateSnapshot' : 'migrate'
    try {
      host.begin(call)
      for (const entry of (await (isSnapshot ? functions.migrateSnapshot(input) : functions.migrate(...input))) ?? []) {
        part.push(entry)
        size += entry[0].length + entry[1].length
        if (size < MIGRATED_PART_SIZE) continue
        yield part
        ;[part, size] = [[], 0]
        host.begin(call)
      }
    } catch (error) {
      const where = isSnapshot ? call : `${call} of the key “${input[0]}”`
      const cause = [messageOf(error), ...host.locate(error).slice(0, 1)].join(', at ')
      throw new MusigError('MACHINE_FAILED', `the state machine ${host.file} failed in ${where}: ${cause}`, { cause })
    }
  }
  if (part.length > 0) yield part
}
