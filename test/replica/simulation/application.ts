/**
 * The keyed application of the simulated replicas. Each key lists the transactions that have used
 * it, so one value shows its whole order. An upgrade migrates every value.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { InlineKeyedRuntime } from '../../../src/lib/execution/keyed/inline-keyed-runtime.js'
import type { BatchTasks } from '../../../src/lib/execution/machine-runtime.js'
import type { RuntimeOptions } from '../../../src/lib/execution/open-runtime.js'
import { MachineMonitor } from '../../../src/lib/execution/state-machine-monitor.js'
import type { RunningVersion, StepPosition } from '../../../src/lib/execution/versions/running-version.js'
import { defaultKeysOf, startDefaultQuery } from '../../../src/lib/machines/default-keyed-queries.js'
import type { KeyedApplication } from '../../../src/lib/machines/keyed-application.js'
import type { StoredEntry, StoredValue } from '../../../src/lib/machines/keyed-state-machine.js'
import type { DurableValueStore } from '../../../src/lib/storage/value-store.js'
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

/** A receipt holds the version of the code, and the values that the transaction found. */
function applicationOf(version: number): KeyedApplication {
  return {
    check: () => undefined,
    keysOf: defaultKeysOf,
    startQuery: startDefaultQuery,
    apply({ deps }, { txId }, read) {
      const next = (key: string) => encodeList(listAfter(key, JSON.parse(read(key) ?? '{"ids":[]}').ids, txId), version)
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
    const runtime = new OverlappingRuntime(
      addTimers(applicationOf(versionOf(this.name))),
      this.values,
      this.#monitor,
      failed,
    )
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
