/**
 * What a journal holds, and the questions that it answers. The records and snapshots that change
 * this state are applied in `journal.ts`.
 */

import type { Id } from '../../../base/bytes.js'
import { invariant } from '../../../base/errors.js'
import type { SetDigest } from '../../../base/set-digest.js'
import type { Heights } from '../../model/arrival-view.js'
import { type Certificate, establishedValue } from '../../model/certificate.js'
import type { History } from '../../model/dependency-key-log-interface.js'
import { isVersion1Reconfiguration } from '../../model/dependency-keys.js'
import type { ClosingCertificate, ExecutedSet } from '../../model/epoch-closing-certificate.js'
import type { ExecutedWatermark, Gap } from '../../model/executed-batches-watermark.js'
import type { Manifest } from '../../model/manifest.js'
import type { BatchSummary } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import { KeyLogs } from '../ordering/dependency-key-logs.js'
import type { BatchOrigin } from '../ordering/execution-order.js'
import type { ExecutionScheduler, WaitingFor } from '../ordering/execution-scheduler.js'
import { PendingBatches } from '../ordering/pending-batches.js'
import type { Tables } from '../ordering/tables.js'
import { ALL_RULES, type Rules } from '../rules-that-tests-can-disable.js'
import type { KnownBatch } from './batch-state.js'
import type { KnownBatches } from './batch-table.js'
import { SequenceIndex } from './batches-by-sequence-number.js'
import { createScheduler } from './create-scheduler.js'
import { Epochs } from './epochs.js'
import type { ExecutedIds } from './executed-transactions.js'
import { firstSafeEpochOf, firstSigningEpochOf, isLossAcknowledged, type LossStatus, NO_LOSS } from './loss-status.js'
import { type JournalMemory, PLAIN_MEMORY } from './storage-interfaces.js'

/** The tables that hold a journal's history. */
export interface JournalTables {
  own: Tables
  logs: Tables
  executedIds: ExecutedIds
}

export interface JournalOptions {
  rules?: Rules
  memory?: JournalMemory | undefined
}

export abstract class JournalState {
  /** The per-key logs of executed batches. */
  logs: KeyLogs
  /** The epochs that this node has passed through. */
  readonly epochs: Epochs
  protected readonly rules: Rules
  /** The batches that have arrived and are not pruned. */
  batches: KnownBatches
  /** The number of records applied so far, including pruned ones. */
  protected appliedRecords = 0
  protected pending: PendingBatches
  protected readonly undecidedIds = new Set<Id>()
  /** The batch id of the executed reconfiguration that ends the current epoch, if there is one. */
  closingReconfiguration: Id | undefined
  protected ownTables: Tables
  protected sequences: SequenceIndex
  protected executedIds: ExecutedIds
  protected counts: { pruned: number; stateSynced: number; settled?: number; restored?: number }
  protected scheduler: ExecutionScheduler
  /** With fair order, the times of the batches that the current record has appended to the logs. */
  protected readonly transactionTimes = new Map<Id, number[] | undefined>()
  protected loss: LossStatus = NO_LOSS
  protected readonly unvotedIds = new Set<Id>()

  constructor(
    manifest: Manifest,
    protected readonly options: JournalOptions = {},
  ) {
    const { rules = ALL_RULES, memory = PLAIN_MEMORY } = options
    this.epochs = new Epochs(manifest)
    this.rules = rules
    this.logs = new KeyLogs(manifest.clusterId, memory.logs, this.epochs)
    this.pending = new PendingBatches(rules.changesConflict)
    this.executedIds = memory.executedIds()
    this.ownTables = memory.tables()
    this.counts = this.ownTables.state({ pruned: 0, stateSynced: 0 })
    this.sequences = new SequenceIndex(this.ownTables.group('sequences'))
    this.batches = this.openBatches()
    this.scheduler = this.newScheduler()
  }

  get tables(): JournalTables {
    return { own: this.ownTables, logs: this.logs.tables, executedIds: this.executedIds }
  }

  protected openBatches(): KnownBatches {
    return (this.options.memory ?? PLAIN_MEMORY).batches({
      clusterId: this.manifest.clusterId,
      tables: this.ownTables.group('batches'),
      logs: () => this.logs,
      valueIn: (known, certificate) => this.valueIn(known, certificate),
    })
  }

  protected newScheduler(): ExecutionScheduler {
    return createScheduler(this, this.rules, this.transactionTimes)
  }

  /** The manifest of the current epoch. */
  get manifest(): Manifest {
    return this.epochs.manifest
  }

  /**
   * Returns the per-key logs of executed batches that are needed to derive the committed value from
   * a certificate of the given epoch.
   */
  historyOf({ epoch }: { epoch: number }): History {
    return epoch === this.manifest.epoch ? this.logs : this.logs.ofEpochEndedBy(this.epochs.endOf(epoch))
  }

  protected valueIn(known: KnownBatch, certificate: Certificate): Value {
    const value = establishedValue(
      this.epochs.manifestOf(certificate.epoch) ?? this.manifest,
      certificate,
      known.batch.keys,
      this.historyOf(certificate),
    )
    invariant(typeof value === 'object' && 'predecessors' in value, 'a recorded certificate commits a value')
    return value
  }

  /** Whether the operator has ever acknowledged that this signer lost records. */
  get hasRejoined(): boolean {
    return isLossAcknowledged(this.loss)
  }

  /** Whether the operator has acknowledged a loss of records, and the recovery is not complete. */
  get isRecoveringState(): boolean {
    return this.loss.type === 'recovering'
  }

  /** Whether the operator lets the current recovery end within the epoch (LOSS-35). */
  get acceptsForkRisk(): boolean {
    return this.loss.type === 'recovering' && this.loss.acceptsForkRisk
  }

  /** Whether this signer has recovered from state loss, and signs only in a later epoch. */
  get isSuspended(): boolean {
    return this.isSuspendedIn(this.manifest.epoch)
  }

  /**
   * Whether a loss of records forbids this signer to sign in an epoch. That can be a future epoch:
   * a signer that rolls back from epoch 5 into epoch 3 stays silent in epoch 4 too (LOSS-32).
   */
  isSuspendedIn(epoch: number): boolean {
    return epoch < firstSigningEpochOf(this.loss)
  }

  /** Whether this signer has recovered from state loss, and counts as a fault in this epoch. */
  get needsNextEpoch(): boolean {
    return this.isSuspended || this.manifest.epoch < firstSafeEpochOf(this.loss)
  }

  /**
   * The batches that were undecided when this signer recovered from state loss, and on which it has
   * no recorded vote.
   */
  get unvoted(): ReadonlySet<Id> {
    return this.unvotedIds
  }

  /**
   * Returns the state of a batch, or undefined if it has not arrived or is pruned. Callers must not
   * modify the result: for an old batch it is a copy read from the stored records.
   */
  get(batchId: Id): KnownBatch | undefined {
    return this.batches.get(batchId)
  }

  /** Returns the ids of the batches held in memory, in arrival order. */
  arrivals(): IterableIterator<Id> {
    return this.batches.inMemory.keys()
  }

  /**
   * Returns the summary that remains of a pruned batch, or undefined if the batch is not pruned.
   * The batch's keys and log positions are kept in the key logs.
   */
  prunedBatchOf(batchId: Id): BatchOrigin | undefined {
    const position = this.logs.positionOf(batchId) ?? this.pruned
    return position < this.pruned ? this.logs.order.originAt(position) : undefined
  }

  /**
   * The number of batches at the start of the log that this signer obtained by state sync. For
   * these batches it knows neither the sequence numbers nor its own earlier statements, because
   * snapshots do not contain them.
   */
  get stateSyncedCount(): number {
    return this.counts.stateSynced
  }

  /** The number of batches that were restored from summaries, which hold no sequence numbers. */
  get unnumberedCount(): number {
    return this.counts.restored ?? this.stateSyncedCount
  }

  /** The number of records that were ever applied, including pruned ones. */
  get recordCount(): number {
    return this.appliedRecords
  }

  /** The number of pruned batches. They form a prefix of the execution order. */
  get pruned(): number {
    return Math.max(this.logs.first, this.counts.pruned)
  }

  /**
   * How many batches at the start of a signer's log cannot get another value. They are pruned, or
   * enough other signers have shown that they hold no certificate that replaces one (RESTART-18).
   */
  get settled(): number {
    return Math.max(this.pruned, this.counts.settled ?? 0)
  }

  /** Whether a batch has arrived, even if it has since been pruned. */
  hasArrived(batchId: Id): boolean {
    return this.batches.inMemory.has(batchId) || this.isExecuted(batchId)
  }

  /** Whether a batch is committed, even if it has since been pruned. */
  isDecided(batchId: Id): boolean {
    return this.isExecuted(batchId) || this.batches.inMemory.get(batchId)?.committed !== undefined
  }

  /** Returns the summary of a batch that has arrived, even if it has since been pruned. */
  summaryOf(batchId: Id): BatchSummary | undefined {
    const known = this.batches.inMemory.get(batchId)
    if (known) return known.batch
    const origin = this.logs.order.originAt(this.logs.positionOf(batchId) ?? -1)
    return origin && { id: batchId, initiator: origin.initiator, keys: this.logs.keysOf(batchId) }
  }

  isExecuted(batchId: Id): boolean {
    return this.logs.positionOf(batchId) !== undefined
  }

  /** The batches that have arrived and are not committed. */
  get undecided(): ReadonlySet<Id> {
    return this.undecidedIds
  }

  /**
   * Returns the current epoch's batches that have arrived and are not executed, in arrival order.
   */
  unexecutedBatches(): KnownBatch[] {
    return [...this.batches.inMemory.values()].filter(
      ({ batch }) => batch.epoch === this.manifest.epoch && !this.isExecuted(batch.id),
    )
  }

  /** The committed batches that are not executed yet, each with the dependency it waits for. */
  get waiting(): ReadonlyMap<Id, WaitingFor> {
    return this.scheduler.waiting
  }

  /**
   * Returns the unexecuted batches that conflict with a batch with these keys. The reconfiguration
   * that ends the epoch is included even after it is executed.
   */
  pendingOn(keys: readonly string[]): Set<Id> {
    return this.pending.conflictingWith(keys)
  }

  /**
   * Whether a new batch of the root signer `root` may have to wait for an unexecuted batch on this
   * key: a batch of another signer, or a committed batch that waits for its own predecessors.
   */
  isContested(key: string, root: number): boolean {
    return this.pending.someOn(key, (id) => this.waiting.has(id) || this.batches.get(id)?.batch.initiator !== root)
  }

  /** The fences (version 2 reconfigurations) that have arrived in this epoch, in arrival order. */
  get fences(): readonly Id[] {
    return this.pending.fences
  }

  /** The recorded closing certificate of the current epoch, if there is one. */
  get closing(): ClosingCertificate | undefined {
    return this.fences.map((batchId) => this.get(batchId)?.closing).find((closing) => closing !== undefined)
  }

  /** Identifies the set of batches that this node has executed. */
  get executedSet(): ExecutedSet {
    const { digest } = this.extendExecutedSet(Number.POSITIVE_INFINITY)
    return { epoch: this.manifest.epoch, executed: this.logs.count, digest }
  }

  /**
   * Adds at most `limit` batches to the set of those executed in this epoch (protocol/epochs.md,
   * *Stable batches*). It grows with every batch, so that closing a long epoch causes no pause.
   */
  protected extendExecutedSet(limit: number): SetDigest {
    const [{ executedSet, count }, start] = [this.logs, this.epochStartPosition]
    if (executedSet.start !== start) executedSet.startAt(start)
    const end = Math.min(count, executedSet.next + limit)
    while (executedSet.next < end) executedSet.add(this.logs.idAt(executedSet.next))
    return executedSet.set
  }

  /**
   * Returns the dependency keys whose log heights a vote on a batch states. These are the batch's
   * own keys, or all known keys for a version 1 reconfiguration.
   */
  scopeOf(keys: readonly string[]): readonly string[] {
    return this.namesAllExecuted(keys) ? this.logs.keys() : keys
  }

  /**
   * Yields the executed batches that conflict with a batch that has these dependency keys. Each key
   * has a log of executed batches, and `heights` says how many batches to skip at the start of each
   * log.
   */
  *executedAbove(keys: readonly string[], heights: Heights): Iterable<Id> {
    yield* this.logs.above(this.scopeOf(keys), heights)
    if (this.namesAllExecuted(keys)) yield* this.keyless()
  }

  /** Returns the batches of the current epoch that are executed and have no dependency keys. */
  keyless(): Id[] {
    return this.logs.order.keylessFrom(this.epochStartPosition)
  }

  /** The number of batches executed before the current epoch, which is the same at every signer. */
  get epochStartPosition(): number {
    const last = this.epochs.reconfigurations.at(-1)
    const position = last && this.logs.positionOf(last.batchId)
    return position === undefined ? this.logs.first : position + 1
  }

  /** Whether a batch that has arrived belongs to an earlier epoch. */
  isOfEarlierEpoch(batchId: Id): boolean {
    const position = this.logs.positionOf(batchId)
    if (position !== undefined) return position < this.epochStartPosition
    return (this.batches.inMemory.get(batchId)?.batch.epoch ?? this.manifest.epoch) < this.manifest.epoch
  }

  /** Returns the batches that earlier epochs left unexecuted. They will never be executed. */
  abandonedBatches(): KnownBatch[] {
    return [...this.batches.inMemory.values()].filter(
      ({ batch }) => batch.epoch < this.manifest.epoch && !this.isExecuted(batch.id),
    )
  }

  /**
   * Whether a batch of this epoch or a later one is in memory. A signer that rolls back into an
   * earlier epoch keeps the batches of the later ones, with what it has signed about them.
   */
  hasBatchFrom(epoch: number): boolean {
    for (const { batch } of this.batches.inMemory.values()) if (batch.epoch >= epoch) return true
    return false
  }

  /** Whether a vote on a batch with these keys has to name every executed batch. */
  protected namesAllExecuted(keys: readonly string[]): boolean {
    return this.rules.changesConflict && isVersion1Reconfiguration(keys)
  }

  /** Returns one more than the highest sequence number received from a root signer. */
  nextSequence(initiator: number): number {
    return this.sequences.next(this.manifest.epoch, initiator)
  }

  /** Returns the ranges of a root signer's lower numbers with which no batch has arrived. */
  sequenceGaps(initiator: number): readonly Gap[] {
    return this.sequences.gaps(this.manifest.epoch, initiator)
  }

  /**
   * Returns the id of the first batch that arrived from a root signer with this sequence number.
   */
  bySequence(initiator: number, sequence: number): Id | undefined {
    const first = this.sequences.first({ epoch: this.manifest.epoch, initiator, sequence })
    return typeof first === 'number' ? this.logs.idAt(first) : first
  }

  /**
   * Yields the batches that this node has executed but that are missing from `reached`, a version
   * vector of executed batches. Pruned batches of earlier epochs are left out.
   */
  *executedOutside(reached: ExecutedWatermark): Iterable<Id> {
    for (const one of this.sequences.outside(reached)) {
      const batchId = typeof one === 'number' ? this.logs.idAt(one) : one
      if (batchId !== undefined && this.isExecuted(batchId)) yield batchId
    }
  }

  /**
   * Returns the positions of the executed batches that a watermark covers only by an ambiguous
   * number. A Byzantine root signer can give two batches the same sequence number. If signer A has
   * executed one and signer B the other, their watermarks are equal although their logs differ.
   * A number in a gap that watermarks no longer track is ambiguous too. Epochs that the watermark
   * covers entirely are left out.
   */
  ambiguousPositions(reached: ExecutedWatermark): number[] {
    return this.sequences.ambiguousWithin(reached)
  }

  /** Returns the positions of the batches with an ambiguous number that a watermark lacks. */
  ambiguousPositionsOutside(reached: ExecutedWatermark): number[] {
    const batches = [...this.sequences.ambiguous.from(reached.epoch)]
    return batches.flatMap((batch) => (reached.has(batch) ? [] : [batch.position]))
  }

  hasExecuted(txId: Id): boolean {
    return this.executedIds.has(txId)
  }
}
