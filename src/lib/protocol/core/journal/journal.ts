/**
 * The journal is the in-memory form of a signer's durable state. `apply` processes new records and
 * records replayed after a restart in the same way, so a restarted signer has exactly its earlier
 * state. `restore` loads a snapshot that replaces pruned records.
 *
 * This file has the changes to the state. `journal-state.ts` has its fields and the queries.
 */

import type { Id } from '../../../base/bytes.js'
import { invariant, present, unreachable } from '../../../base/errors.js'
import { type ArrivalView, freezeView } from '../../model/arrival-view.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { isSameSet } from '../../model/epoch-closing-certificate.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { Batch } from '../../model/transaction.js'
import type { DurableRecord } from '../../model/write-ahead-log-records.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import { KeyLogs } from '../ordering/dependency-key-logs.js'
import { PendingBatches } from '../ordering/pending-batches.js'
import { applyToBatch, type BatchStateRecord, batchIdIn, type KnownBatch } from './batch-state.js'
import { SequenceIndex } from './batches-by-sequence-number.js'
import { discardAbandonedBatches } from './discard-abandoned-batches.js'
import { recordExecution } from './executed-transactions.js'
import { applyHistoryEntry, type ExecutionHistory } from './execution-history.js'
import type { RestorableSummary } from './execution-history-entries.js'
import { JournalState, type JournalTables } from './journal-state.js'
import { firstSafeEpochOf, type LossRecord, lossAfterRecord, lossAfterRollback, lossInSnapshot } from './loss-status.js'
import type { Snapshot } from './snapshot.js'
import { prepareUnsignedVotesForRollback } from './unsigned-votes-in-rollback.js'

export class Journal extends JournalState {
  /**
   * Applies a durable record to the in-memory state. Returns the batches that are executed as a
   * result, in order. If the record is the arrival of a batch, `reference` is the vote of the
   * signer that proposed the batch.
   */
  apply(record: DurableRecord, reference?: ArrivalView): ExecutedBatch[] {
    const number = this.appliedRecords++
    switch (record.type) {
      case 'batch':
        this.#arrive(record.batch, number, reference)
        return []
      case 'vote':
      case 'order':
      case 'accept':
      case 'concede':
      case 'endorse':
      case 'accept-lock':
      case 'promise':
      case 'lock':
      case 'certificate':
      case 'closing':
        return this.#applyBatchRecord(record, number)
      case 'loss':
      case 'risk':
      case 'recovered':
      case 'return':
      case 'rejoin':
        this.#applyLossRecord(record)
        return []
      case 'forget':
        this.#rollBack(record.stands)
        return []
      case 'epoch':
        this.#beginEpoch()
        return []
      case 'confirm':
        this.counts.settled = (this.logs.positionOf(record.batchId) ?? -1) + 1
        return []
      default:
        return unreachable(record)
    }
  }

  #arrive(batch: Batch, number: number, reference?: ArrivalView): void {
    if (this.hasArrived(batch.id)) return
    const frozen = this.#viewOf(batch, this.pendingOn(batch.keys), reference)
    this.#enter({ batch, frozen, promised: 0, orders: new Map(), records: [number] })
  }

  /** Returns the arrival view that reports the executed batches and `pending` as earlier. */
  #viewOf({ keys }: Batch, pending: Iterable<Id>, reference?: ArrivalView): ArrivalView {
    const namesAll = this.namesAllExecuted(keys)
    const earlier = [...pending, ...(namesAll ? this.keyless() : [])]
    return freezeView(this.scopeOf(keys), earlier, this.logs, namesAll ? undefined : reference)
  }

  #enter(known: KnownBatch): void {
    const { batch } = known
    this.batches.inMemory.set(batch.id, known)
    if (batch.epoch === this.manifest.epoch) this.#markPending(batch)
    this.sequences.markArrived(batch)
  }

  #applyBatchRecord(record: BatchStateRecord, number: number): ExecutedBatch[] {
    const batchId = batchIdIn(record)
    // Ignore a record about a pruned batch. Such a record can follow the snapshot if this signer
    // wrote it while helping other signers to finalize the batch.
    if (this.prunedBatchOf(batchId)) return []
    // A signer can adopt a higher certificate for a batch that it executed in an earlier epoch
    // (GUARD-35). That record may lie after the snapshot when garbage collection removes the last
    // trace of the batch, so a restart replays a certificate for a batch that it does not know.
    if (record.type === 'certificate' && record.certificate.epoch < this.manifest.epoch && !this.hasArrived(batchId))
      return []
    const known = this.batches.getExisting(batchId)
    known.records?.push(number)
    const isReplacement = record.type === 'certificate' && known.committed !== undefined
    if (isReplacement && !this.isExecuted(batchId)) return []
    applyToBatch(known, record, (_, certificate) => ({ certificate, value: this.valueIn(known, certificate) }))
    if (record.type === 'vote' || record.type === 'certificate') this.unvotedIds.delete(batchId)
    if (record.type === 'closing') return this.#executeFenceIfDue()
    // A `lock` record holds the guard's provisional certificate. The lock round has `accept-lock`.
    if (record.type === 'lock' && this.scheduler.withdraw(batchId)) this.#markUndecidedAgain(known)
    if (record.type !== 'certificate' || isReplacement) return []
    this.undecidedIds.delete(batchId)
    const executed = this.scheduler.commit(batchId).map((id) => this.#executed(id))
    this.extendExecutedSet(THRESHOLDS.batchesPerDigestUpdate).hash(() => false)
    return this.fences.length > 0 ? [...executed, ...this.#executeFenceIfDue()] : executed
  }

  #markUndecidedAgain(known: KnownBatch): void {
    invariant(!this.isExecuted(known.batch.id), 'only a rollback makes an executed batch undecided')
    this.undecidedIds.add(known.batch.id)
    // Suppose that signer A voted on this batch, lost its records, and got the batch back with its
    // certificate but without that vote. If A voted now, it could contradict itself (RESTART-16).
    if (this.hasRejoined && !known.vote) known.isForgotten = true
  }

  /**
   * Executes the fence once exactly the batches that its closing certificate states are executed.
   */
  #executeFenceIfDue(): ExecutedBatch[] {
    const { closing } = this
    if (!closing || this.closingReconfiguration !== undefined || !this.isDecided(closing.batchId)) return []
    if (this.rules.fenceExecutedLast && !isSameSet(closing, this.executedSet)) return []
    this.scheduler.executeFence(closing.batchId)
    return [this.#executed(closing.batchId)]
  }

  #executed(batchId: Id): ExecutedBatch {
    const { batch, committed } = this.batches.getExisting(batchId)
    invariant(committed, 'only committed batches are executed')
    invariant(
      this.closingReconfiguration === undefined || !this.rules.changesEnd,
      'no batch is executed after the reconfiguration that ends its epoch',
    )
    this.pending.remove(batch)
    if (isReconfiguration(batch.keys)) this.closingReconfiguration ??= batchId
    const position = this.logs.positionOf(batchId)
    invariant(position !== undefined, 'an executed batch has a position in the logs')
    this.sequences.markExecuted(batch, position)
    this.logs.order.setOrigin(position, { initiator: batch.initiator, isFast: committed.certificate.type === 'fast' })
    const time = this.logs.loggedTimeOf(batchId)
    const skipped = recordExecution(this.executedIds, batch, position, this.epochs.renewedAt, time)
    const heights = present(this.logs.heightsOf(batchId), 'the log entry of an executed batch')
    this.batches.onBatchExecuted(batch)
    const executed: ExecutedBatch = { batch, heights, ...committed, skipped }
    if (time.timeMs !== undefined) executed.timeMs = time.timeMs
    if (this.manifest.order === 'fair') executed.timesMs = this.transactionTimes.get(batchId)
    this.transactionTimes.delete(batchId)
    const restarts = isReconfiguration(batch.keys) && this.epochs.restartsLogsAfter(batchId)
    return restarts ? { ...executed, restartHeight: position + 1 } : executed
  }

  #applyLossRecord(record: LossRecord): void {
    const { epoch } = this.manifest
    this.loss = lossAfterRecord(this.loss, record, epoch, this.fences.length > 0)
    if (record.type === 'rejoin')
      for (const batchId of this.undecidedIds) this.batches.getExisting(batchId).isForgotten = true
    if (record.type !== 'return') return
    this.sequences.skipTo({ epoch, initiator: record.initiator }, record.next)
    for (const batchId of this.undecidedIds) if (!this.batches.getExisting(batchId).vote) this.unvotedIds.add(batchId)
  }

  /**
   * Rolls the execution order back to its first `count` batches. Pruned batches are never rolled
   * back, because every other signer has reported holding them. This signer's own signed statements
   * are kept.
   */
  #rollBack(count: number): void {
    if (count < this.epochStartPosition) this.loss = lossAfterRollback(this.loss, this.manifest.epoch)
    this.counts.settled = Math.min(this.settled, count)
    for (const batchId of this.logs.from(Math.max(count, this.pruned))) {
      const known = this.batches.reload(batchId)
      if (known) this.sequences.markRolledBack(known.batch)
    }
    this.sequences.ambiguous.rollBack(Math.max(count, this.pruned))
    const logs = this.logs.emptyCopy().copyFrom(this.logs, Math.max(count, this.pruned))
    invariant(logs.count >= this.pruned, 'a rollback keeps every pruned batch')
    const isValid = (batchId: Id) => logs.positionOf(batchId) !== undefined
    prepareUnsignedVotesForRollback(this, isValid, firstSafeEpochOf(this.loss))
    const before = this.logs
    this.logs = logs
    // A reconfiguration that is not found in the logs was garbage-collected. Keep it, because it is
    // older than every batch that can be rolled back.
    this.epochs.rollBackTo((batchId) => isValid(batchId) || before.positionOf(batchId) === undefined)
    this.#beginLogs(logs)
    if (this.closingReconfiguration && !isValid(this.closingReconfiguration)) this.closingReconfiguration = undefined
    this.scheduler = this.newScheduler()
    this.executedIds = this.executedIds.upTo(logs.count)
    this.#rebuildPending((known) => {
      delete known.committed
      delete known.provisional
      // The fence is undecided again, so the signer may take a snapshot, which has no field for a
      // closing certificate. If the signer kept it, its state would differ after a restart.
      delete known.closing
    })
  }

  /**
   * Starts the new epoch after a reconfiguration was executed. Unexecuted batches of the old epoch
   * stay in memory, but are no longer voted on or executed.
   */
  #beginEpoch(): void {
    this.unvotedIds.clear()
    const reconfiguration = this.batches.getExisting(present(this.closingReconfiguration, 'the reconfiguration')).batch
    const [transaction] = reconfiguration.transactions
    invariant(transaction, 'a batch holds transactions')
    invariant(
      this.logs.positionOf(reconfiguration.id) === this.logs.count - 1 || !this.rules.changesEnd,
      'an epoch begins directly after its reconfiguration in the log',
    )
    this.epochs.begin({ batchId: reconfiguration.id, transaction })
    this.#beginLogs(this.logs)
    this.closingReconfiguration = undefined
    this.scheduler = this.newScheduler()
    this.#rebuildPending(() => {})
  }

  /** Tells the per-key logs at which batch the current epoch starts. */
  #beginLogs(logs: KeyLogs): void {
    const latest = this.epochs.reconfigurations.at(-1)
    if (latest) logs.beginEpoch(latest.batchId, this.epochs.isRenewed)
  }

  /**
   * Rebuilds the undecided and pending sets for the current epoch, calling `undo` for each
   * unexecuted batch.
   */
  #rebuildPending(undo: (known: KnownBatch) => void): void {
    this.undecidedIds.clear()
    this.pending = new PendingBatches(this.rules.changesConflict)
    for (const known of this.batches.inMemory.values()) {
      const { batch } = known
      if (this.closingReconfiguration === batch.id) this.pending.add(batch)
      if (this.isExecuted(batch.id)) continue
      undo(known)
      if (batch.epoch === this.manifest.epoch) this.#markPending(batch)
    }
  }

  #markPending(batch: Batch): void {
    this.undecidedIds.add(batch.id)
    this.pending.add(batch)
  }

  /**
   * Takes a snapshot of the journal, including the unexecuted batches and the used sequence
   * numbers. The history of executed batches is not included. The snapshot shares mutable objects
   * with the journal, so the caller must encode it immediately.
   */
  snapshot(): Snapshot {
    // Also keep batches that an earlier epoch committed but did not execute. They prove where that
    // epoch ended, and other signers may need them.
    const isRetained = ({ batch, committed }: KnownBatch) => batch.epoch === this.manifest.epoch || committed
    const open = [...this.batches.inMemory.values()].filter(
      (known) => !this.isExecuted(known.batch.id) && isRetained(known),
    )
    const reconfigurations = [...this.epochs.reconfigurations]
    const firstSafeEpoch = firstSafeEpochOf(this.loss)
    return {
      records: this.appliedRecords,
      executed: this.logs.count,
      hasRejoined: this.hasRejoined,
      changes: reconfigurations,
      sequences: this.sequences.used,
      open,
      heads: undefined,
      ...(this.manifest.epoch < firstSafeEpoch && { firstSafeEpoch }),
    }
  }

  /**
   * Gives an empty journal the tables that were saved together with a snapshot. Call `restore`
   * next, with that snapshot and no history.
   */
  reopen({ own, logs, executedIds }: JournalTables): void {
    this.logs = new KeyLogs(this.manifest.clusterId, this.options.memory?.logs, this.epochs, logs)
    this.executedIds = executedIds
    this.ownTables = own
    this.counts = own.state(this.counts)
    this.sequences = new SequenceIndex(own.group('sequences'))
    this.batches = this.openBatches()
    this.scheduler = this.newScheduler()
  }

  /**
   * Restores an empty journal from a snapshot that replaces all earlier records. `history` is the
   * execution history up to the snapshot.
   */
  restore(history: Iterable<RestorableSummary>, snapshot: Snapshot): void {
    const { records, executed, changes: reconfigurations, sequences, open, heads } = snapshot
    invariant(
      this.undecidedIds.size === 0 && !this.isRecoveringState,
      'a snapshot is restored before the records that follow it',
    )
    // The epochs come first, because they tell the key logs where to restart.
    for (const reconfiguration of reconfigurations) this.epochs.begin(reconfiguration)
    for (const entry of history) {
      applyHistoryEntry(entry, { logs: this.logs, executedIds: this.executedIds })
      if (entry.isFromStateSync || (entry.type === 'batch' && entry.isFast === null))
        this.counts.stateSynced = this.logs.count
      this.counts.pruned = this.counts.restored = this.logs.count
    }
    invariant(this.logs.count === executed, 'the length of the restored history matches the snapshot')
    this.epochs.dropCollected((batchId) => !this.isExecuted(batchId))
    this.appliedRecords = records
    this.loss = lossInSnapshot(snapshot)
    this.#beginLogs(this.logs)
    if (heads) this.logs.restoreLatestHeads(heads)
    this.sequences.restore(sequences)
    this.#restoreUnexecuted(open)
  }

  #restoreUnexecuted(open: readonly KnownBatch[]): void {
    for (const known of open) this.#enter(known)
    this.sequences.restoreExecuted(open.map(({ batch }) => batch))
    this.batches.prepareRecordDeletion()
    for (const known of open)
      for (const held of [known.provisional, known.committed])
        if (held) held.value = this.valueIn(known, held.certificate)
    // Schedule the batches for execution only after the decided values of all batches are restored.
    // The scheduler needs the values of other batches to work out what a batch must wait for.
    for (const known of open) {
      if (!known.committed || known.batch.epoch !== this.manifest.epoch) continue
      this.undecidedIds.delete(known.batch.id)
      invariant(
        this.scheduler.commit(known.batch.id).length === 0,
        'every executable batch was executed before the snapshot was taken',
      )
    }
  }

  /** Replaces the history with the part retained after garbage collection. */
  garbageCollect({ logs, executedIds }: ExecutionHistory): void {
    invariant(
      logs.count === this.logs.count,
      'the retained history counts as many executed batches as the history it replaces',
    )
    this.logs = logs
    this.#beginLogs(logs)
    this.executedIds = executedIds
    this.scheduler.replaceLogs(logs)
    this.sequences.dropEpochsBefore(discardAbandonedBatches(this))
    this.epochs.dropCollected((batchId) => !this.isExecuted(batchId))
  }

  /**
   * Prunes the first `executed` batches of the log. Only their log positions and transaction ids
   * are kept. Returns the number of newly pruned batches.
   */
  prune(executed: number): number {
    const count = Math.min(executed, this.logs.count) - this.pruned
    if (count <= 0) return 0
    this.counts.pruned = this.pruned + count
    this.batches.prune(this.pruned, this.logs)
    return count
  }

  /**
   * Called before the stored records numbered below `first` are deleted because a snapshot replaces
   * them. `open` lists the batches that were unexecuted when that snapshot was taken and that are
   * not pruned.
   */
  prepareRecordDeletion(first: number, open: Iterable<Id>): void {
    this.sequences.dropPruned((batchId) => this.prunedBatchOf(batchId) !== undefined)
    this.batches.prepareRecordDeletion(first, open)
  }

  /** Returns a new journal that contains only the pruned batches. */
  copyPrunedHistory(): Journal {
    const journal = new Journal(this.epochs.first, this.options)
    journal.appliedRecords = this.appliedRecords
    Object.assign(journal.counts, this.counts)
    journal.logs = this.logs.emptyCopy(journal.epochs)
    journal.scheduler = journal.newScheduler()
    for (const reconfiguration of this.epochs.reconfigurations)
      if ((this.logs.positionOf(reconfiguration.batchId) ?? 0) < this.pruned) journal.epochs.begin(reconfiguration)
    journal.logs.copyFrom(this.logs, this.pruned)
    journal.#beginLogs(journal.logs)
    journal.executedIds = this.executedIds.upTo(this.pruned)
    // Suppose that batches 0 to 9 of a root signer are pruned. They never arrive again, so without
    // the used numbers, the copy would count them as missing permanently once batch 10 arrives.
    if (journal.pruned > journal.epochStartPosition) journal.sequences.restore(this.sequences.used)
    return journal
  }
}
