/**
 * Takes and restores the checkpoints of a node (spec/adr/0036-checkpoints-and-pruning.md).
 * The *newest* checkpoint bounds the time of a restart. The pruning policy nominates *candidates*,
 * and says when one of them becomes the *base*, which replaces the records before it.
 */
import type { Logger } from 'pino'
import { MusigError, present } from '../../../base/errors.js'
import { findGcHorizon, type GcHorizon } from '../../../protocol/core/journal/garbage-collection.js'
import { decodeSnapshot, encodeSnapshot } from '../../../protocol/core/journal/snapshot.js'
import type { Signer } from '../../../protocol/core/signer.js'
import { isCheckpointable } from '../../../protocol/machines/state-machine.js'
import {
  type Candidate,
  canSnapshot,
  intactSnapshotOf,
  type PrunableNode,
  PruningPolicy,
} from '../../../protocol/pruning/pruning-policy.js'
import type { Clock } from '../../../system/clock.js'
import { createSerialQueue } from '../../../system/serial-queue.js'
import type { Executor } from '../../execution/executor.js'
import { isFileDamage } from '../../storage/base-checkpoint.js'
import type { MachineState, NewestCheckpoint } from '../../storage/checkpoint-files.js'
import type { Head } from '../../storage/head-file.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { StoredRecords } from '../../storage/record-chain.js'
import { storeError } from '../../storage/store-errors.js'
import type { SummaryList } from '../../storage/summary-list.js'
import { AppliedBatches } from './applied-batches.js'
import {
  captureCheckpointState,
  type RestorableNode,
  restoreCheckpoint,
  restoreNewest,
  tryCaptureState,
} from './checkpoint.js'
import { extractStatements } from './extract-statements.js'
import { collectGarbage } from './garbage-collector.js'
import { estimateHistoryBytes } from './history-size.js'
import { type PruningBlocker, PruningBlockers } from './pruning-blockers.js'
import { replayRecords } from './replay.js'
import { ReplayWork } from './replay-work.js'
import { restoreProgressLogger } from './restore-progress.js'
import { captureIndexes, type IndexCapture } from './saved-indexes.js'
import { IDLE, type PruningStage, type Stage } from './stages.js'
import type { StartupState } from './startup.js'

/** How long a new base waits for a checkpoint that does not need the records which it replaces. */
const CHECKPOINT_WAIT_MS = 10_000

export interface CheckpointerOptions {
  node: PrunableNode & RestorableNode
  executor: Executor
  store: Pick<
    SignerStore,
    | 'files'
    | 'indexes'
    | 'values'
    | 'first'
    | 'written'
    | 'durable'
    | 'whenDurable'
    | 'pointAt'
    | 'prune'
    | 'statements'
  >
  clock: Clock
  log: Logger
  /** Without retention, the number of executed batches between two prunings; 0 disables them. */
  every: number
  /** Whether the node keeps everything even under retention. */
  archive?: boolean
  /** Without retention, a node with sinks never garbage-collects: a sink may need all history. */
  hasSinks?: boolean
  /** The number of transactions between two checkpoints, if not the default. It may be infinite. */
  work?: number | undefined
  /** Whether sinks and snapshot downloads have finished with the first `executed` batches. */
  areTaken: (executed: number) => boolean
  /** Names the sinks and signers for which the pruning of the first `executed` batches waits. */
  waitsFor?: (executed: number) => Omit<PruningBlocker, 'sinceMs'>[]
  failed: (error: MusigError) => void
}

export class Checkpointer {
  readonly #policy: PruningPolicy
  readonly #applied: AppliedBatches
  readonly #work: ReplayWork
  readonly #blockers: PruningBlockers
  /** The state machine of each candidate, once it is captured. */
  readonly #machines = new WeakMap<Candidate, MachineState | 'stored'>()
  /** Files are written in order, so a checkpoint is never durable before an earlier candidate. */
  readonly #writes = createSerialQueue()
  readonly #stopping = new AbortController()
  /** The number of records that the node has produced, including pruned and in-flight ones. */
  #records: number
  /** The first record that the journal needs. */
  #firstRecord: number
  /** The newest checkpoint on the disk. After a failed write, no later one may build on it. */
  #newest: { firstRecord: number } | 'none' | 'failed'
  #stage: Stage = IDLE
  /** Without retention, collected outcomes stay readable until the next garbage collection. */
  readonly #oldLists: SummaryList[] = []

  /** Restores the checkpoint, if any; call `replay` next. Throws `STORE_FAILED`. */
  constructor(
    private readonly options: CheckpointerOptions,
    { checkpoint, summaries, newest }: StartupState,
  ) {
    const { node, executor, store, clock, log, every, archive, work, failed } = options
    if (checkpoint && newest) restoreNewest(checkpoint, newest.indexes, options, store.files)
    else if (checkpoint) restoreCheckpoint(checkpoint, { node, executor, restored: restoreProgressLogger(log) })
    this.#records = checkpoint?.records.count ?? 0
    this.#newest = newest ? { firstRecord: newest.firstRecord } : 'none'
    this.#firstRecord = newest?.firstRecord ?? store.first
    this.#applied = new AppliedBatches(summaries, node, executor)
    this.#work = new ReplayWork(work)
    this.#work.onCheckpoint(node.journal.logs.unhashed)
    if (!newest) this.#work.onHistoryRestored(summaries.bytesFrom(0))
    for (const { length } of checkpoint?.machine.parts ?? []) this.#work.stateBytes += length
    this.#blockers = new PruningBlockers(clock, () => this.#findBlockers())
    this.#policy = new PruningPolicy(node, {
      every,
      time: archive ? undefined : () => clock.wallMs() / 1000,
      isReady: (one) => this.#machines.has(one) && store.written >= one.records && options.areTaken(one.executed),
      onNominated: (candidate) => this.#captureCandidate(candidate),
      onDropped: ({ records }) => this.#writeOrFail(async () => store.files.dropCandidate(records)),
    })
    const stored = (newest?.candidates ?? []).map(({ records, executed, journal, epochStart }) => ({
      records: records.count,
      executed,
      journal,
      epochStart,
      open: [],
    }))
    for (const candidate of stored) this.#machines.set(candidate, 'stored')
    const base = store.files.journalOfBase
    if (newest) this.#policy.restore(stored, base ? decodeSnapshot(node.journal.manifest.clusterId, base).executed : 0)
    executor.queue.attach({ journal: () => node.journal, failed })
    executor.queue.onCommit((executed, outcomes) => {
      this.#work.onBatchApplied(executed.batch)
      this.#applied.add(executed, outcomes)
    })
  }

  get stage(): Stage['type'] {
    return this.#stage.type
  }

  get followsRetention(): boolean {
    return this.#policy.mode === 'retention'
  }

  /** What keeps this node from pruning records that are due. */
  get blockers(): readonly PruningBlocker[] {
    return this.#blockers.current
  }

  /**
   * Replays stored records. `retracts` is false for a peer, whose rollbacks undo no batch that it
   * has applied. The execution queue may commit the batches after this call.
   */
  replay(records: StoredRecords, stepped: Pick<Signer, 'restore'>, retracts = true): void {
    const { node, executor, log } = this.options
    const restored = restoreProgressLogger(log)
    replayRecords(records, node.journal, {
      apply: (record) => {
        this.#records++
        return stepped.restore([record])
      },
      onExecuted: (executed, stands) => {
        if (stands || !retracts) executor.queue.add(executed, true)
        restored()
      },
      onEpochStarted: () => this.#policy.onEpochStarted(this.#records, true),
    })
  }

  /** Called after the journal has entered an epoch, before it applies any further record. */
  onEpochStarted(): void {
    this.#policy.onEpochStarted(this.#records, false)
  }

  /** Called after each event, with the number of records that the event produced. */
  onStep(now: number, records: number): void {
    this.#records += records
    this.#blockers.poll(now)
    const base = this.#pruning?.type === 'idle' ? this.#policy.poll(now, this.#records) : undefined
    if (base) this.#prune(base)
    if (!this.#work.mayEstimate(now) && !base) return
    const pruning = this.#pruning
    if (pruning?.type === 'awaiting-collection') this.#collect(pruning.base, pruning.horizon)
    if (!this.#canTakeNewest) return
    const { node, executor } = this.options
    const unfoldedKeys = executor.machine.values?.slicedDigest.unhashed ?? 0
    if (this.#isNewestOutdated || this.#work.isDue(now, node.journal.logs.unhashed, unfoldedKeys)) this.#takeNewest()
  }

  /** The stage of pruning, whether or not a checkpoint is being taken during it. */
  get #pruning(): PruningStage | undefined {
    const stage = this.#stage
    if (stage.type === 'ended') return undefined
    return 'during' in stage ? stage.during : stage
  }

  #enter(next: PruningStage): void {
    if ('during' in this.#stage) this.#stage.during = next
    else if (this.#stage.type !== 'ended') this.#stage = next
  }

  get #isNewestOutdated(): boolean {
    return this.#newest === 'failed' || (this.#newest !== 'none' && this.#newest.firstRecord < this.#firstRecord)
  }

  get #takesCheckpoints(): boolean {
    return this.#newest !== 'failed' && this.options.work !== Number.POSITIVE_INFINITY
  }

  get #canTakeNewest(): boolean {
    const { node } = this.options
    return this.#stage === this.#pruning && this.#takesCheckpoints && !node.journal.closing && canSnapshot(node)
  }

  get #canCaptureMachine(): boolean {
    const { executor, store } = this.options
    if (executor.machine.values) return true
    const prunes = this.#policy.mode !== 'never'
    // A start with a whole-state machine gives up the value store, which the base may need.
    if ((prunes || store.files.hasBase) && store.values.exists) return false
    // The snapshots of a user's whole-state machine block, so only a node that prunes takes them.
    return prunes || isCheckpointable(executor.machine)
  }

  #takeNewest(): void {
    const { node, executor, store } = this.options
    if (!this.#canCaptureMachine) return
    const { logs, manifest } = node.journal
    const snapshot = intactSnapshotOf(node.journal)
    // The transactions of abandoned batches may not have been proposed again yet.
    const open = [...new Set([...node.journal.abandonedBatches(), ...snapshot.open])]
    const journal = encodeSnapshot(manifest.clusterId, { ...snapshot, open })
    const capture = captureIndexes(store.indexes, node.journal)
    const [records, firstRecord, { unhashed }] = [this.#records, this.#firstRecord, logs]
    const awaiting: Stage = { type: 'awaiting-execution', during: present(this.#pruning, 'the stage of pruning') }
    this.#stage = awaiting
    this.#applied.whenLevel((isSame) => {
      if (this.#stage !== awaiting) return
      this.#stage = awaiting.during
      if (!isSame || node.journal.logs !== logs || executor.runtime.canCapture === false) return
      this.#work.onCheckpoint(unhashed)
      const machine = tryCaptureState(executor)
      if (!machine) return
      const { summaries, count: executed } = this.#applied
      const state = { journal, machine, summaries, summaryCount: summaries.length, executed, firstRecord }
      this.#writeNewest(state, records, capture)
    })
  }

  #writeNewest(state: Omit<NewestCheckpoint, 'records' | 'indexes'>, count: number, capture: IndexCapture): void {
    const { executor, store, log } = this.options
    const { firstRecord, machine } = state
    const writing: Stage = { type: 'writing-checkpoint', during: present(this.#pruning, 'the stage of pruning') }
    this.#stage = writing
    if (this.#newest === 'none') this.#newest = { firstRecord }
    const indexes = capture.finish(executor)
    indexes.catch(() => {})
    const write = async () => {
      const [saved, records] = [await indexes, await this.#durablePoint(count)]
      if (!records || firstRecord !== this.#firstRecord) return
      this.#newest = { firstRecord }
      this.#work.stateBytes = await store.files.writeNewest({ ...state, records, indexes: saved })
      this.#work.directoryBytes = saved.length
      capture.commit()
      // The log of the value store must reach back to every checkpoint that may be restored.
      if (!store.files.hasBase && writing.during.type === 'idle' && this.#policy.candidates.length === 0)
        await store.values.trim(machine)
    }
    void this.#writes(async () => {
      await write().catch((error: unknown) => {
        this.#newest = 'failed'
        log.warn({ err: error }, 'cannot write a checkpoint; the next start will take longer')
      })
      if (this.#stage === writing) this.#stage = writing.during
      if (!this.#isNewestOutdated || !this.#takesCheckpoints) this.#endWaitForCheckpoint()
    })
  }

  #captureCandidate(candidate: Candidate): void {
    const { executor, store } = this.options
    const isWanted = () => this.#policy.candidates.includes(candidate)
    this.#applied.whenLevel((isSame) => {
      if (!isSame || !isWanted() || executor.runtime.canCapture === false) return this.#policy.drop(candidate)
      const machine = captureCheckpointState(executor, true)
      const { epochStart, executed, journal } = candidate
      if (!epochStart) return void this.#machines.set(candidate, machine)
      // The start of an epoch waits for a whole period, and a restart may not pass it again.
      this.#writeOrFail(async () => {
        const records = isWanted() && (await this.#durablePoint(candidate.records))
        if (!records) return
        await store.files.writeCandidate({ records, executed, journal, machine, epochStart })
        this.#machines.set(candidate, 'stored')
      })
    })
  }

  /**
   * Makes a candidate the base. The journal has pruned its batches already. The base is written
   * last, so that a crash at any moment leaves a newest checkpoint that can be used.
   */
  #prune(base: Candidate): void {
    const horizon = this.#horizonOf(base)
    if (!horizon) return this.#awaitCheckpoint(base)
    this.options.log.info({ batchId: horizon.change }, 'garbage-collecting the history before the renewed epoch')
    this.#collect(base, horizon)
  }

  /** Returns the point up to which the history must be garbage-collected with a new base. */
  #horizonOf({ epochStart, executed }: Candidate): GcHorizon | undefined {
    const { journal } = this.options.node
    if (!epochStart) return this.options.hasSinks ? undefined : findGcHorizon(journal, executed)
    const { horizon } = epochStart
    return horizon && journal.logs.positionOf(horizon.change) !== undefined ? horizon : undefined
  }

  #collect(base: Candidate, horizon: GcHorizon): void {
    const { summaries } = this.#applied
    const collect = async () => {
      const isCollected = await collectGarbage(horizon, this.#applied, this.options, this.#stopping.signal)
      if (!isCollected) return this.#enter({ type: 'awaiting-collection', base, horizon })
      const unused = this.#oldLists.splice(0)
      if (this.options.executor.previousOutcomes) this.#oldLists.push(summaries)
      else unused.push(summaries)
      for (const list of unused) this.#writeOrFail(() => list.close())
      this.#awaitCheckpoint(base)
    }
    this.#enter({ type: 'collecting', done: collect().catch(this.#fail) })
  }

  #awaitCheckpoint(base: Candidate): void {
    this.#firstRecord = Math.max(this.#firstRecord, base.records)
    if (!this.#isNewestOutdated || !this.#takesCheckpoints) return this.#writeBase(base)
    const cancelDeadline = this.options.clock.setTimer(CHECKPOINT_WAIT_MS, () => this.#endWaitForCheckpoint())
    this.#enter({ type: 'awaiting-checkpoint', base, cancelDeadline })
  }

  #endWaitForCheckpoint(): void {
    const pruning = this.#pruning
    if (pruning?.type !== 'awaiting-checkpoint') return
    pruning.cancelDeadline()
    this.#writeBase(pruning.base)
  }

  #writeBase(base: Candidate): void {
    const { node, store } = this.options
    const { records, executed, journal } = base
    this.#enter({ type: 'writing-base' })
    this.#writeOrFail(async () => {
      const machine = await this.#machineOf(base)
      if (machine) {
        if (this.#isNewestOutdated) await this.#dropNewest()
        const { summaries } = this.#applied
        const content = { journal, machine, summaries, summaryCount: this.#applied.summaryCountAt(executed) }
        const statements = await extractStatements(node.journal.manifest.clusterId, content, store.statements)
        await store.prune(records, { ...content, statements })
        await store.values.trim(machine)
      }
      store.files.dropCandidate(records)
      this.#enter(IDLE)
    })
  }

  /** Returns undefined if the candidate's file is damaged. */
  async #machineOf(base: Candidate): Promise<MachineState | undefined> {
    const { store, log } = this.options
    const held = present(this.#machines.get(base), 'the state of a new base')
    try {
      return held === 'stored' ? (await store.files.readCandidate(base.records)).machine : held
    } catch (error) {
      if (!isFileDamage(error)) throw error
      log.warn(
        { why: error.message },
        'a stored epoch start is unusable, so its records are pruned with the next epoch',
      )
      return undefined
    }
  }

  async #dropNewest(): Promise<void> {
    if (this.#newest !== 'failed') this.#newest = 'none'
    await this.options.store.files.dropNewest()
    this.#work.onCheckpointDropped()
  }

  /** Waits until `count` records are durable. Returns undefined if the node stops without them. */
  async #durablePoint(count: number): Promise<Head | undefined> {
    const { store } = this.options
    await store.whenDurable(count, this.#stopping.signal)
    return store.durable < count ? undefined : store.pointAt(count)
  }

  #writeOrFail(write: () => Promise<void>): void {
    this.#writes(write).catch(this.#fail)
  }

  readonly #fail = (error: unknown): void =>
    this.options.failed(error instanceof MusigError ? error : storeError('a checkpoint cannot be written', error))

  #findBlockers(): Omit<PruningBlocker, 'sinceMs'>[] {
    const { node, waitsFor } = this.options
    const { mode, due } = this.#policy
    if (mode === 'never') return []
    if (node.hasLostRecords || node.isVerifyingLog) return [{ kind: 'self', name: '' }]
    return (due && waitsFor?.(due.executed)) ?? []
  }

  /** Returns a reader of all batch summaries. `areTaken` must wait for its progress. */
  followSummaries(): () => Uint8Array | undefined {
    return this.#applied.follow()
  }

  /** The size of a whole-state machine at the latest checkpoint, or 0 for a keyed one. */
  get wholeStateBytes(): number {
    const { store, executor } = this.options
    return executor.machine.values ? 0 : (store.files.machineBytes ?? this.#work.stateBytes)
  }

  /** Estimates the history of a snapshot now, or after a renewal with this cut-off time. */
  estimateHistoryBytes(cutOff?: number): number {
    const { node } = this.options
    const { logs, epochs, epochStartPosition } = node.journal
    const { summaries } = this.#applied
    if (cutOff !== undefined) return estimateHistoryBytes(summaries, summaries.length, cutOff)
    // A snapshot has earlier epochs in their garbage-collected form, even if this node keeps them.
    const horizon = epochs.renewedAt > 0 ? Math.max(0, summaries.length - (logs.count - epochStartPosition)) : 0
    return estimateHistoryBytes(summaries, horizon, epochs.renewedAt)
  }

  /** Finishes the pending work. Call this at shutdown, after the node's last event. */
  end(): Promise<void> {
    return this.#finish(() => {
      const isDue = this.#isNewestOutdated || this.#work.isDueAtShutdown(this.options.node.journal.logs.unhashed)
      if (isDue && this.#canTakeNewest) this.#takeNewest()
    })
  }

  async #finish(takeLast?: () => void): Promise<void> {
    this.#stopping.abort()
    const running = this.#pruning
    if (running?.type === 'collecting') await running.done
    const left = this.#pruning
    // A stored candidate is promoted again after the restart, so that no collection is skipped.
    if (left?.type === 'awaiting-collection' && !left.base.epochStart) this.#awaitCheckpoint(left.base)
    await this.#drain()
    takeLast?.()
    await this.#drain()
    this.#endWaitForCheckpoint()
    await this.#drain()
    takeLast?.()
    await this.#drain()
    this.#stage = { type: 'ended' }
  }

  /** The end of a checkpoint's write may queue that of a base. */
  async #drain(): Promise<void> {
    await this.#writes(() => {})
    await this.#writes(() => {})
  }

  /** Closes the files. Call this only when no more transaction outcomes will be read. */
  async close(): Promise<void> {
    if (this.#stage.type === 'awaiting-execution') this.#stage = this.#stage.during
    await this.#finish()
    for (const list of [this.#applied.summaries, ...this.#oldLists]) await list.close()
  }
}
