/**
 * The running version of a node's application. It loads later versions from the machine files in
 * the node's store, and hands the state over to them.
 */

import { invariant, MusigError, shellWord } from '../../../base/errors.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { isKeyedMachine, nameInCluster, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { captureSnapshotOf } from '../../../protocol/machines/table.js'
import { measureDiskSpace } from '../../../system/disk-space.js'
import { runInSlices } from '../../../system/run-in-slices.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import { KeyedRuntime } from '../keyed/keyed-runtime.js'
import { PooledKeyedRuntime } from '../keyed/pooled-keyed-runtime.js'
import { type MachineCode, readMachineCode } from '../machine-code.js'
import { findMachineFile } from '../machine-files.js'
import type { MachineRuntime, RepairableRuntime } from '../machine-runtime.js'
import { openRuntime, type RuntimeOptions } from '../open-runtime.js'
import { WholeStateRuntime } from '../whole-state/whole-state-runtime.js'
import { runsMigration } from './data-version.js'
import { migratedEntries, oldStateIn } from './migrate-entries.js'
import { containsGrantsKeys, introducesGrants, REPAIR_WOULD_GRANT, withoutGrantsKeys } from './migrate-grants.js'
import type { Preparation, PreparationHost } from './preparation.js'
import { Preparer } from './preparer.js'
import type { RunningVersion, StepPosition } from './running-version.js'

/** The options of the first runtime, which also apply to the later ones. */
export interface VersionOptions extends RuntimeOptions {
  /** The state machine of the genesis manifest, whose rules later versions may inherit. */
  genesis?: string
  /** Replaces the function that starts the first runtime, in tests. */
  openRuntime?: typeof openRuntime | undefined
}

export class InstalledVersion implements RunningVersion {
  name: string
  readonly preparer: Preparer
  /** The value store, once a keyed version has needed it. */
  #values: DurableValueStore | undefined
  /** The migration that is writing to the value store. */
  #writing = Promise.resolve()
  readonly #closing = new AbortController()

  /** Starts the version with this name. Throws the same errors as `openRuntime`. */
  static async open(options: VersionOptions): Promise<InstalledVersion> {
    const name = nameInCluster(options.name, options.genesis)
    return new InstalledVersion(await (options.openRuntime ?? openRuntime)({ ...options, name }), options)
  }

  private constructor(
    public runtime: MachineRuntime,
    private readonly options: VersionOptions,
  ) {
    this.name = options.name
    this.#values = runtime.machine.values
    this.preparer = new Preparer(options.folder, () => this.#describeHost())
  }

  #describeHost(): PreparationHost {
    const { folder, log } = this.options
    return {
      name: this.name,
      data: this.runtime.data,
      values: this.runtime.machine.values,
      log,
      readCode: async (digest) => readMachineCode(digest, (await findMachineFile(folder, digest)) ?? digest),
      startRuntime: (code, values) => this.#startKeyed(code, values),
      measureFreeBytes: async () => (await measureDiskSpace(folder)).free,
    }
  }

  #startKeyed(code: MachineCode, values: DurableValueStore): Promise<PooledKeyedRuntime> {
    const { log, workers } = this.options
    return PooledKeyedRuntime.start({ code, values, monitor: this.runtime.machine.watch, log, workers })
  }

  get repairable(): RepairableRuntime<MachineCode> | undefined {
    const { runtime } = this
    return runtime instanceof PooledKeyedRuntime || runtime instanceof WholeStateRuntime ? runtime : undefined
  }

  async prepare(name: string): Promise<string | undefined> {
    const { folder, openValues } = this.options
    if (isKeyedMachine(name)) this.#values ??= await openValues()
    return (await findMachineFile(folder, name)) ? undefined : describeMissingFile(folder, name)
  }

  isStored({ number, batchId }: StepPosition): boolean {
    return this.#values?.contains(number, batchId) === true
  }

  discardStored(): void {
    this.#values?.rewind()
  }

  async resume(name: string, txIds: readonly string[]): Promise<void> {
    const { repairable } = this
    invariant(repairable, 'only a user’s file is resumed')
    // The values cannot decide this, because halted nodes have committed different batches.
    if (introducesGrants(this.name, name)) throw new MusigError('BAD_INPUT', REPAIR_WOULD_GRANT)
    await this.preparer.duringSwitch(async () => {
      await repairable.resume(await this.#read(name, false), txIds)
      this.#rename(name)
    })
  }

  replace(name: string, step: StepPosition, keepsState: boolean): Promise<boolean> {
    return this.preparer.duringSwitch((preparation) => this.#replace(name, step, keepsState, preparation))
  }

  async #replace(name: string, step: StepPosition, keepsState: boolean, preparation?: Preparation): Promise<boolean> {
    // The state has the format of the running file already.
    const migrates = !keepsState && parseMachineName(name).machine !== parseMachineName(this.name).machine
    const code = await this.#read(name, migrates)
    const prepared = preparation?.isFor(code) ? preparation : undefined
    const { log, failed, isSigner } = this.options
    const { watch } = this.runtime.machine
    const values = isKeyedMachine(name) ? this.#values : undefined
    const next = values
      ? (prepared?.takeRuntime() ?? (await this.#startKeyed(code, values)))
      : await WholeStateRuntime.start(code, {
          log,
          failed,
          isSigner,
          watch,
          snapshot: await this.#snapshot(),
          migrates,
        })
    let changesValues = false
    try {
      this.#closing.signal.throwIfAborted()
      if (next instanceof PooledKeyedRuntime) {
        const runsCode = migrates && (runsMigration(this.runtime.data, next.data, name) || !this.#isKeyed)
        changesValues = runsCode || (await this.#removesGrantsKeys(name, next.values, step))
        this.#closing.signal.throwIfAborted()
        if (changesValues && !next.values.replay(step.number, step.batchId)) {
          const isCommitted = runsCode && (await prepared?.finish(step))
          if (!isCommitted) await this.#migrate(runsCode ? code : undefined, next.values, step)
        }
      }
    } catch (error) {
      await stop(next)
      throw error
    }
    const previous = this.runtime
    this.runtime = next
    this.#rename(name)
    await stop(previous)
    return changesValues
  }

  get #isKeyed(): boolean {
    return isKeyedMachine(this.name)
  }

  #rename(name: string): void {
    this.name = name
    this.runtime.machine.watch.onVersionChanged(parseMachineName(name).machine)
  }

  /** Throws `BAD_INPUT` if the file cannot take over the state of the running version. */
  async #read(name: string, migrates: boolean): Promise<MachineCode> {
    if (isKeyedMachine(name) !== this.#isKeyed && (this.#isKeyed || !migrates))
      throw new MusigError('BAD_INPUT', `the state needs a ${this.#isKeyed ? 'keyed' : 'whole-state'} machine`)
    const { folder, genesis } = this.options
    return readMachineCode(nameInCluster(name, genesis), (await findMachineFile(folder, name)) ?? name)
  }

  async #snapshot(): Promise<Uint8Array> {
    const { runtime } = this
    if (runtime instanceof WholeStateRuntime) return runtime.snapshot()
    const steps = captureSnapshotOf(runtime.machine)
    return steps ? runInSlices(steps) : runtime.machine.snapshot()
  }

  /**
   * Whether the step must remove values that would become grants (GRANT-7). A stored step is
   * replayed whatever it did, because reading the values would undo it and all later batches.
   */
  async #removesGrantsKeys(name: string, values: DurableValueStore, step: StepPosition): Promise<boolean> {
    if (!introducesGrants(this.name, name)) return false
    if (this.isStored(step)) return true
    const removes = await containsGrantsKeys(values)
    if (removes) this.options.log?.warn({ prefix: GRANTS_PREFIX }, 'removing the values that would become grants')
    return removes
  }

  /** Without `code`, this only removes the values under the keys of grants. */
  async #migrate(code: MachineCode | undefined, values: DurableValueStore, step: StepPosition): Promise<void> {
    const { log } = this.options
    const write = async (entries: AsyncIterable<readonly StoredEntry[]>) => {
      const { signal } = this.#closing
      signal.throwIfAborted()
      this.#writing = values.replace(untilAborted(entries, signal), step)
      return this.#writing
    }
    if (code && !this.#isKeyed)
      return write(migratedEntries(code, { type: 'snapshot', snapshot: await this.#snapshot() }, values, log))
    const view = values.view()
    const entries = code
      ? migratedEntries(code, oldStateIn(view, this.name, values.snapshotBytes), values, log)
      : withoutGrantsKeys(view.entries())
    return write(entries).finally(() => view.close())
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.preparer.close()
    await this.#writing.catch(() => {})
    await stop(this.runtime)
  }
}

/** Says that a node lacks the file of a state machine, and how to supply it. */
export function describeMissingFile(folder: string, name: string): string {
  return `this node lacks the state machine file ${parseMachineName(name).machine}; install it with: musig machine install FILE --store ${shellWord(folder)}`
}

/** Stops a runtime, and leaves the value store open. It belongs to the node's store. */
function stop(runtime: MachineRuntime): Promise<void> {
  return runtime instanceof KeyedRuntime ? runtime.stop() : runtime.close()
}

/** Throws as soon as the signal is aborted, without waiting for the user's code. */
async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncIterable<T> {
  const iterator = items[Symbol.asyncIterator]()
  let onAbort = () => {}
  const listener = () => onAbort()
  signal.addEventListener('abort', listener)
  try {
    for (;;) {
      signal.throwIfAborted()
      const next = await new Promise<IteratorResult<T>>((resolve, reject) => {
        onAbort = () => reject(signal.reason)
        iterator.next().then(resolve, reject)
      })
      if (next.done) return
      yield next.value
    }
  } finally {
    signal.removeEventListener('abort', listener)
    iterator.return?.().catch(() => {})
  }
}
