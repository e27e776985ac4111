/**
 * Prepares one upgrade while the node serves: starts the next version's worker, and drives an `IncrementalMigration`
 * in the background. After any error it gives up and frees what it holds, and the node migrates at the upgrade.
 */
import { MusigError, reasonOf } from '../../../base/errors.js'
import type { DataFormat, PreparationStatus } from '../../../protocol/contract/machine-status.js'
import { hasGrants, keyedName } from '../../../protocol/machines/state-machine-versions.js'
import { createSerialQueue } from '../../../system/serial-queue.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import type { KeyedCalls } from '../keyed/keyed-calls.js'
import { migrateIn } from '../keyed/keyed-migration.js'
import type { PooledKeyedRuntime } from '../keyed/pooled-keyed-runtime.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineLog } from '../state-machine-monitor.js'
import { MachineThread } from '../threads/machine-thread.js'
import { ChangeSignal } from './change-signal.js'
import { FIRST_DATA_VERSION, runsMigration } from './data-version.js'
import { IncrementalMigration } from './incremental-migration.js'
import type { StepPosition } from './running-version.js'

/** How often a complete preparation looks for changed entries. */
const ROUND_PAUSE_MS = 50
/** A preparation is ready only if it includes all batches that were committed this long ago. */
const MAX_LAG_MS = 1000
/** For this long after a write, the preparation rests as long as it works. */
const YIELD_MS = 5000
const MIB = 1024 * 1024
/** A full disk would stop the node. The values are stored with hashes, and a new index adds to them. */
const DISK = { reserveBytes: 256 * MIB, timesState: 3, checkMs: 1000 }
const LISTED_FAILURES = 10

/** What a preparation needs from the running version. */
export interface PreparationHost {
  name: string
  data: DataFormat | undefined
  /** Undefined for a whole-state machine. */
  values: DurableValueStore | undefined
  log: MachineLog
  readCode(digest: string): Promise<MachineCode>
  startRuntime(code: MachineCode, values: DurableValueStore): Promise<PooledKeyedRuntime>
  measureFreeBytes(): Promise<number>
}

export class Preparation {
  #code: MachineCode | undefined
  #runtime: PooledKeyedRuntime | undefined
  #thread: MachineThread<KeyedCalls> | undefined
  #migration: IncrementalMigration | undefined
  /** Set once the preparation does nothing more. */
  #end: Pick<PreparationStatus, 'state' | 'reason'> | undefined
  /** Whether execution waits for this preparation. */
  #isUrgent = false
  /** When the latest round began after which nothing was left to do. */
  #completeAt = Number.NEGATIVE_INFINITY
  #writtenAt = Number.NEGATIVE_INFINITY
  #diskCheckedAt = Number.NEGATIVE_INFINITY
  readonly #enqueue = createSerialQueue()
  readonly #interruptions = new ChangeSignal()
  readonly #running: Promise<void>

  constructor(
    private readonly file: string,
    private readonly host: PreparationHost,
  ) {
    this.#running = this.#run()
  }

  get status(): PreparationStatus {
    const failed = this.#migration?.failedEntries ?? []
    const isCurrent = performance.now() - this.#completeAt < MAX_LAG_MS
    return {
      file: this.file,
      state: failed.length > 0 ? 'failing' : isCurrent ? 'ready' : 'preparing',
      percent: this.#migration?.percent ?? 0,
      failedCount: failed.length,
      failedEntries: failed.slice(0, LISTED_FAILURES),
      ...this.#end,
    }
  }

  /** A step may name the same file with an earlier engine, in which the migration can have other results. */
  isFor({ digest, version }: MachineCode): boolean {
    return this.#code?.digest === digest && this.#code.version === version
  }

  /** Returns the next version's runtime if it has started. The caller must stop it. */
  takeRuntime(): PooledKeyedRuntime | undefined {
    const runtime = this.#runtime
    this.#runtime = undefined
    return runtime
  }

  /**
   * Commits the step with the prepared values, once all earlier batches are committed. Returns false if the node
   * must migrate in the ordinary way. Throws `MACHINE_FAILED` if that would fail too.
   */
  async finish(step: StepPosition): Promise<boolean> {
    this.#isUrgent = true
    this.#interruptions.notify()
    const outcome = await this.#attempt(async () => {
      if (!this.#migration) throw new MusigError('BUSY', 'the upgrade was ordered before the preparation began')
      const failed = await this.#migration.finish(step)
      if (!failed) this.#end = { state: 'unneeded' }
      return { failed }
    })
    this.#isUrgent = false
    if (!outcome?.failed) return outcome !== undefined
    const { key, reason } = outcome.failed
    throw new MusigError('MACHINE_FAILED', `the state machine failed in migrate of the key “${key}”: ${reason}`)
  }

  /** Deletes the prepared values, unless they were committed. */
  close(): Promise<void> {
    this.#end ??= { state: 'unneeded' }
    this.#thread?.close()
    this.#interruptions.notify()
    return this.#running
  }

  async #run(): Promise<void> {
    await this.#attempt(() => this.#load())
    while (!this.#end) {
      await this.#attempt(() => this.#runRound())
      if (!this.#end && !this.#migration?.isScanning) await this.#interruptions.next(ROUND_PAUSE_MS)
    }
    await this.#enqueue(() => this.#release()).catch((err: unknown) =>
      this.host.log.warn({ err }, 'cannot release the prepared upgrade'),
    )
  }

  /** Runs one piece of work at a time. Returns undefined if the preparation has ended, or ends at an error. */
  #attempt<T>(work: () => Promise<T>): Promise<T | undefined> {
    return this.#enqueue(async () => {
      try {
        return this.#end ? undefined : await work()
      } catch (error) {
        const reason = reasonOf(error)
        if (!this.#end) this.host.log.warn({ file: this.file, reason }, 'cannot prepare the upgrade')
        this.#end ??= { state: 'unable', reason }
        return undefined
      }
    })
  }

  async #load(): Promise<void> {
    const { values, data } = this.host
    const code = await this.host.readCode(this.file)
    // No quorum has approved the file yet, and outside the sandbox `migrate` could remember earlier calls.
    if (!code.sandbox) throw new MusigError('UNSUPPORTED', 'the file does not run in the sandbox')
    if (!values) throw new MusigError('UNSUPPORTED', 'the running state machine is not keyed')
    this.#runtime = await this.host.startRuntime(code, values)
    const next = this.#runtime.data
    const isEarlier = (next.version ?? FIRST_DATA_VERSION) < (data?.version ?? FIRST_DATA_VERSION)
    if (isEarlier || !runsMigration(data, next, keyedName(code.digest, code.sandbox)))
      this.#end ??= { state: 'unneeded' }
    else this.#code = code
  }

  async #runRound(): Promise<void> {
    await this.#checkDisk()
    this.#migration ??= this.#begin()
    if (!this.#migration) return
    const startedAt = performance.now()
    if ((await this.#migration.advance()) > 0) this.#writtenAt = performance.now()
    if (this.#migration.percent < 100) return
    if (this.#completeAt < 0) this.host.log.info({ file: this.file }, 'the preparation has covered all entries')
    this.#completeAt = startedAt
  }

  /** Returns undefined while the value store is being replayed. */
  #begin(): IncrementalMigration | undefined {
    const { name, values, log } = this.host
    if (!values || !this.#code || this.#end) return undefined
    this.#thread ??= new MachineThread<KeyedCalls>(this.#code, 'keyed', { log })
    const thread = this.#thread
    const draft = values.createDraft()
    if (!draft) return undefined
    log.info({ file: this.file }, 'preparing the upgrade')
    return new IncrementalMigration({
      values,
      draft,
      keepsGrants: hasGrants(name),
      migrate: (entries) => migrateIn(thread, entries),
      pause: (workMs) => this.#pause(workMs),
    })
  }

  async #pause(workMs: number): Promise<void> {
    if (this.#isUrgent || this.#end) return
    await this.#checkDisk()
    if (performance.now() - this.#writtenAt < YIELD_MS) await this.#interruptions.next(workMs)
  }

  async #checkDisk(): Promise<void> {
    if (this.#migration && performance.now() - this.#diskCheckedAt < DISK.checkMs) return
    this.#diskCheckedAt = performance.now()
    const stateBytes = this.#migration ? 0 : (this.host.values?.snapshotBytes ?? 0)
    const needed = DISK.reserveBytes + DISK.timesState * stateBytes
    const free = await this.host.measureFreeBytes()
    if (free < needed)
      throw new MusigError(
        'STORE_FAILED',
        `the disk has ${Math.floor(free / MIB)} MiB free, and ${Math.ceil(needed / MIB)} MiB are needed; make room, and install the file again`,
      )
  }

  async #release(): Promise<void> {
    const migration = this.#migration
    this.#migration = undefined
    this.#thread?.close()
    await this.takeRuntime()?.stop()
    await migration?.close()
  }
}
