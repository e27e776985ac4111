/**
 * Runs a downloaded snapshot on a learner and an executor of its own, until the signers have
 * confirmed its state (protocol/peers.md, SNAP-16).
 */
import { shorten } from '../../../base/bytes.js'
import { rejectValue } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { finishSteps } from '../../../base/interruptible-computation.js'
import type { Effect, Event, ExecutedBatch } from '../../../protocol/core/events-and-effects.js'
import {
  decodeSummaries,
  encodeEntry,
  type RestorableSummary,
  retainedHistoryEntries,
  toRestorableSummaries,
} from '../../../protocol/core/journal/execution-history-entries.js'
import { encodeSnapshot, snapshotAfterStateSync } from '../../../protocol/core/journal/snapshot.js'
import type { KeptState } from '../../../protocol/core/state-loss/return-by-state-sync.js'
import type { ReconfigurationChain } from '../../../protocol/following/chain-verification.js'
import type { Learner } from '../../../protocol/following/learner.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import type { BatchSummary } from '../../../protocol/model/transaction.js'
import type { DurableRecord } from '../../../protocol/model/write-ahead-log-records.js'
import type { Download } from '../../../protocol/state-sync/download.js'
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import { endsEpoch, type SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import type { Trial, TrialDigests } from '../../../protocol/state-sync/snapshot-verification.js'
import type { Executor } from '../../execution/executor.js'
import type { MachineState } from '../../storage/checkpoint-files.js'
import type { StateSyncBase } from '../../storage/leveldb-record-store.js'
import { summarizeBatch } from '../checkpoints/checkpoint.js'
import { HistoryEncoder } from './history-encoder.js'
import { SkippedDuplicates } from './skipped-duplicates.js'

/** The state machine has failed, which it can also do on a true snapshot. */
export class UnreadableState extends MusigError {
  constructor(reason: string) {
    super('BAD_ENCODING', `snapshot: the state machine cannot read it: ${reason}`)
  }
}

export interface SnapshotTrialOptions {
  /** Both are new. The value store of a keyed state machine has the snapshot's entries already. */
  learner: Learner
  executor: Executor
  /** Keeps a record, so that the learner's journal can read it again. */
  persist: (record: DurableRecord) => void
  newFile: () => TemporaryFile
  failed: (error: MusigError) => void
}

/** The state that a trial has reached. */
export interface TrialResult {
  epoch: number
  /** The number of batches that it contains. */
  executed: number
  /** The root signers of the batches of that epoch. */
  rootSigners: ReadonlySet<number>
  /** Reads the batches of that epoch, in order. */
  batches: () => Iterable<BatchSummary>
  /**
   * Builds the content of a store. `records` is the number of existing records that the snapshot
   * replaces. `own` is what a signer carries over from them.
   */
  makeBase: (records: number, own?: KeptState) => StateSyncBase
  /** Deletes the temporary files that `makeBase` refers to. */
  release: () => void
}

export class SnapshotTrial implements Trial {
  learner: Learner
  #history: SnapshotHistory
  /** The epoch in whose form `#history` is. */
  #epoch: number
  /** Set once the history has been converted. */
  #duplicates: SkippedDuplicates | undefined
  /** Whether the snapshot has a batch whose id the digests of a later epoch may not cover. */
  #hasUncoveredBatch = false

  /** Throws `BAD_ENCODING` unless the snapshot has the digests that its source signed. */
  constructor(
    download: Download,
    chain: ReconfigurationChain,
    private readonly options: SnapshotTrialOptions,
  ) {
    const { learner, executor, failed } = options
    const { offer, history } = download
    this.learner = learner
    this.#history = history
    this.#epoch = chain.manifest.epoch
    this.#restore(download, chain)
    if (learner.journal.logs.orderDigest !== offer.orderDigest)
      rejectValue('snapshot', 'its order does not match its digest')
    if (executor.reportedDigest === undefined) throw new UnreadableState('it gives no digest')
    if (executor.reportedDigest !== offer.machineDigest) rejectValue('snapshot', 'its state does not match its digest')
    executor.queue.attach({ journal: () => this.learner.journal, failed })
    executor.queue.onCommit((executed, outcomes, _, started) => {
      for (const entry of retainedHistoryEntries(summarizeBatch(executed, outcomes)))
        this.#history.append(encodeEntry(entry), endsEpoch(entry))
      this.#duplicates?.onCommit(started)
    })
  }

  #restore(download: Download, chain: ReconfigurationChain): void {
    const { learner, executor } = this.options
    const { offer, history } = download
    const changes = chain.matchWithHistory(decodeSummaries(history))
    const state = executor.machine.values ? undefined : download.readState()
    try {
      if (state) executor.machine.restore(state)
    } catch (error) {
      throw new UnreadableState(shorten((error as Error).message, 100))
    }
    const restoring = executor.beginRestore()
    const onKeylessBatch = (): void => {
      const { logs } = learner.journal
      this.#hasUncoveredBatch ||= !logs.segmentAt(logs.count).isRestarted
    }
    function* entries(): Iterable<RestorableSummary> {
      for (const entry of toRestorableSummaries(decodeSummaries(history))) {
        if (entry.type === 'batch' && learner.journal.isExecuted(entry.id))
          rejectValue('snapshot', `batch ${entry.id} twice`)
        if (entry.type === 'batch' && entry.keys.length === 0) onKeylessBatch()
        yield entry
        restoring.entry(entry)
      }
    }
    const journal = snapshotAfterStateSync({ records: 0, executed: offer.executed, changes })
    learner.restoreSnapshot(entries(), encodeSnapshot(chain.manifest.clusterId, journal))
    restoring.end(learner.journal.logs, undefined)
  }

  step(event: Event): Effect[] {
    const effects = this.learner.step(event)
    for (const effect of effects) {
      if (effect.type === 'next-epoch') {
        this.learner.journal.apply({ type: 'epoch' })
        this.learner = this.learner.successor()
      }
      if (effect.type !== 'persist') continue
      if (effect.record.type === 'forget') rejectValue('snapshot', 'the batches after it were rolled back')
      this.options.persist(effect.record)
    }
    return effects.filter(({ type }) => type !== 'persist')
  }

  execute(executed: ExecutedBatch): void {
    this.options.executor.queue.add(executed)
  }

  digests(): TrialDigests | undefined {
    const { executor } = this.options
    if (executor.queue.isHalted) rejectValue('snapshot', 'the state machine halts on the batches after it')
    if (executor.queue.lag > 0) return undefined
    this.#checkCutOff()
    if (this.#duplicates?.check() === false) rejectValue('snapshot', 'it lists a transaction that was not executed')
    if (this.#epoch !== this.learner.journal.manifest.epoch) this.#convertHistory()
    return {
      executed: executor.executedBatches,
      orderDigest: this.learner.journal.logs.orderDigestAt((key) => executor.heightOf(key)),
      // An empty digest matches that of no signer.
      machineDigest: executor.reportedDigest ?? '',
      pastDigest: this.#history.digest.digest(),
      epochsDigest: finishSteps(this.#history.captureEpochsDigest(this.learner.journal.epochs.chain)),
    }
  }

  /** No digest covers a renewal that has left the chain, so its time must not count (SNAP-36). */
  #checkCutOff(): void {
    const { chain, renewedAt } = this.learner.journal.epochs
    const steps = chain.map(({ transaction }) => decodeReconfiguration(transaction).step)
    if (steps.every((step) => step.type !== 'renew' || step.time < renewedAt) && renewedAt > 0)
      rejectValue('snapshot', 'it has a renewal that was not executed')
  }

  /** Drops what the signers of a later epoch have dropped, because they cannot confirm it. */
  #convertHistory(): void {
    if (this.#hasUncoveredBatch) rejectValue('snapshot', 'a later epoch cannot confirm its batches without keys')
    const entries = this.#history[Symbol.iterator]()
    const encoder = new HistoryEncoder(this.learner.journal, () => entries.next().value, this.options.newFile)
    encoder.advance(() => false)
    this.#history.close()
    this.#history = encoder.history
    this.#epoch = encoder.epoch
    this.#duplicates = new SkippedDuplicates(this.#history, this.learner.journal.epochs.renewedAt)
  }

  /** Describes the state of the latest `digests`. `machine` is its captured state machine. */
  result(machine: MachineState): TrialResult {
    const { manifest, epochs } = this.learner.journal
    const [history, changes, executed] = [this.#history, epochs.chain, this.options.executor.executedBatches]
    function* batches(hasKeys = true): Iterable<BatchSummary> {
      let isInEpoch = changes.length === 0
      for (const entry of decodeSummaries(history, hasKeys)) {
        if (entry.type !== 'batch') continue
        if (isInEpoch) yield entry
        else isInEpoch = entry.id === changes.at(-1)?.batchId
      }
    }
    const rootSigners = new Set<number>()
    for (const { initiator } of batches(false)) rootSigners.add(initiator)
    const makeBase: TrialResult['makeBase'] = (records, own) => {
      const journal = { ...snapshotAfterStateSync({ records, executed, changes }), ...own }
      return { history, journal: encodeSnapshot(manifest.clusterId, journal), machine }
    }
    return { epoch: manifest.epoch, executed, rootSigners, batches, makeBase, release: () => history.close() }
  }

  close(): void {
    this.options.executor.queue.stop()
    this.#history.close()
  }
}
