/**
 * A running peer. Wires together the learner, driver, store, links to signers, API, state machine
 * and metrics, and starts and stops them in the right order. `run-peer-until-shutdown.ts` runs it
 * in a process.
 */
import { rmSync } from 'node:fs'
import type { Server } from 'node:http'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { PeerHealth } from '../../contract/status.js'
import type { Effect, Event } from '../../core/events-and-effects.js'
import { ExecutedWatermark } from '../../core/model/executed-batches-watermark.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { LoadedCrypto } from '../../crypto/load-crypto.js'
import { executedBatchesIn } from '../../execution/executed-transaction-log.js'
import { Executor } from '../../execution/executor.js'
import type { LoadedMachine } from '../../execution/loaded-machine.js'
import { listMachineFiles } from '../../execution/machine-files.js'
import type { MachineRuntime } from '../../execution/machine-runtime.js'
import type { openRuntime } from '../../execution/open-runtime.js'
import { loadMachine } from '../../execution/state-machine-loader.js'
import { Learner } from '../../protocols/following/learner.js'
import type { StateSync } from '../../protocols/state-sync/state-sync.js'
import { awaitVersionFile, openApplication, requireVersionFile } from '../../replica/application.js'
import type { CheckpointManager } from '../../replica/checkpoints/restart-replay-and-pruning.js'
import { restoreHeads, restoreProgressLogger } from '../../replica/checkpoints/restore-progress.js'
import { Driver } from '../../replica/driver.js'
import { genesisEntriesOf, loadGenesisState } from '../../replica/genesis-loader.js'
import type { NodeResults } from '../../replica/results/node-results.js'
import { Sinks } from '../../replica/sinks/sink-manager.js'
import { PruningReports } from '../../replica/snapshots/pruning-reports.js'
import { StateSyncRunner } from '../../replica/snapshots/state-sync-runner.js'
import { compactMemory } from '../../storage/indexes/indexes.js'
import { openStore, type SignerStore } from '../../storage/leveldb-record-store.js'
import { newIdTable } from '../../storage/shared-id-tables.js'
import { ADVICE } from '../../storage/store-errors.js'
import { diskUsageOf } from '../../storage/store-folder.js'
import { newKeyTable } from '../../storage/temporary-files.js'
import { unknownOutcomeAdvice } from '../api/await-transaction-execution.js'
import { createApiServer } from '../api/http-server.js'
import {
  behindMsOf,
  behindOf,
  type PeerStatusSource,
  peerHealthOf,
  peerServesReads,
  peerStatusResponse,
} from '../api/peer-status.js'
import { Api } from '../api/request-dispatcher.js'
import { checkOrigin, HttpError, READ_METHODS } from '../api/request-validation.js'
import { PeerTransport } from '../links/connections-from-peer-to-signers.js'
import { listen, writePidFile } from '../process/bind-server.js'
import { LimitMonitor } from '../process/capacity-limit-monitor.js'
import { droppedMessageLog } from '../process/dropped-message-log.js'
import { nodeLimitMeasures } from '../process/measure-node-capacity-limits.js'
import { Metrics } from '../process/metrics.js'
import { finishExecution, finishReplay, reportCommits } from '../process/supervise-execution.js'
import { Suspicions } from '../process/suspected-signers.js'
import { type FollowedSigners, followedIn, type LoadedPeer } from './peer-config.js'
import { peerResults } from './peer-results.js'
import { restorePeer } from './restore-peer-from-store.js'
import { type Discovered, epochAhead, SignerDiscovery } from './signer-discovery.js'

export interface RunningPeerOptions {
  config: LoadedPeer
  crypto: LoadedCrypto
  log: Logger
  version: string
  /**
   * What survives in-process restarts: the latest manifest that signers reported during state sync,
   * and whether a snapshot must replace the peer's records.
   */
  latestKnown: Discovered & { manifest?: Manifest; isLeftBehind?: boolean }
  /** Replaces the choice of the runtime, in tests. */
  openRuntime?: typeof openRuntime | undefined
  /** Requests that the peer be stopped and restarted from its store. */
  restart: () => void
  /** Called when the peer has failed permanently, so that the process must exit. */
  failed: (error: MusigError) => void
}

/** The PID file in the peer's folder. While the peer runs, it holds `{pid, startedAt, url}`. */
const PID_FILE = 'peer.pid'

/** The log message for each health state. */
const HEALTH_MESSAGES: Record<PeerHealth, string> = {
  level: 'caught up with the signers',
  behind: 'behind the signers',
  'no signer': 'no link to any signer',
  'left behind':
    'left behind: this peer cannot execute further batches, because every reachable signer has pruned batches that it lacks. Let it follow an archive node (--archive), or empty its folder except for peer-key.json and start it with --from-snapshot. Under retention, a peer starts from a snapshot by itself, unless it runs with --archive',
  halted: 'halted: this peer keeps following the signers, but has stopped executing',
  diverged: 'diverged: this peer keeps following the signers, but serves no results',
  begins: 'starting from a snapshot; reads are unavailable until the snapshot is confirmed',
}

export class RunningPeer {
  readonly #options: RunningPeerOptions
  readonly #store: SignerStore
  readonly #server: Server
  readonly #learner: Learner
  /** The state sync, which runs instead of the learner while the peer starts from a snapshot. */
  readonly #stateSync: StateSyncRunner | undefined
  readonly #executor: Executor
  readonly #sinks: Sinks
  /** Prunes the peer's store under retention. It is absent during state sync. */
  readonly #checkpoints: CheckpointManager | undefined
  readonly #pruningReports: PruningReports
  readonly #metrics: Metrics
  readonly #limits: LimitMonitor
  readonly #transport: PeerTransport
  readonly #driver: Driver
  readonly #discovery: SignerDiscovery
  readonly #results: NodeResults
  readonly #api: Api
  readonly #nodeState: PeerStatusSource
  readonly #suspicions = new Suspicions()
  /** Ends the wait for the file on which a snapshot is to be verified. */
  #cancelFileWait: (() => void) | undefined
  #caughtUpAt: number | undefined
  #health: PeerHealth | undefined

  /**
   * Opens the store, restores the records, listens and dials the signers. Throws `BUSY` if the port
   * or the store is in use, `STORE_FAILED` or `BAD_INPUT`.
   */
  static async start(options: RunningPeerOptions): Promise<RunningPeer> {
    const { config, log } = options
    const { clusterId } = config.manifest
    const server = createApiServer(config.url)
    let store: SignerStore | undefined
    let runtime: MachineRuntime | undefined
    let checkpoints: CheckpointManager | undefined
    let running: RunningPeer | undefined
    try {
      store = await openStore(
        config.store,
        { clusterId, publicKey: config.key.linkKey },
        {
          advice: ADVICE.peer,
          onProgress: restoreProgressLogger(log, (tables) => ({ tables })),
          onDamage: options.failed,
        },
      )
      const records = await store.read()
      const base = store.takeBase()
      const begins = options.latestKnown.isLeftBehind || (config.fromSnapshot && !base && records.length === 0)
      if (!begins) store.values.genesis = genesisEntriesOf(config, log)
      await store.restoreValues(base)
      runtime = await openApplication({
        ...{ ...options, store, isSigner: false },
        checkpoint: base,
        hasReceipt: (txId) => executor.isExecuted(txId),
      })
      if (!begins) await loadGenesisState(config, runtime, base, log)
      const batches =
        config.sinks.length > 0 ? executedBatchesIn(() => (running as RunningPeer).#activeNode.journal) : undefined
      const keys = newKeyTable(config.store)
      const executor: Executor = new Executor(runtime, {
        batches,
        spill: store.spill,
        ids: newIdTable(store.spill),
        keyTable: keys,
      })
      const learner = new Learner({
        manifest: config.manifest,
        crypto: options.crypto,
        confirm: config.confirm,
        memory: compactMemory({ ids: executor.ids, keys, spill: store.spill, records: store }),
      })
      const restored = { store, base, records, learner, executor, log, failed: options.failed }
      if (!begins)
        checkpoints = keys.load(() =>
          restorePeer({
            ...restored,
            archive: config.archive,
            sinksWaitingFor: (executed) => (running as RunningPeer).#sinks.waitingFor(executed),
          }),
        )
      const { manifest: own = config.manifest } = begins ? options.latestKnown : learner.journal
      const manifest = epochAhead(options.latestKnown, own) ?? own
      const followed = { manifest, ...(await followedIn(config, manifest)) }
      running = new RunningPeer(
        options,
        { store, server, executor, learner, checkpoints },
        followed,
        begins ? await loadVerificationMachine(options, manifest) : undefined,
      )
      restoreHeads(running.#activeNode.journal.logs, log)
      await finishReplay(executor, log)
      await listen(server, config.url)
      writePidFile(join(config.store, PID_FILE), config.url)
      await running.#driver.start()
      log.info(
        {
          url: config.url.origin,
          key: toHex(config.key.linkKey),
          follow: followed.follow,
          confirm: config.confirm,
          records: records.length,
          executed: running.#executor.executedBatches,
        },
        'peer started',
      )
      running.#updateHealth()
      if (!options.latestKnown.isLeftBehind) running.#sinks.start()
      running.#limits.start()
      running.#discovery.start()
      return running
    } catch (error) {
      await running?.cleanUpFailedStart()
      await runtime?.close()
      await checkpoints?.close()
      await store?.close()
      throw error
    }
  }

  /**
   * `links` names the signers to dial, by their indexes in `links.manifest`. `trialMachine` is a
   * second state machine that verifies a snapshot; it is given only for state sync.
   */
  private constructor(
    options: RunningPeerOptions,
    parts: {
      store: SignerStore
      server: Server
      executor: Executor
      learner: Learner
      checkpoints: CheckpointManager | undefined
    },
    links: FollowedSigners & { manifest: Manifest },
    trialMachine: LoadedMachine | undefined,
  ) {
    const { config, crypto, log, version, latestKnown, restart, failed } = options
    const { store, server, executor, learner } = parts
    const { manifest, key, confirm, first } = config
    this.#options = options
    this.#store = store
    this.#server = server
    this.#executor = executor
    this.#sinks = new Sinks(config, executor, log)
    this.#metrics = new Metrics(config.name, () => true)
    this.#learner = learner
    this.#checkpoints = parts.checkpoints
    this.#pruningReports = new PruningReports(() => learner.journal, config.sinks.length > 0)
    this.#transport = new PeerTransport({ ...links, crypto, linkSecretKey: key.linkSecretKey, log })
    this.#stateSync =
      trialMachine &&
      new StateSyncRunner({
        ...{ manifest, links: links.manifest, crypto, confirm, first, machine: trialMachine, log, failed },
        onNewManifest: (present) => {
          this.#cancelFileWait ??= awaitVersionFile(config, present.machine, log, () => {
            latestKnown.manifest = present
            restart()
          })
        },
        persistSnapshot: async (makeBase) => {
          await store.installSnapshot(store.written, makeBase(store.written))
          latestKnown.isLeftBehind = false
        },
        done: restart,
      })
    const linked = { manifest: links.manifest, transport: this.#transport, driver: () => this.#driver }
    this.#results = peerResults(options, { executor, learner: this.#activeNode, ...linked })
    this.#results.divergence.watch((refusal) => this.#sinks.suspend(refusal))
    this.#driver = new Driver({
      steppable: this.#activeNode,
      clusterId: manifest.clusterId,
      store,
      transport: this.#transport,
      executed: (batch) => executor.queue.add(batch),
      hasWaitingClients: () => executor.waiting.hasWaiters,
      // The peer enters the next epoch by restarting from its records.
      onEpochEnd: restart,
      failed,
      observers: [
        { recordStep: (event, effects) => this.#onStep(event, effects) },
        this.#results,
        this.#metrics,
        droppedMessageLog(log),
      ],
    })
    const byzantineBound =
      links.manifest.deltaMs > 0 ? links.manifest.syncByzantineBound : links.manifest.asyncByzantineBound
    const enoughLinks = Math.min(links.follow.length || 1, Math.max(byzantineBound + 1, confirm))
    this.#discovery = new SignerDiscovery({
      ...{ crypto, log, addresses: config.addresses, discovered: options.latestKnown, restart: options.restart },
      journal: () => learner.journal,
      ownerSecretKey: config.key.linkSecretKey,
      isNeeded: (hasUnknownSigners) => hasUnknownSigners && this.#activeNode.linked.size < enoughLinks,
    })
    const measured = { folder: config.store, executor, checkpoints: parts.checkpoints }
    this.#limits = new LimitMonitor(nodeLimitMeasures({ ...measured, journal: () => this.#activeNode.journal }), log)
    this.#nodeState = this.#buildNodeState(version, links)
    this.#registerMetrics()
    reportCommits(executor, this.#metrics, log)
    executor.queue.onProgress(() => this.#health && this.#updateHealth())
    this.#api = new Api({
      server,
      sharedWithLinks: false,
      state: this.#nodeState,
      authenticator: { check: checkOrigin },
      status: () => peerStatusResponse(this.#nodeState),
      health: () => {
        const status = peerHealthOf(this.#nodeState)
        return {
          isReady: status === 'level',
          servesReads: peerServesReads(this.#nodeState),
          document: { status, connected: this.#activeNode.linked.size },
        }
      },
      writes: {
        async post() {
          throw new HttpError(
            405,
            'this is a peer, which does not accept transactions; submit them to a signer, for example with musig tx submit',
            { allow: READ_METHODS },
          )
        },
      },
      timeoutError: async (txId, timeoutMs) =>
        new MusigError('TIMED_OUT', `not executed by this peer within ${timeoutMs} ms; ${unknownOutcomeAdvice(txId)}`),
      // The signers of a later epoch cannot form a quorum of the peer's epoch.
      awaitCaughtUp: async (keys, limitMs) =>
        !epochAhead(options.latestKnown, this.#activeNode.journal.manifest) &&
        this.#driver.readBarrier(
          keys,
          executor.queue.orderedWatermark ?? new ExecutedWatermark(this.#activeNode.journal.manifest.epoch),
          limitMs,
        ),
      metrics: () => this.#metrics.text(),
      log: (error, path) => log.error({ err: error, path }, 'request failed'),
    })
  }

  get url(): string {
    return this.#options.config.url.origin
  }

  /**
   * Stops the peer cleanly: pending writes are made durable, and waiting clients get a response.
   */
  async stop(): Promise<void> {
    const { config, log } = this.#options
    this.#api.close()
    this.#cancelFileWait?.()
    this.#limits.stop()
    this.#discovery.stop()
    await this.#results.stop()
    await this.#driver.stop()
    await this.#transport.stop()
    await finishExecution(this.#executor)
    await this.#checkpoints?.end()
    this.#server.close()
    this.#server.closeAllConnections()
    await this.#sinks.stop()
    await this.#executor.runtime.close()
    this.#stateSync?.close()
    await this.#checkpoints?.close()
    await this.#store.close()
    this.removePidFile()
    log.info({ executed: this.#executor.executedBatches, store: config.store }, 'peer stopped')
  }

  /** Releases the resources of a start that failed half-way. */
  private async cleanUpFailedStart(): Promise<void> {
    this.#api.close()
    this.#executor.queue.stop()
    await this.#results.stop()
    this.#stateSync?.close()
    await this.#transport.stop()
    this.#server.close()
    this.removePidFile()
  }

  /** Removes the PID file. This is the last step of every stop, including an unclean one. */
  removePidFile(): void {
    rmSync(join(this.#options.config.store, PID_FILE), { force: true })
  }

  get #activeNode(): Learner | StateSync {
    return this.#stateSync?.steppable ?? this.#learner
  }

  #buildNodeState(version: string, { manifest, follow }: FollowedSigners & { manifest: Manifest }): PeerStatusSource {
    const { config, crypto } = this.#options
    const learner = this.#activeNode
    return {
      manifest,
      // A getter, because the learner replaces its journal when it rebuilds its log.
      get journal() {
        return learner.journal
      },
      learner,
      executor: this.#executor,
      results: this.#results,
      // A peer sees decisions but not the rounds that led to them, so these sources are empty.
      rounds: { get: () => undefined },
      timeline: { of: () => undefined, all: () => [] },
      sinks: () => this.#sinks.status,
      key: config.key.linkKey,
      confirm: config.confirm,
      follow,
      beginning: () => this.#stateSync?.steppable.progress,
      caughtUpAt: () => this.#caughtUpAt,
      storeBytes: () => diskUsageOf(config.store),
      machineFiles: () => listMachineFiles(config.store).map(({ digest }) => digest),
      limits: () => this.#limits.usage(),
      suspicion: () => this.#suspicions.list(),
      linkProblems: () => this.#transport.problems.list(),
      bls: crypto.bls.name,
      version,
      startedAt: performance.now(),
    }
  }

  #registerMetrics(): void {
    const state = this.#nodeState
    this.#metrics.watch({
      state,
      queuedEffects: () => this.#driver.queueLength,
      links: () => this.#transport.metrics,
      queuedBytes: () => this.#transport.queuedBytes,
    })
    this.#metrics.gauge(
      'musig_connected_signers',
      'Signers that this peer has a link to',
      () => this.#activeNode.linked.size,
    )
    this.#metrics.gauge(
      'musig_distrusted_signers',
      'Signers that this peer temporarily ignores because they sent invalid data',
      () => this.#activeNode.distrusted.size,
    )
    this.#metrics.gauge(
      'musig_behind_batches',
      'Executed batches by which this peer lags behind the signers; NaN until more signers have reported their progress than may be Byzantine',
      () => behindOf(state) ?? Number.NaN,
    )
    this.#metrics.gauge(
      'musig_behind_seconds',
      'Seconds since this peer was last caught up with the signers; 0 if it is caught up, NaN if it never was',
      () => (behindMsOf(state) ?? Number.NaN) / 1000,
    )
  }

  #onStep(event: Event, effects: readonly Effect[]): void {
    this.#stateSync?.stepped(effects)
    this.#checkpoints?.onStep(event.now, effects.filter(({ type }) => type === 'persist').length)
    if (this.#checkpoints?.followsRetention) this.#restartIfLeftBehind(event)
    for (const effect of effects) {
      if (effect.type !== 'suspect') continue
      const { signer, kind, reason, batchId } = effect
      const isNew = this.#suspicions.add(effect)
      this.#options.log[isNew ? 'warn' : 'debug']({ suspect: signer, kind, reason, batchId }, 'suspicion')
    }
    this.#updateHealth()
  }

  /** Restarts the peer into state sync if the signers have pruned batches that it lacks. */
  #restartIfLeftBehind(event: Event): void {
    const { latestKnown, log, restart } = this.#options
    this.#pruningReports.onStep(event)
    if (!this.#pruningReports.isLeftBehind || latestKnown.isLeftBehind) return
    log.warn('the signers have pruned batches that this peer lacks, so a snapshot will replace its records')
    latestKnown.isLeftBehind = true
    latestKnown.manifest = this.#learner.journal.manifest
    restart()
  }

  #updateHealth(): void {
    if (behindOf(this.#nodeState) === 0) this.#caughtUpAt = performance.now()
    const health = peerHealthOf(this.#nodeState)
    if (health === this.#health) return
    this.#health = health
    const { executedBatches: executed } = this.#executor
    this.#options.log[health === 'left behind' ? 'error' : 'info'](
      { executed, behind: behindOf(this.#nodeState) ?? null },
      HEALTH_MESSAGES[health],
    )
  }
}

/**
 * Loads the state machine that verifies a snapshot. If that machine fails on a signer's snapshot,
 * the peer restarts and requests a snapshot from another signer.
 */
async function loadVerificationMachine(
  { config, log, restart }: RunningPeerOptions,
  { machine }: Manifest,
): Promise<LoadedMachine> {
  const failed = (error: MusigError) => {
    log.error({ err: error }, 'the state machine failed on a snapshot; requesting one from another signer')
    restart()
  }
  return loadMachine(machine, await requireVersionFile(config, machine), { log, failed })
}
