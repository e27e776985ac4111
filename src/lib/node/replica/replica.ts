/**
 * A replica holds a copy of the cluster's state. It owns the store, execution, checkpoints, state
 * sync, results and sinks, and its role makes it a signer or a peer. Its owner calls `open`,
 * `start`, `stop` and `close`, in this order.
 */

import { invariant, messageForOperators } from '../../base/errors.js'
import type { Effect, Event } from '../../protocol/core/events-and-effects.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { JournalMemory } from '../../protocol/core/journal/storage-interfaces.js'
import { compactMemory } from '../../protocol/indexes/indexes.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Message } from '../../protocol/model/message.js'
import { signerIndexOf } from '../../protocol/model/reconfiguration.js'
import { sleep } from '../../system/clock.js'
import { executedBatchesIn } from '../execution/executed-transaction-log.js'
import { Executor } from '../execution/executor.js'
import type { MachineRuntime } from '../execution/machine-runtime.js'
import { recordDamage, recordRepair } from '../storage/damage-record.js'
import { openStore, type SignerStore } from '../storage/leveldb-record-store.js'
import { ADVICE, RepairableDamage } from '../storage/store-errors.js'
import { openApplication } from './application.js'
import { Checkpointer } from './checkpoints/checkpointer.js'
import type { PruningBlocker } from './checkpoints/pruning-blockers.js'
import { finishReplay, restoreHeads, restoreProgressLogger } from './checkpoints/restore-progress.js'
import { readStartupState, type StartupState } from './checkpoints/startup.js'
import { DamageWatch } from './damage-watch.js'
import type { DriverObserver } from './driver.js'
import { EpochRunner } from './epoch-runner.js'
import { discardDamagedCopy, genesisEntriesOf, isEmptyStore, loadGenesisState } from './genesis-loader.js'
import { HeadTracker } from './history/head-tracker.js'
import { activeStateOf, type ReplicaState } from './life-cycle.js'
import type { ReplicaOptions, RoleSettings } from './options.js'
import { NodeResults } from './results/node-results.js'
import type { Role } from './role.js'
import { needsHistory } from './sinks/sink-flag-parser.js'
import { Sinks } from './sinks/sink-manager.js'
import { PruningReports } from './snapshots/pruning-reports.js'
import { type ConfirmedSnapshot, SnapshotFetcher } from './snapshots/snapshot-fetcher.js'
import { isTimeToReopen, REOPEN_CHECK_MS } from './store-reopening.js'

export interface RoleFactory<R extends Role> extends RoleSettings {
  /** During this call, only the replica's options, store, memory and executor exist. */
  create(replica: Replica): R
}

export interface ReplicaObserver extends DriverObserver {
  /** Called for each epoch after the one in which the replica started. */
  onEpochStarted?(): void
}

/** The resources that `open` acquires before it constructs the replica. */
interface Resources {
  store: SignerStore
  startup: StartupState
  runtime: MachineRuntime
  hasState: boolean
  watch: DamageWatch
}

/** How long a clean stop waits for the execution of ordered batches, in milliseconds. */
const STOP_GRACE_MS = 2_000
/** A start may find damage in the indexes, the summaries and the values, one after another. */
const MAX_OPENINGS = 4

export class Replica<R extends Role = Role> {
  readonly store: SignerStore
  /** The data structures for the role's journal. */
  readonly memory: JournalMemory
  readonly executor: Executor
  readonly role: R
  readonly sinks: Sinks
  readonly heads: HeadTracker
  readonly results: NodeResults
  readonly checkpoints: Checkpointer
  readonly pruningReports: PruningReports
  readonly stateSync: SnapshotFetcher
  readonly epochs: EpochRunner
  /** False if the replica lacks even the genesis state, and only waits for a snapshot. */
  readonly hasState: boolean
  /** Whether the state is missing because it is damaged. The records wait for the snapshot too. */
  readonly awaitsRepair: boolean
  readonly replayedRecords: number
  readonly #observers: ReplicaObserver[] = []
  readonly #watch: DamageWatch
  readonly #publicKey: Uint8Array
  readonly #stopping = new AbortController()
  #phase: 'starting' | 'started' | 'stopped' = 'starting'
  /** The snapshot that state sync has confirmed. It is installed when the replica stops. */
  #confirmedSnapshot: ConfirmedSnapshot | undefined

  /**
   * Opens the store, and restores the state that the replica had. Throws `BUSY` if the store is in
   * use, `STORE_FAILED`, `NOT_FOUND` or `BAD_INPUT`.
   */
  static async open<R extends Role>(options: ReplicaOptions, role: RoleFactory<R>): Promise<Replica<R>> {
    for (let openings = 1; ; openings++) {
      const watch = new DamageWatch(options)
      try {
        return await Replica.#open({ ...options, failed: watch.failed }, role, watch)
      } catch (error) {
        if (error instanceof RepairableDamage) watch.failed(error)
        if (!watch.found || openings === MAX_OPENINGS) throw error
      }
    }
  }

  static async #open<R extends Role>(options: ReplicaOptions, role: RoleFactory<R>, watch: DamageWatch) {
    const { config, log } = options
    const { isSigner } = role
    const store = await openStoreOf(options, role)
    let startup: StartupState | undefined
    let runtime: MachineRuntime | undefined
    let replica: Replica<R> | undefined
    try {
      const isEmpty = role.fromSnapshot === true && (await isEmptyStore(store))
      if (!isEmpty) store.values.genesis = genesisEntriesOf(config, log)
      startup = await readStartupState(store, config.manifest.clusterId, !role.isByzantine, log, (problem) =>
        recordDamage(config.store, problem),
      )
      const { checkpoint, damage } = startup
      const hasState = !isEmpty && damage === undefined
      if (damage) log.error({ damage }, 'the state is damaged, so this node keeps its records and fetches a snapshot')
      const hasReceipt = (txId: string): boolean => replica?.executor.isExecuted(txId) === true
      // The newest checkpoint may include the transaction, and the base is unlikely to.
      const onListedExecuted = () => {
        if (store.files.hasBase || store.files.candidates.length > 0) void store.files.quarantine()
      }
      // The node may not have the file of the first version of the application.
      const version = damage ? store.statements : checkpoint
      runtime = await openApplication({
        ...options,
        store,
        isSigner,
        checkpoint: version,
        hasReceipt,
        onListedExecuted,
      })
      if (hasState) await loadGenesisState(config, runtime, checkpoint, log)
      replica = new Replica(options, role, { store, startup, runtime, hasState, watch })
      await replica.#replay(startup, isSigner)
      await options.network.refresh()
      replica.epochs.open()
      if (watch.found) throw watch.found
      if (hasState) recordRepair(config.store)
      return replica
    } catch (error) {
      await replica?.stop()
      await runtime?.close()
      await replica?.checkpoints.close()
      await startup?.summaries.close()
      await store.close()
      throw await discardDamagedCopy(config, error)
    }
  }

  private constructor(
    readonly options: ReplicaOptions,
    role: RoleFactory<R>,
    { store, startup, runtime, hasState, watch }: Resources,
  ) {
    const { config } = options
    const { indexes } = store
    const hasSinks = config.sinks.some(needsHistory)
    const batches = hasSinks ? executedBatchesIn(() => this.journal) : undefined
    this.store = store
    this.hasState = hasState
    this.awaitsRepair = startup.damage !== undefined
    this.#watch = watch
    this.#publicKey = role.publicKey
    this.replayedRecords = startup.records.length
    this.memory = compactMemory({ indexes, records: role.isByzantine ? undefined : store })
    this.executor = new Executor(runtime, { batches, indexes })
    this.executor.queue.clock = options.clock
    watch.onFound(() => {
      // No result that may depend on the damaged data is committed.
      this.executor.queue.stop()
      if (this.#phase === 'started') options.restart()
    })
    this.role = role.create(this)
    this.sinks = new Sinks(this, options, role.publicKey)
    this.heads = new HeadTracker(this, options)
    this.results = this.#newResults()
    this.checkpoints = this.#restoreCheckpoint(role, startup)
    this.pruningReports = new PruningReports(
      () => this.journal,
      () => this.#sources,
      hasSinks,
      () => this.executor.queue.isFull,
    )
    this.stateSync = this.#newStateSync(role)
    this.epochs = this.#newEpochRunner()
    this.results.divergence.watch((refusal) => this.sinks.suspend(messageForOperators(refusal)))
    this.observe(this.role, { recordStep: (event, effects) => this.#onStep(event, effects) }, this.results)
  }

  /** Connects to the other nodes. */
  async start(): Promise<void> {
    this.#phase = 'started'
    if (this.#watch.found) return this.options.restart()
    await this.epochs.driver.start()
    this.role.start?.()
    this.sinks.start()
    if (this.hasState) this.executor.runtime.preparer?.start()
    void this.#reopenStoreWhenDue()
  }

  /** Makes pending records durable, sends pending messages, and closes the links. */
  async stop(): Promise<void> {
    const wasStarted = this.#phase === 'started'
    this.#phase = 'stopped'
    this.#stopping.abort()
    this.role.stop?.()
    await this.results.stop()
    await this.stateSync.stop()
    await this.epochs.stop()
    if (wasStarted) await this.executor.queue.settle(STOP_GRACE_MS)
    this.executor.queue.stop()
    if (wasStarted && this.hasState && !this.#watch.found) await this.checkpoints.end()
    if (!this.#confirmedSnapshot) return
    if (this.#watch.found) return this.#confirmedSnapshot.release()
    await this.role.installSnapshot(this.#confirmedSnapshot)
    this.#confirmedSnapshot.release()
    this.options.log.info('starting from a snapshot that enough signers have confirmed')
  }

  /** Releases the state machine and the store. Nothing can be read afterwards. */
  async close(): Promise<void> {
    invariant(this.#phase !== 'started', 'a replica is stopped before it is closed')
    this.heads.stop()
    await this.sinks.stop()
    await this.executor.runtime.close()
    await this.checkpoints.close()
    await this.store.close()
  }

  get state(): ReplicaState {
    if (this.#phase !== 'started') return this.#phase
    return this.role.passiveState ?? activeStateOf(this.journal, this.executor, Boolean(this.results.divergence.report))
  }

  get journal(): Journal {
    return this.role.journal
  }

  /** The manifest of a later epoch, from whose signers the replica fetches its own epoch. */
  get laterEpoch(): Manifest | undefined {
    const { laterEpoch } = this.options
    return laterEpoch && laterEpoch.epoch > this.journal.manifest.epoch ? laterEpoch : undefined
  }

  get #sources(): Manifest {
    return this.laterEpoch ?? this.journal.manifest
  }

  /** Whether the replica does without pruned epochs. Its own epoch may have no retention period. */
  get maySkipEpochs(): boolean {
    return !this.options.config.archive && this.#sources.retentionSeconds !== undefined
  }

  observe(...observers: ReplicaObserver[]): void {
    this.#observers.push(...observers)
  }

  /** Sends a message that depends on no pending record. */
  send(to: number, message: Message): void {
    this.epochs.driver.sendNow(to, message)
  }

  /** Returns the capabilities of a connected signer of the current epoch, or undefined. */
  capabilitiesOf(signer: number): readonly string[] | undefined {
    return this.role.isConnected(signer) ? this.epochs.links?.capabilitiesOf(signer) : undefined
  }

  /** Like `Driver.readBarrier`. If the epoch ends first, it repeats the barrier in the next one. */
  async readBarrier(keys: readonly string[] | null, limitMs: number): Promise<boolean> {
    const { clock } = this.options
    const end = clock.now() + limitMs
    for (;;) {
      const driver = await this.epochs.settledDriver()
      // The signers of a later epoch cannot form a quorum of this one.
      if (this.laterEpoch) return false
      if (await driver.readBarrier(keys, end - clock.now())) return true
      if ((await this.epochs.settledDriver()) === driver || clock.now() >= end) return false
    }
  }

  async #reopenStoreWhenDue(): Promise<void> {
    const [{ clock, log, restart }, { signal }] = [this.options, this.#stopping]
    for (;;) {
      await sleep(clock, REOPEN_CHECK_MS, signal, true)
      // The store reports its own failures, and others, such as too many open files, may pass.
      const appendedBytes = await this.store.appendedManifestBytes().catch(() => 0)
      if (signal.aborted) return
      const { state, role } = this
      const { manifest } = this.journal
      const self = signerIndexOf(manifest, this.#publicKey)
      if (!isTimeToReopen({ appendedBytes, state, manifest, self, role })) continue
      log.info({ appendedBytes }, 'reopening the store, so that LevelDB starts new MANIFEST and LOG files')
      return restart()
    }
  }

  async #replay({ records }: StartupState, isSigner: boolean): Promise<void> {
    const { log } = this.options
    this.checkpoints.replay(records, this.role, isSigner)
    restoreHeads(this.journal.logs, log)
    await this.role.onRestored?.()
    await finishReplay(this.executor, log, this.options.onLongReplay)
  }

  #onStep(event: Event, effects: readonly Effect[]): void {
    let records = 0
    for (const { type } of effects) {
      if (type === 'persist') records++
      // The queue may hold batches that are no longer valid. The replica restarts without them.
      if (type === 'start-over') this.executor.queue.stop()
    }
    if (this.hasState) this.checkpoints.onStep(event.now, records)
    this.pruningReports.onStep(event, effects)
    if (this.role.needsSnapshot) this.stateSync.schedule()
    else if (this.maySkipEpochs && !this.pruningReports.areCredible) this.stateSync.cancel()
  }

  #restoreCheckpoint({ snapshotEvery, isByzantine }: RoleSettings, startup: StartupState): Checkpointer {
    const { config, clock, log, failed } = this.options
    const { role, executor, store, sinks } = this
    return new Checkpointer(
      {
        ...{ node: role, executor, store, clock, log, failed },
        // The records of a Byzantine signer may differ from its state.
        work: isByzantine ? Number.POSITIVE_INFINITY : this.options.checkpointWork,
        every: snapshotEvery,
        archive: config.archive,
        hasSinks: config.sinks.some(needsHistory),
        areTaken: (executed) => role.mayPrune?.(executed) !== false && sinks.waitingFor(executed).length === 0,
        waitsFor: (executed) => this.#pruningBlockers(executed),
      },
      startup,
    )
  }

  #pruningBlockers(executed: number): Omit<PruningBlocker, 'sinceMs'>[] {
    const signers = this.checkpoints.followsRetention ? [] : (this.role.signersLacking?.(executed) ?? [])
    return [
      ...this.sinks.waitingFor(executed).map((name) => ({ kind: 'sink' as const, name })),
      ...signers.map((signer) => ({ kind: 'signer' as const, name: String(signer) })),
    ]
  }

  #newResults(): NodeResults {
    const { config, crypto } = this.options
    return new NodeResults({
      ...this.options,
      ...this.role.resultKeys,
      state: this,
      folder: config.store,
      bls: crypto.bls,
      isLogVerified: () => this.role.isLogVerified,
      isConnected: (signer) => this.capabilitiesOf(signer) !== undefined,
      send: (to, message) => this.send(to, message),
    })
  }

  #newStateSync(role: RoleSettings): SnapshotFetcher {
    return new SnapshotFetcher({
      ...this.options,
      ...role,
      sources: () => this.#sources,
      ownManifests: () => this.journal.epochs.manifests,
      isNeeded: () => this.role.needsSnapshot,
      confirmed: (snapshot) => {
        this.#confirmedSnapshot = snapshot
        this.options.restart()
      },
    })
  }

  #newEpochRunner(): EpochRunner {
    const { store, executor, results, checkpoints } = this
    return new EpochRunner(this.role, {
      ...this.options,
      store,
      observers: this.#observers,
      executed: (batch) => executor.queue.add(batch),
      hasWaitingClients: () => executor.waiting.hasWaiters || results.isAwaited,
      onEntered: () => checkpoints.onEpochStarted(),
      onStarted: () => {
        for (const observer of this.#observers) observer.onEpochStarted?.()
      },
    })
  }
}

function openStoreOf(options: ReplicaOptions, role: RoleSettings): Promise<SignerStore> {
  const { config, log, failed, scrubPauseMs } = options
  const { publicKey, rollbackFile, isSigner } = role
  return (options.openStore ?? openStore)(
    config.store,
    { clusterId: config.manifest.clusterId, publicKey },
    {
      ...(rollbackFile !== undefined && { rollbackFile }),
      ...(scrubPauseMs !== undefined && { scrubPauseMs }),
      isPeer: !isSigner,
      advice: isSigner ? ADVICE.signer : ADVICE.peer,
      onProgress: restoreProgressLogger(log, (tables) => ({ tables })),
      onDamage: failed,
    },
  )
}
