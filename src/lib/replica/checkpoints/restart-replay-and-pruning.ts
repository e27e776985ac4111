/**
 * Restarts a signer from its latest checkpoint and replays the records after it. While the signer
 * runs, this file appends a summary of each applied batch and writes the checkpoints that replace
 * pruned records.
 *
 * The time of a restart depends on how many records follow the latest checkpoint.
 * `memory/pruning-after-retention-period.ts` or `memory/record-pruning.ts` decides when a pruning
 * node writes a checkpoint, and `fast-restart-checkpoints.ts` when an archive node does.
 */
import type { Logger } from 'pino'
import { equalBytes } from '../../base/bytes.js'
import type { MusigError } from '../../base/errors.js'
import type { ExecutedBatch } from '../../core/events-and-effects.js'
import { encodeEntry } from '../../core/journal/execution-history-entries.js'
import { decodeRecord, isRollbackRecord, recordCodec } from '../../core/model/write-ahead-log-records.js'
import type { Signer } from '../../core/signer.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'
import { findGcHorizon } from '../../core/journal/garbage-collection.js'
import { RetentionPruning } from '../../memory/pruning-after-retention-period.js'
import { type Pruned, Pruning } from '../../memory/record-pruning.js'
import type { Checkpoint, SummaryList } from '../../storage/checkpoint-files.js'
import type { ListFile } from '../../storage/length-prefixed-list.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { StoredRecords } from '../../storage/record-chain.js'
import { storeError } from '../../storage/store-errors.js'
import { captureCheckpointState, type IndexEntry, restoreCheckpoint, summarizeBatch } from './checkpoint.js'
import { FastRestartCheckpoints } from './fast-restart-checkpoints.js'
import { GarbageCollector, type GarbageCollectorOptions } from './garbage-collector.js'
import { estimateHistoryBytes } from './history-size.js'
import { type PruningBlocker, PruningBlockers } from './pruning-blockers.js'
import { SpooledParts } from './snapshot-file.js'

/**
 * The data from which a signer starts: its checkpoint, if any, the records after the checkpoint,
 * the batch summaries and the record index.
 */
export interface StartupState {
  checkpoint: Checkpoint | undefined
  records: StoredRecords
  summaries: SummaryList
  /** The record index; undefined unless the signer writes fast-restart checkpoints. */
  index: ListFile | undefined
}

/**
 * Reads the data from which a signer starts, and moves its value store to the same point.
 * `usesFastRestart` means that the signer never prunes and that its state machine can take a
 * snapshot at any time. Throws `STORE_FAILED` or system errors.
 */
export async function readStartupState(
  store: SignerStore,
  usesFastRestart: boolean,
  version: string,
  log: Logger,
): Promise<StartupState> {
  const { files } = store
  const base = store.takeBase()
  const discard = async (why: string) => {
    log.warn({ why }, 'the checkpoint is unusable, so all records are replayed')
    await files.quarantine()
    return undefined
  }
  // If the store has been pruned, start from the checkpoint that replaced the pruned records
  // (`base`), and never from a later fast-restart checkpoint. Rolling back batches that the later
  // checkpoint covers would require records that have been deleted.
  const found =
    usesFastRestart && !base ? await files.read('checkpoint').catch(({ message }) => discard(message)) : undefined
  if (found?.kept) {
    const { summaries, kept } = found
    const matchesRecords = equalBytes(
      (await store.pointAt(found.records.count))?.chain ?? new Uint8Array(),
      found.records.chain,
    )
    const records = matchesRecords && kept.version === version ? await store.read(found.records) : undefined
    const isRolledBack = records !== undefined && rollbackRecords(records).length > 0
    if (records && !isRolledBack && (await store.values.restore(found.machine)))
      return { checkpoint: found, records, summaries, index: kept.index }
    for (const { file } of [summaries, kept.index]) await file.close()
    if (isRolledBack) await discard('some of its batches were later rolled back')
    else if (records) await discard('the value store is missing or does not match it')
    else await discard(matchesRecords ? 'another version wrote it' : 'it does not match the stored records')
  }
  const records = await store.read()
  await store.restoreValues(base)
  const summaries = base?.summaries ?? files.newSummaryList()
  files.dropAllExcept(summaries)
  return { checkpoint: base, records, summaries, index: usesFastRestart && !base ? files.newIndex() : undefined }
}

export interface CheckpointManagerOptions extends Pick<GarbageCollectorOptions, 'executor' | 'store'> {
  /** The running signer or peer. */
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isVerifyingLog' | 'isHeldByAll' | 'restoreSnapshot'>
  /** Without retention, the number of executed batches between two prunings; 0 disables them. */
  every: number
  /** Whether the node keeps everything even under retention. */
  archive?: boolean
  /**
   * Whether the node has sinks. Without retention it then never garbage-collects, because a sink
   * may have to be compared with the whole history.
   */
  hasSinks?: boolean
  /**
   * Whether all consumers of this node's log have finished with the first `executed` batches. The
   * consumers are the sinks (exporters of executed batches) and the peers (non-voting nodes).
   */
  areTaken: (executed: number) => boolean
  /** Names the sinks and signers for which the pruning of the first `executed` batches waits. */
  waitsFor?: (executed: number) => Omit<PruningBlocker, 'sinceMs'>[]
  /** Called for each batch that is restored. */
  restored: () => void
  /** Called when the store has failed. */
  failed: (error: MusigError) => void
  /** Settings for the fast-restart checkpoints of an archive node. */
  keeping?: { version: string; work?: number; failed: (error: unknown) => void }
  /**
   * Provides the table of transaction ids to use after a garbage collection. If this option is
   * absent, the node garbage-collects only its disk.
   */
  idsBehind?: GarbageCollectorOptions['idsBehind'] | undefined
}

/**
 * The state machine's snapshot for a checkpoint. It is captured once the state machine has applied
 * all batches that the checkpoint covers.
 */
type MachineCapture = Pick<Checkpoint, 'machine' | 'summaryCount'> & { spooled?: SpooledParts }

export class CheckpointManager {
  readonly #pruning: Pruning<MachineCapture>
  readonly #retention: RetentionPruning<MachineCapture>
  readonly #blockers = new PruningBlockers(() => this.#findBlockers())
  readonly #fastRestart: FastRestartCheckpoints | undefined
  readonly #garbageCollector: GarbageCollector
  readonly #index: ListFile | undefined
  #summaries: SummaryList
  /**
   * The number of entries by which garbage collection has shortened the list of batch summaries. A
   * summary's index in the list plus this offset gives a number that garbage collection does not
   * change.
   */
  #replaced = 0
  #writing: Promise<void> | undefined
  #isCollecting = false
  /** The size of the state machine in the checkpoint from which this node started, in bytes. */
  #restoredMachineBytes = 0
  /** The number of records that the signer has produced, including pruned and in-flight records. */
  #records: number

  /** Restores the checkpoint, if any; call `replay` next. Throws `STORE_FAILED`. */
  constructor(
    private readonly options: CheckpointManagerOptions,
    { checkpoint, summaries, index }: StartupState,
  ) {
    const { signer, executor, store, every, idsBehind, restored } = options
    this.#summaries = summaries
    this.#index = index
    for (const { length } of checkpoint?.machine.parts ?? []) this.#restoredMachineBytes += length
    this.#records = checkpoint?.records.count ?? 0
    this.#fastRestart =
      index &&
      options.keeping &&
      new FastRestartCheckpoints({ signer, executor, store, summaries, index, ...options.keeping })
    this.#garbageCollector = new GarbageCollector({ signer, executor, store, idsBehind })
    const restore = (indexEntries?: Iterator<IndexEntry>) =>
      checkpoint && restoreCheckpoint(checkpoint, { node: signer, executor, restored }, indexEntries)
    if (checkpoint?.kept) this.#fastRestart?.restore(checkpoint.kept.heads, restore)
    else restore()
    const { clusterId } = signer.journal.manifest
    this.#pruning = new Pruning(signer, clusterId, every, () => this.#captureMachine(), options.areTaken)
    this.#retention = new RetentionPruning({
      node: signer,
      captureMachine: () => {
        const captured = this.#captureMachine()
        return captured && this.#spool(captured)
      },
      releaseMachine: ({ spooled }) => void spooled?.close(),
      areConsumed: options.areTaken,
      clock: () => Date.now() / 1000,
    })
    executor.queue.attach({ journal: () => signer.journal, failed: options.failed })
    executor.queue.onCommit((executed, outcomes) => this.#onBatchCommitted(executed, outcomes))
  }

  /** Whether the node prunes after the retention period. A cluster may adopt one while it runs. */
  get followsRetention(): boolean {
    return !this.options.archive && this.options.signer.journal.manifest.retentionSeconds !== undefined
  }

  #spool({ machine, summaryCount }: MachineCapture): MachineCapture {
    if (machine.kind === 'value-store') return { machine, summaryCount }
    const { store, failed } = this.options
    const spooled = new SpooledParts(machine.parts, store.newSpill(), (error) =>
      failed(storeError('a snapshot of the state machine cannot be written', error)),
    )
    return { machine: { ...machine, parts: spooled }, summaryCount, spooled }
  }

  #captureMachine(): MachineCapture | undefined {
    if (this.options.executor.runtime.canCapture === false) return undefined
    return {
      machine: captureCheckpointState(this.options.executor, true),
      summaryCount: this.#replaced + this.#summaries.length,
    }
  }

  /**
   * Replays the records that were stored before a restart. Records are decoded one at a time,
   * because decoding all at once would multiply the peak memory use. `stepped` receives the
   * records: it is the signer itself or, in a test cluster, a wrapper that makes the signer
   * Byzantine. `retracts` is false for a peer, whose rollbacks undo no batch that it has applied.
   * The batches go to the execution queue, which may commit them after this call.
   */
  replay(records: StoredRecords, stepped: Pick<Signer, 'restore'>, retracts = true): void {
    const { signer, executor, restored } = this.options
    const codec = recordCodec(signer.journal.manifest.clusterId)
    const { pruned } = signer.journal
    /** For each rollback in the records, the number of executed batches that remained valid. */
    const rollbackCounts = rollbackRecords(records).map((encoded) => {
      const record = decodeRecord(codec, encoded)
      return Math.max(pruned, record.type === 'forget' ? record.stands : 0)
    })
    let position = signer.journal.logs.count
    let validCount = Math.min(...rollbackCounts)
    for (const encoded of records) {
      const record = decodeRecord(codec, encoded)
      this.#records++
      for (const executed of stepped.restore([record])) {
        // Batches that a later record rolls back must not reach the state machine.
        if (position++ < validCount || !retracts) executor.queue.add(executed, true)
        restored()
      }
      // A snapshot is useless if a later record rolls the log back.
      if (record.type === 'epoch' && rollbackCounts.length === 0) this.onEpochStarted(true)
      if (rollbackCounts.length === 0 || !isRollbackRecord(encoded)) continue
      position = rollbackCounts.shift() ?? 0
      validCount = Math.min(...rollbackCounts)
    }
    this.#fastRestart?.onReplayFinished()
  }

  /** Called after the journal has entered an epoch, before it applies any further record. */
  onEpochStarted(isReplay = false): void {
    if (this.followsRetention) this.#retention.onEpochStarted(this.#records, isReplay)
  }

  #onBatchCommitted(executed: ExecutedBatch, outcomes: readonly Outcome[]): void {
    this.#summaries.put(encodeEntry(summarizeBatch(executed, outcomes)))
    if (!this.followsRetention) this.#fastRestart?.onBatchApplied(executed.batch)
    this.#pruning.applied()
    this.#retention.applied()
  }

  /**
   * Called each time the signer has processed an event, with the number of new records that the
   * event produced. Starts a checkpoint if one is due.
   */
  onStep(now: number, records: number): void {
    this.#records += records
    if (!this.followsRetention) this.#fastRestart?.poll(now, this.#records)
    this.#blockers.poll(now)
    const pruned = !this.#writing && this.#pollPruning(now)
    if (!pruned) return
    this.#writing = this.#prune(pruned)
      .finally(() => pruned.machine.spooled?.close())
      .then(() => {
        this.#writing = undefined
      }, this.options.failed)
  }

  #pollPruning(now: number): Pruned<MachineCapture> | undefined {
    const { signer, store, hasSinks } = this.options
    if (this.followsRetention) return this.#retention.poll(now, store.written)
    const pruned = this.#pruning.poll(now, this.#records, store.written)
    return pruned && !hasSinks ? { ...pruned, horizon: findGcHorizon(signer.journal, signer.journal.pruned) } : pruned
  }

  /** What keeps this node from pruning records that are due. */
  get blockers(): readonly PruningBlocker[] {
    return this.#blockers.current
  }

  #findBlockers(): Omit<PruningBlocker, 'sinceMs'>[] {
    const { signer, every, waitsFor } = this.options
    if (!every && !this.followsRetention) return []
    if (signer.hasLostRecords || signer.isVerifyingLog) return [{ kind: 'self', name: '' }]
    const { due } = this.followsRetention ? this.#retention : this.#pruning
    return due === undefined ? [] : (waitsFor?.(due) ?? [])
  }

  /**
   * Writes a checkpoint that replaces the pruned records, and deletes the history before the
   * garbage-collection horizon, if there is one.
   */
  async #prune({
    records,
    journal,
    machine: { machine, summaryCount },
    horizon,
  }: Pruned<MachineCapture>): Promise<void> {
    const { store } = this.options
    const prune = (summaries: SummaryList, count: number) =>
      store.prune(records, { summaries, summaryCount: count, journal, machine })
    if (!horizon) return prune(this.#summaries, summaryCount - this.#replaced)
    this.#isCollecting = true
    await this.#garbageCollector.collect(
      horizon,
      this.#summaries,
      summaryCount - this.#replaced,
      prune,
      (summaries) => {
        this.#replaced += this.#summaries.length - summaries.length
        this.#summaries = summaries
      },
    )
    this.#isCollecting = false
  }

  /**
   * Returns a reader for the summaries of executed batches, or undefined while a garbage collection
   * is running. Each call of the reader returns the next summary, or undefined if no further
   * summary has been written yet.
   */
  followSummaries(): (() => Uint8Array | undefined) | undefined {
    if (this.#isCollecting) return undefined
    let next = this.#replaced
    return () =>
      next - this.#replaced < this.#summaries.length ? this.#summaries.get(next++ - this.#replaced) : undefined
  }

  /**
   * Estimates the size of a state sync snapshot, in bytes: the history as it is now, and the state
   * machine as it was at the latest checkpoint, or as it is now if it is keyed.
   */
  estimateSnapshotBytes(): number {
    const { signer, store, executor } = this.options
    const { logs, epochs, epochStartPosition } = signer.journal
    // A snapshot has earlier epochs in their garbage-collected form, even if this node keeps them.
    const horizon = epochs.renewedAt > 0 ? Math.max(0, this.#summaries.length - (logs.count - epochStartPosition)) : 0
    const machineBytes =
      executor.machine.values?.snapshotBytes ?? store.files.machineBytes ?? this.#restoredMachineBytes
    return estimateHistoryBytes(this.#summaries, horizon, epochs.renewedAt) + machineBytes
  }

  /**
   * Finishes the pending checkpoint work. Call this at shutdown, after the signer has processed its
   * last event.
   */
  async end(): Promise<void> {
    this.#garbageCollector.stop()
    if (!this.followsRetention) await this.#fastRestart?.end(this.#records)
    await this.#writing
  }

  /** Closes the files. Call this only when no more transaction outcomes will be read. */
  async close(): Promise<void> {
    this.#retention.close()
    await this.#garbageCollector.close()
    for (const list of [this.#summaries, this.#index]) await list?.file.close()
  }
}

function rollbackRecords(records: StoredRecords): Uint8Array[] {
  const found: Uint8Array[] = []
  for (const record of records) if (isRollbackRecord(record)) found.push(record)
  return found
}
