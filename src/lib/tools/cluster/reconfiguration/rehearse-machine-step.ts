/**
 * Rehearses an upgrade or repair on a copy of one signer's state, before anything is ordered. The
 * copy is streamed into a temporary folder, and the new state machine runs on this machine. The
 * signer could send a false state, so a rehearsal finds mistakes but proves nothing.
 */

import { rm } from 'node:fs/promises'
import { readIfPresent } from '../../../app/client/read-if-present.js'
import { LAYOUT_PATH, type Layout } from '../../../app/machine/keys.js'
import type { Id } from '../../../base/bytes.js'
import { fromJson } from '../../../base/codec.js'
import { MusigError, namesPath, withOriginalPath } from '../../../base/errors.js'
import type { Client } from '../../../client/client.js'
import { readDataFormat } from '../../../node/execution/keyed/keyed-migration.js'
import { readMachineCode } from '../../../node/execution/machine-code.js'
import { installMachineFile } from '../../../node/execution/machine-files.js'
import type { Task } from '../../../node/execution/machine-runtime.js'
import { FIRST_DATA_VERSION, runsMigration } from '../../../node/execution/versions/data-version.js'
import { introducesGrants, REPAIR_WOULD_GRANT } from '../../../node/execution/versions/migrate-grants.js'
import type { TimerRehearsal } from '../../../node/execution/versions/rehearse-timers.js'
import type { StateChanges } from '../../../node/execution/versions/state-changes.js'
import { ENTRIES_COPIED, type RehearsalProgress, rehearseMigration } from '../../../node/replica/migration-rehearsal.js'
import type { ExportedState, StateContent } from '../../../protocol/contract/state-export.js'
import { isGrantsKey } from '../../../protocol/machines/grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import type { Receipt } from '../../../protocol/machines/state-machine.js'
import { withTimeMs } from '../../../protocol/machines/state-machine.js'
import {
  engineIn,
  isKeyedMachine,
  parseMachineName,
  withSynchronousRules,
} from '../../../protocol/machines/state-machine-versions.js'
import { timerIn } from '../../../protocol/machines/timers.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import type { MachineStep } from '../../../protocol/model/state-machine-steps.js'
import { transactionCodec } from '../../../protocol/model/transaction.js'
import { makeTemporaryFolder, requireExecutableFolder, temporaryFolderError } from '../../../system/temporary-folder.js'
import { checkingLayout } from '../apps/check-layout.js'
import { checkingSealedFields, checkingSealedRows } from '../apps/check-sealed-rows.js'
import { checkingTimers } from '../apps/check-timers.js'
import type { DataFormats } from './check-data-version.js'
import { rehearseTransactions } from './rehearse-transactions.js'

/** A state before or after a migration. `entries` is null for a whole-state machine. */
export interface StateSummary {
  entries: number | null
  digest: Id
}

/** The result of a successful rehearsal. */
export interface Rehearsal {
  /** The state that was copied. */
  before: StateSummary
  /** The migrated state; null for a repair of transactions. */
  after: StateSummary | null
  /** The duration of one migration, and what it does to a keyed state; null without one. */
  migration: { ms: number; changes: StateChanges | null } | null
  /** What the pending timers do on the new code; null without any, and for a repair of transactions. */
  timers: TimerRehearsal | null
  /** The number of pending timers in the state that was copied. */
  timersBefore: number
  /** The number of keys with the prefix of grants in the state that was copied. */
  grantsKeys: number
  /** The receipts of the fatal transactions on the copy. */
  receipts: { txId: Id; receipt: Receipt }[]
  /** The duration, including the download of the state. */
  ms: number
}

export interface RehearsalOptions {
  client: Client
  /** The client's index of the signer whose state is copied. */
  from: number
  step: MachineStep
  formats: DataFormats | undefined
  file: string
  signal: AbortSignal
  onProgress: RehearsalProgress
}

/**
 * Throws `CHECK_FAILED` if the new state machine fails on the copy, and the client's errors if the
 * copy cannot be made.
 */
export async function rehearseMachineStep(options: RehearsalOptions): Promise<Rehearsal> {
  const { kind } = await readMachineCode(options.step.machine, options.file)
  const folder = makeTemporaryFolder('musig-rehearsal-')
  try {
    if (kind === 'program') requireExecutableFolder(folder)
    return await rehearseIn(folder, options)
  } catch (error) {
    if (namesPath(error, folder) && error.code === 'STORE_FAILED')
      throw temporaryFolderError(error.message, error, error.code)
    throw error
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 3 })
  }
}

async function rehearseIn(folder: string, options: RehearsalOptions): Promise<Rehearsal> {
  const { client, from, step, file, signal } = options
  const startedAt = performance.now()
  const listed = step.type === 'repair' ? await fetchTasks(client, from, step.transactions) : []
  const exported = await client.exportState({ from, signal })
  const before = { entries: exported.type === 'entries' ? 0 : null, digest: exported.header.digest }
  const onProgress: RehearsalProgress = (count, what) => {
    signal.throwIfAborted()
    options.onProgress(count, what)
  }
  let grantsKeys = 0
  let timersBefore = 0
  const state = observed(exported, (group) => {
    before.entries = (before.entries ?? 0) + group.length
    grantsKeys += group.filter(([key]) => isGrantsKey(key)).length
    timersBefore += group.filter((entry) => timerIn(...entry)).length
    onProgress(before.entries, ENTRIES_COPIED)
  })
  // Nodes run an installed copy, so a program that needs files beside it must fail here too.
  const { path } = await installMachineFile(folder, file)
  const copy = { state, before, running: exported.header.machine, listed, folder }
  const result = await unlessAborted(() => run({ ...options, file: path, onProgress }, copy), signal).catch(
    (error: unknown) => {
      if (!(error instanceof MusigError) || !['MACHINE_FAILED', 'BAD_INPUT'].includes(error.code)) throw error
      throw new MusigError(
        'CHECK_FAILED',
        `the rehearsal failed, so nothing was ordered: ${withOriginalPath(error, path, file).message}. Correct ${file} or the data, and try again`,
        { cause: error },
      )
    },
  )
  const repairsTransactions = listed.some(({ transaction }) => !isReconfiguration(transaction.deps))
  if (repairsTransactions && introducesGrants(copy.running, step.machine))
    throw new MusigError('CHECK_FAILED', `nothing was ordered, because ${REPAIR_WOULD_GRANT}`)
  return { before, ...result, timersBefore, grantsKeys, ms: Math.round(performance.now() - startedAt) }
}

/**
 * Rejects as soon as `signal` aborts, because one call of the state machine may take a minute while
 * the command holds the cluster's lock. The abandoned call ends with the process.
 */
function unlessAborted<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const abort = () => reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
    void work()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', abort))
  })
}

interface Copy {
  state: StateContent
  /** Complete once the state has been read. */
  before: StateSummary
  /** The state machine to which the state belongs. */
  running: string
  /** The transactions that a repair lists. */
  listed: readonly Task[]
  folder: string
}

async function run(
  { client, from, step: { type, machine }, formats, file, onProgress }: RehearsalOptions,
  { state: copied, before, running, listed, folder }: Copy,
): Promise<Pick<Rehearsal, 'after' | 'migration' | 'timers' | 'receipts'>> {
  // The nodes may have the stricter rules, from the cluster's genesis.
  const name = withSynchronousRules(machine)
  const isSameFile = parseMachineName(name).machine === parseMachineName(running).machine
  const code = await readMachineCode(name, file)
  const checkedBy = (check: typeof checkingSealedRows, given: StateContent): StateContent =>
    given.type === 'entries' ? { type: 'entries', entries: check(code, given.entries) } : given
  const state = checkedBy(checkingSealedRows, copied)
  if (type === 'upgrade' || (!isSameFile && listed.some(isUpgrade))) {
    const keepsValues =
      state.type === 'entries' && (isSameFile || (!!formats && !runsMigration(formats.running, formats.next, name)))
    // The installed copy must load.
    if (keepsValues) await readDataFormat(code)
    if (keepsValues && !engineIn(running) && !engineIn(name)) {
      // There are neither timers nor grants, so the entries need only be counted.
      for await (const _ of state.entries);
      return { after: before, migration: null, timers: null, receipts: [] }
    }
    // A cluster that needs a repair is halted, and may answer no query.
    const readRunningLayout = async () =>
      type === 'upgrade' ? readIfPresent<Layout>(client, LAYOUT_PATH, { from }) : undefined
    const checked = keepsValues
      ? checkedBy((next, groups) => checkingLayout(next, groups, readRunningLayout), state)
      : checkedBy(checkingTimers, state)
    const result = await rehearseMigration({ name, file, running, keepsValues }, checked, folder, onProgress)
    const { digest, entries = null, changes = null, timers = null, ms } = result
    return { after: { entries, digest }, migration: keepsValues ? null : { ms, changes }, timers, receipts: [] }
  }
  const dataVersion = formats?.running?.version ?? FIRST_DATA_VERSION
  if (formats?.running && (formats.next.version ?? FIRST_DATA_VERSION) !== dataVersion)
    throw new MusigError('BAD_INPUT', `a repair keeps the state, so dataVersion must stay ${dataVersion}`)
  if (isKeyedMachine(name) !== isKeyedMachine(running))
    throw new MusigError('BAD_INPUT', 'a repair keeps the state, so the fixed version must have the same interface')
  const tasks = listed.filter(({ transaction }) => !isReconfiguration(transaction.deps))
  const receipts = await rehearseTransactions(code, checkedBy(checkingSealedFields, state), tasks)
  return {
    after: null,
    migration: null,
    timers: null,
    receipts: receipts.map((receipt, i) => ({ txId: tasks[i]?.position.txId ?? '', receipt })),
  }
}

function isUpgrade({ transaction }: Task): boolean {
  return isReconfiguration(transaction.deps) && decodeReconfiguration(transaction).step.type === 'upgrade'
}

/** Returns the same state, and reports each group of entries that is read. */
function observed(state: ExportedState, onGroup: (group: readonly StoredEntry[]) => void): StateContent {
  if (state.type === 'snapshot') return state
  const { entries: groups } = state
  async function* entries() {
    for await (const group of groups) {
      onGroup(group)
      yield group
    }
  }
  return { type: 'entries', entries: entries() }
}

/** Fetches ordered transactions with their positions. */
async function fetchTasks(client: Client, from: number, txIds: readonly Id[]): Promise<Task[]> {
  const tasks: Task[] = []
  for (const txId of txIds) {
    const { batchId, transactions, position, timeMs } = await client.batch(txId, { from })
    const index = transactions.findIndex((one) => one.txId === txId)
    const transaction = fromJson(transactionCodec, transactions[index]?.transaction, `transaction ${txId}`)
    const heights = new Map(Object.entries(position))
    tasks.push({ transaction, position: withTimeMs({ txId, batchId, index, heights }, timeMs) })
  }
  return tasks
}
