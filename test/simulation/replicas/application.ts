/**
 * The keyed application of the simulated replicas. Each key lists the transactions that have used
 * it, so one value shows its whole order. An upgrade migrates every value.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { InlineKeyedRuntime } from '../../../src/lib/node/execution/keyed/inline-keyed-runtime.js'
import type { BatchTasks, DryRunResult, Task } from '../../../src/lib/node/execution/machine-runtime.js'
import type { RuntimeOptions } from '../../../src/lib/node/execution/open-runtime.js'
import { MachineMonitor } from '../../../src/lib/node/execution/state-machine-monitor.js'
import type { RunningVersion, StepPosition } from '../../../src/lib/node/execution/versions/running-version.js'
import type { DurableValueStore } from '../../../src/lib/node/storage/value-store.js'
import { defaultKeysOf, startDefaultQuery } from '../../../src/lib/protocol/machines/default-keyed-queries.js'
import {
  type EntryReader,
  failedResult,
  type KeyedApplication,
  type QueryReads,
} from '../../../src/lib/protocol/machines/keyed-application.js'
import type { StoredEntry, StoredValue } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { PLAIN_PAGES_PATH } from '../../../src/lib/protocol/machines/plain-pages.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { addTimers, belongsToTimers } from './timer-application.js'

/** Every second transaction on this key deletes it. */
export const TOGGLED_KEY = 'toggled'

export const machineName = (version: number) => `sha256:${String(version).padStart(64, '0')}/5/keyed`
export const versionOf = (name: string) => Number.parseInt(name.slice('sha256:'.length), 10)

export function listAfter(key: string, ids: readonly string[], txId: Id): string[] {
  return key === TOGGLED_KEY && ids.length > 0 ? [] : [...ids, txId.slice(0, 8)]
}

export function encodeList(ids: readonly string[], version: number): StoredValue {
  return ids.length > 0 ? JSON.stringify({ ids, version }) : undefined
}

/** A payload of nine bytes that starts with this one needs `hot`, and a key that `hot` selects. */
export const INDIRECT = 2

export function missingKeyOf({ deps, payload }: Transaction, listOf: (key: string) => string[]): string | undefined {
  if (payload.length !== 9 || payload[0] !== INDIRECT) return undefined
  const needed = deps.includes('hot') ? `slot:${listOf('hot').length % 2}` : 'hot'
  return deps.includes(needed) ? undefined : needed
}

const decodeList = (text: StoredValue): string[] => JSON.parse(text ?? '{"ids":[]}').ids

const PAGE_PREFIX = 'page:'
const PAGE_ENTRIES = 100

/**
 * Returns the path whose answer has the values of the keys with this prefix, and which signers can push.
 * It looks like a listing, or a client would read it as a key.
 */
export const pagePathOf = (prefix: string) => `${PAGE_PREFIX}${prefix}*`

function keysOf(path: string): QueryReads {
  if (path === PLAIN_PAGES_PATH) return []
  return path.startsWith(PAGE_PREFIX)
    ? { prefix: path.slice(PAGE_PREFIX.length, -1), limit: PAGE_ENTRIES }
    : defaultKeysOf(path)
}

function startQuery(path: string): EntryReader<unknown> {
  if (path !== PLAIN_PAGES_PATH && !path.startsWith(PAGE_PREFIX)) return startDefaultQuery(path)
  const entries: [string, unknown][] = []
  return {
    add: (key, text) => entries.push([key, JSON.parse(text)]) < PAGE_ENTRIES,
    finish: () => path === PLAIN_PAGES_PATH || Object.fromEntries(entries),
  }
}

/** A receipt holds the version of the code, and the values that the transaction found. */
function applicationOf(version: number, missingKeys: Map<Id, string | undefined>): KeyedApplication {
  return {
    check: () => undefined,
    keysOf,
    startQuery,
    apply(transaction, { txId }, read) {
      const { deps } = transaction
      const missing = missingKeyOf(transaction, (key) => decodeList(read(key)))
      missingKeys.set(txId, missing)
      if (missing)
        return failedResult(`the transaction uses the key “${missing}”, which is not among its dependency keys`)
      const next = (key: string) => encodeList(listAfter(key, decodeList(read(key)), txId), version)
      return {
        receipt: { ok: true, result: [version, ...deps.map((key) => read(key) ?? null)] },
        writes: new Map(deps.map((key) => [key, next(key)])),
      }
    },
  }
}

/** Calls `commit` later. */
type DelayCommit = (commit: () => void) => void

/** Lets batches overlap, as they do in a pool of workers. */
class OverlappingRuntime extends InlineKeyedRuntime {
  delayCommit: DelayCommit | undefined
  hasTimers = false
  readonly hasDefaultQueries = true
  missingKeys = new Map<Id, string | undefined>()

  usedUndeclaredKey(txId: Id): boolean {
    return this.missingKeys.get(txId) !== undefined
  }

  override async dryRun(task: Task): Promise<DryRunResult> {
    return { ...(await super.dryRun(task)), undeclaredKey: this.missingKeys.get(task.position.txId) }
  }

  protected override run(batch: BatchTasks): void {
    if (this.delayCommit && !batch.isReplay && batch.tasks.length > 0) {
      const commit = batch.defer()
      this.delayCommit(() => this.delayCommit && commit())
    }
    super.run(batch)
  }

  override stop(): Promise<void> {
    this.delayCommit = undefined
    return super.stop()
  }
}

/** Stands in for `InstalledVersion`, which needs files and processes. */
export class InlineVersion implements RunningVersion {
  readonly repairable = undefined
  name: string
  runtime: InlineKeyedRuntime
  readonly #monitor: MachineMonitor
  #writing = Promise.resolve()

  static async open(
    options: Omit<RuntimeOptions, 'file'>,
    delayCommit?: DelayCommit,
    handlerMs?: number,
  ): Promise<InlineVersion> {
    return new InlineVersion(await options.openValues(), options, delayCommit, handlerMs)
  }

  private constructor(
    private readonly values: DurableValueStore,
    private readonly options: Omit<RuntimeOptions, 'file'>,
    private readonly delayCommit: DelayCommit | undefined,
    private readonly handlerMs: number | undefined,
  ) {
    this.name = options.name
    this.#monitor = new MachineMonitor(options.name, undefined, options.log)
    // Real durations would make the pace of timers differ between two runs of a seed.
    if (handlerMs !== undefined) this.#monitor.applied = (txId) => this.#monitor.onTransactionTimed?.(txId, handlerMs)
    this.runtime = this.#newRuntime()
  }

  readonly prepare = async () => undefined
  readonly isStored = ({ number, batchId }: StepPosition) => this.values.contains(number, batchId)
  readonly discardStored = () => this.values.rewind()
  readonly resume = () => Promise.reject(new Error('this application has no fatal transactions'))

  async replace(name: string, step: StepPosition): Promise<boolean> {
    if (!this.values.replay(step.number, step.batchId)) {
      const view = this.values.view()
      this.#writing = this.values.replace(migrate(view.entries()), step).finally(() => view.close())
      await this.#writing
    }
    const previous = this.runtime
    this.name = name
    this.runtime = this.#newRuntime()
    await previous.stop()
    return true
  }

  async close(): Promise<void> {
    await this.#writing.catch(() => {})
    await this.runtime.stop()
  }

  #newRuntime(): InlineKeyedRuntime {
    const failed = (error: unknown) => this.options.failed(error as MusigError)
    const missingKeys = new Map<Id, string | undefined>()
    const runtime = new OverlappingRuntime(
      addTimers(applicationOf(versionOf(this.name), missingKeys)),
      this.values,
      this.#monitor,
      failed,
    )
    runtime.missingKeys = missingKeys
    runtime.delayCommit = this.delayCommit
    runtime.hasTimers = this.handlerMs !== undefined
    return runtime
  }
}

async function* migrate(groups: AsyncIterable<readonly StoredEntry[]>): AsyncIterable<StoredEntry[]> {
  for await (const group of groups)
    yield group.map(([key, text]) => {
      if (belongsToTimers(key)) return [key, text]
      const { ids, version } = JSON.parse(text)
      return [key, encodeList(ids, version + 1) as string]
    })
}
