/**
 * The journal: all that a signer must not forget. `apply` takes in each record, new ones and those
 * read back after a restart alike, so that a restarted signer is in the state that it was in.
 * `restore` takes in a snapshot, which stands for pruned records.
 */
import type { Id } from '../../base/bytes.js'
import { invariant, unreachable } from '../../base/errors.js'
import { type Certificate, certifiedValue } from '../model/certificate.js'
import { changeOf } from '../model/change.js'
import { isChange } from '../model/dependency-keys.js'
import type { History } from '../model/history.js'
import type { Manifest } from '../model/manifest.js'
import type { Reached } from '../model/reached.js'
import type { DurableRecord } from '../model/record.js'
import type { Value } from '../model/tally.js'
import type { Batch, BatchOutline, Transaction } from '../model/transaction.js'
import { freezeView, type Heights, idsAbove, type View } from '../model/view.js'
import { Execution, type WaitingFor } from '../ordering/execution.js'
import { KeyLogs } from '../ordering/key-logs.js'
import { Pending } from '../ordering/pending.js'
import { ALL_RULES, type Rules } from '../rules.js'
import type { ExecutedBatch } from '../steppable.js'
import { Epochs } from './epochs.js'
import { type ExecutedIds, execute } from './executed-ids.js'
import type { LeftOutline, PastOutline } from './history-entries.js'
import { batchIdIn, type KnownBatch, type LaterRecord, learn } from './known-batch.js'
import type { KnownBatches } from './known-batches.js'
import { type JournalMemory, PLAIN_MEMORY } from './memory.js'
import { Sequences } from './sequences.js'
import type { Snapshot } from './snapshot.js'

const ID_BYTES = 32

export interface JournalOptions {
  rules?: Rules
  memory?: JournalMemory | undefined
}

/** What a journal knows of executed batches and transactions. */
export interface Executed {
  logs: KeyLogs
  executedIds: ExecutedIds
}

/** Takes in the next entry of the history. */
export function takeEntry(entry: PastOutline, { logs, executedIds }: Executed): void {
  switch (entry.type) {
    case 'batch':
      executedIds.restore(entry.transactions.txIds, logs.count)
      return logs.append(entry.id, entry.keys)
    case 'keyless':
      return void executedIds.add([entry.txId], logs.placeOf(entry.place?.batchId ?? '') ?? null)
    case 'before':
      return executedIds.restore(entry.transactions.txIds, null)
    case 'renewal':
      return logs.beginBehind(entry.change, entry.executed, entry.digest)
    case 'keys':
      return entry.keys.forEach((key, i) => {
        logs.beginAt(key, entry.heights[i] ?? 0, entry.heads.subarray(ID_BYTES * i, ID_BYTES * (i + 1)))
      })
  }
}

export class Journal {
  /** The logs of executed batches. */
  logs: KeyLogs
  /** The epochs that this signer went through. */
  readonly epochs: Epochs
  readonly #rules: Rules
  /** Batches that arrived and are not pruned. */
  readonly batches: KnownBatches
  /** How many records were taken in, pruned ones included. */
  #recorded = 0
  #pending: Pending
  readonly #undecided = new Set<Id>()
  /** The executed change of the signers that ends the present epoch. */
  end: Id | undefined
  readonly #sequences = new Sequences()
  #executedIds: ExecutedIds
  /** The pruned batches: the first ones of `logs.executed`. */
  readonly #past = new Map<Id, { initiator: number; isFast: boolean | null }>()
  #execution: Execution
  /** Whether the operator ever accepted that this signer had lost records. */
  hasRejoined = false
  /** Whether the loss is accepted, but the signer does not know yet what it had said. */
  isReturning = false
  /**
   * How many of the first batches came with another signer's snapshot. It tells neither their
   * sequence numbers nor what this signer had said.
   */
  told = 0
  /**
   * Batches that were undecided when the signer came back after a loss, and on which nobody holds a
   * vote of it.
   */
  readonly #unvoted = new Set<Id>()

  constructor(
    manifest: Manifest,
    private readonly options: JournalOptions = {},
  ) {
    const { rules = ALL_RULES, memory = PLAIN_MEMORY } = options
    this.epochs = new Epochs(manifest)
    this.#rules = rules
    this.logs = new KeyLogs(manifest.clusterId, memory.logs)
    this.#pending = new Pending(rules.changesConflict)
    this.#executedIds = memory.executedIds()
    this.batches = memory.batches({
      clusterId: manifest.clusterId,
      logs: () => this.logs,
      valueIn: (known, certificate) => this.#valueOf(known, certificate),
    })
    this.#execution = this.#newExecution()
  }

  #newExecution(): Execution {
    const committed = (id: Id) => {
      const known = this.batches.inMemory.get(id)
      return known?.committed && { id, keys: known.batch.keys, value: known.committed.value }
    }
    const arrived = (ids: readonly Id[]) => [...this.batches.inMemory.keys()].filter((id) => ids.includes(id))
    const { changesEnd } = this.#rules
    const end = { isOver: changesEnd && this.end !== undefined, changesEnd }
    return new Execution(this.logs, committed, this.#rules.rankedPairs ? undefined : arrived, end)
  }

  /** The manifest of the present epoch. */
  get manifest(): Manifest {
    return this.epochs.manifest
  }

  /** The logs for reading what was decided in an epoch. */
  historyOf({ epoch }: { epoch: number }): History {
    return epoch === this.manifest.epoch ? this.logs : this.logs.ofAnyEpoch
  }

  /**
   * Takes in a record. Returns the batches that are executed with it, in order. `reference`: the
   * root's view of a batch that arrives.
   */
  apply(record: DurableRecord, reference?: View): ExecutedBatch[] {
    const number = this.#recorded++
    switch (record.type) {
      case 'batch':
        this.#arrive(record.batch, number, reference)
        return []
      case 'vote':
      case 'order':
      case 'accept':
      case 'promise':
      case 'lock':
      case 'certificate':
        return this.#learn(record, number)
      case 'rejoin':
        this.hasRejoined = true
        for (const batchId of this.#undecided) this.batches.must(batchId).isForgotten = true
        return []
      case 'loss':
        this.hasRejoined = true
        this.isReturning = true
        return []
      case 'return':
        this.#return(record)
        return []
      case 'forget':
        this.#forgetOrder(record.stands)
        return []
      case 'epoch':
        this.#beginEpoch()
        return []
      case 'confirm':
        // Only learners use these records; `learner.ts` reads them.
        return []
      default:
        return unreachable(record)
    }
  }

  #return({ initiator, next }: Extract<DurableRecord, { type: 'return' }>): void {
    this.isReturning = false
    this.#sequences.leap({ epoch: this.manifest.epoch, initiator }, next)
    for (const batchId of this.#undecided) if (!this.batches.must(batchId).vote) this.#unvoted.add(batchId)
  }

  /** Undecided batches from before the signer came back after a loss, without a vote of its own. */
  get unvoted(): ReadonlySet<Id> {
    return this.#unvoted
  }

  /**
   * All facts about a batch; undefined if it has not arrived, or is pruned. Do not change them: for
   * a batch that was executed long ago they are a copy, read from the records.
   */
  get(batchId: Id): KnownBatch | undefined {
    return this.batches.get(batchId)
  }

  /** The batches that arrived and are in memory, in the order of arrival. */
  arrivals(): IterableIterator<Id> {
    return this.batches.inMemory.keys()
  }

  /** The outline of a pruned batch. Its keys and heights are in the logs. */
  pastOf(batchId: Id): { initiator: number; isFast: boolean | null } | undefined {
    return this.#past.get(batchId)
  }

  /** How many batches are pruned. They are the first in the order of execution. */
  get pruned(): number {
    return this.logs.first + this.#past.size
  }

  /** Whether a batch has arrived, pruned ones included. */
  hasArrived(batchId: Id): boolean {
    return this.batches.inMemory.has(batchId) || this.isExecuted(batchId)
  }

  /** Whether a batch is committed, pruned ones included. */
  isDecided(batchId: Id): boolean {
    return this.isExecuted(batchId) || this.batches.inMemory.get(batchId)?.committed !== undefined
  }

  /** The outline of a batch that has arrived, pruned ones included. */
  outlineOf(batchId: Id): BatchOutline | undefined {
    const known = this.batches.inMemory.get(batchId)
    if (known) return known.batch
    const past = this.#past.get(batchId) ?? this.batches.headOf(batchId)
    return past && { id: batchId, initiator: past.initiator, keys: this.logs.keysOf(batchId) }
  }

  isExecuted(batchId: Id): boolean {
    return this.logs.placeOf(batchId) !== undefined
  }

  /** Batches that arrived and are not committed. */
  get undecided(): ReadonlySet<Id> {
    return this.#undecided
  }

  /** Batches of this epoch that arrived and are not executed, in the order of arrival. */
  open(): KnownBatch[] {
    return [...this.batches.inMemory.values()].filter(
      ({ batch }) => batch.epoch === this.manifest.epoch && !this.isExecuted(batch.id),
    )
  }

  /** Committed batches that are not executed yet, with what each waits for. */
  get waiting(): ReadonlyMap<Id, WaitingFor> {
    return this.#execution.waiting
  }

  /**
   * Batches that conflict with one with these keys and are not executed, and the change that ends
   * the epoch, even if it is executed.
   */
  pendingOn(keys: readonly string[]): Set<Id> {
    return this.#pending.on(keys)
  }

  /**
   * Whether a batch that is not executed conflicts with a transaction on this key, and `isSuch`
   * holds for its initiator.
   */
  isPendingOn(key: string, isSuch: (initiator: number | undefined) => boolean): boolean {
    return this.#pending.someOn(key, (batchId) => isSuch(this.batches.get(batchId)?.batch.initiator))
  }

  /**
   * The keys on which a batch with these keys conflicts: the same, or for a change of the signers
   * all keys that have a log.
   */
  scopeOf(keys: readonly string[]): readonly string[] {
    return this.#isForAll(keys) ? this.logs.keys() : keys
  }

  /** The executed batches above these heights that conflict with a batch with these keys. */
  *executedAbove(keys: readonly string[], heights: Heights): Iterable<Id> {
    yield* this.logs.above(this.scopeOf(keys), heights)
    if (this.#isForAll(keys)) yield* this.keyless()
  }

  /** Batches without keys that were executed in the present epoch. */
  keyless(): Id[] {
    return this.logs.keylessFrom(this.beforeEpoch)
  }

  /** How many batches were executed before the present epoch; the same at every signer. */
  get beforeEpoch(): number {
    const last = this.epochs.changes.at(-1)
    const place = last && this.logs.placeOf(last.batchId)
    return place === undefined ? this.logs.first : place + 1
  }

  /** Batches of earlier epochs that were not executed in them, and never will be. */
  leftOver(): KnownBatch[] {
    return [...this.batches.inMemory.values()].filter(
      ({ batch }) => batch.epoch < this.manifest.epoch && !this.isExecuted(batch.id),
    )
  }

  #isForAll(keys: readonly string[]): boolean {
    return this.#rules.changesConflict && isChange(keys)
  }

  /** One more than the highest sequence number that arrived from an initiator. */
  nextSequence(initiator: number): number {
    return this.#sequences.next(this.manifest.epoch, initiator)
  }

  /** The first batch that arrived with this sequence number. */
  bySequence(initiator: number, sequence: number): Id | undefined {
    const first = this.#sequences.first({ epoch: this.manifest.epoch, initiator, sequence })
    return typeof first === 'number' ? this.logs.from(first, first + 1)[0] : first
  }

  /** The executed batches that are not in a set. Pruned batches of earlier epochs are left out. */
  *executedOutside(reached: Reached): Iterable<Id> {
    for (const one of this.#sequences.outside(reached)) {
      const batchId = typeof one === 'number' ? this.logs.from(one, one + 1)[0] : one
      if (batchId !== undefined && this.isExecuted(batchId)) yield batchId
    }
  }

  hasExecuted(txId: Id): boolean {
    return this.#executedIds.has(txId)
  }

  /** Whether a batch arrived first under its sequence number. */
  isFirstOfSequence(batch: Pick<Batch, 'id' | 'epoch' | 'initiator' | 'sequence'>): boolean {
    const first = this.#sequences.first(batch)
    return first === batch.id || first === this.logs.placeOf(batch.id)
  }

  /**
   * Everything but the history: batches that are not executed, and used sequence numbers. It
   * contains live objects, so encode it at once.
   */
  snapshot(): Snapshot {
    // Batches that an earlier epoch decided but did not execute show where it ended, and others may
    // need them.
    const isKept = ({ batch, committed }: KnownBatch) => batch.epoch === this.manifest.epoch || committed
    const open = [...this.batches.inMemory.values()].filter(
      (known) => !this.isExecuted(known.batch.id) && isKept(known),
    )
    const changes = [...this.epochs.changes]
    return {
      records: this.#recorded,
      executed: this.logs.count,
      hasRejoined: this.hasRejoined,
      changes,
      sequences: this.#sequences.used,
      open,
      heads: undefined,
    }
  }

  /**
   * Restores an empty journal from a snapshot, which stands for the records before it. `past`: the
   * history until then.
   */
  restore(
    past: Iterable<LeftOutline>,
    { records, executed, hasRejoined, changes, sequences, open, heads }: Snapshot,
  ): void {
    for (const entry of past) {
      const place = this.logs.count
      takeEntry(entry, { logs: this.logs, executedIds: this.#executedIds })
      if (entry.isTold || (entry.type === 'batch' && entry.isFast === null)) this.told = this.logs.count
      if (entry.type !== 'batch') continue
      const { id, initiator, isFast, kept } = entry
      if (kept) {
        this.batches.restore(place, { initiator, isFast: isFast === true }, kept.records)
        if (kept.sequence === null) continue
        const numbered = { id, epoch: kept.epoch, initiator, sequence: kept.sequence }
        this.#sequences.arrived(numbered)
        this.#sequences.executed(numbered, place)
      } else this.#past.set(id, { initiator, isFast })
    }
    invariant(this.logs.count === executed, 'a snapshot goes with the past up to it')
    this.#recorded = records
    this.hasRejoined = hasRejoined
    for (const change of changes) this.epochs.begin(change)
    this.#beginLogs(this.logs)
    if (heads) this.logs.restoreLatestHeads(heads)
    this.#sequences.restore(sequences)
    for (const known of open) this.#enter(known)
    this.batches.losesBefore()
    for (const known of open)
      for (const held of [known.lock, known.committed]) if (held) held.value = this.#valueOf(known, held.certificate)
    // After all values are read, for what one batch waits for follows from those of others.
    for (const known of open) {
      if (!known.committed || known.batch.epoch !== this.manifest.epoch) continue
      this.#undecided.delete(known.batch.id)
      invariant(
        this.#execution.commit(known.batch.id).length === 0,
        'what could be executed was executed before the snapshot',
      )
    }
  }

  /** Replaces the history by the one that is left after a renewal. No committed batch may wait. */
  forget({ logs, executedIds }: Executed): void {
    invariant(this.waiting.size === 0, 'the order of waiting batches depends on more than the history')
    invariant(logs.count === this.logs.count, 'what takes the place of a past says all of it')
    this.logs = logs
    this.#beginLogs(logs)
    this.#executedIds = executedIds
    this.#execution = this.#newExecution()
    for (const batchId of this.#past.keys()) if (!this.isExecuted(batchId)) this.#past.delete(batchId)
    this.#forgetLeftOver()
  }

  /**
   * Forgets batches that were left over before the renewal, for every signer is in a later epoch.
   * Keeps those with transactions that may be proposed again.
   */
  #forgetLeftOver(): void {
    const renewal = this.epochs.changes.findLast(({ batchId }) => this.logs.placeOf(batchId) === undefined)
    const epoch = renewal ? changeOf(renewal.transaction).epoch : 0
    const isOver = ({ expiry }: Transaction, txId: Id) =>
      this.hasExecuted(txId) || (expiry !== null && expiry < this.epochs.renewedAt)
    for (const { batch } of this.leftOver())
      if (
        batch.epoch < epoch &&
        batch.transactions.every((transaction, i) => isOver(transaction, batch.txIds[i] ?? ''))
      )
        this.batches.inMemory.delete(batch.id)
    this.#sequences.forgetBefore(epoch)
  }

  /**
   * Prunes the first `executed` batches; their places in the logs and the ids of their transactions
   * stay. Returns how many were not pruned before.
   */
  prune(executed: number): number {
    const pruned = this.logs.from(this.pruned, executed)
    for (const batchId of pruned) this.#past.set(batchId, this.batches.prune(batchId))
    return pruned.length
  }

  /**
   * Prepares for records before `first` to be deleted. `open`: the batches that were not executed
   * at the snapshot, and are not pruned.
   */
  losesBefore(first: number, open: Iterable<Id>): void {
    this.#sequences.pruned((batchId) => this.#past.has(batchId))
    this.batches.losesBefore(first, open)
  }

  /** A journal with the pruned batches alone. */
  pastAlone(): Journal {
    const journal = new Journal(this.epochs.first, this.options)
    journal.#recorded = this.#recorded
    journal.told = this.told
    journal.logs = this.logs.anew()
    journal.#execution = journal.#newExecution()
    for (const change of this.epochs.changes)
      if ((this.logs.placeOf(change.batchId) ?? 0) < this.pruned) journal.epochs.begin(change)
    for (const [batchId, outline] of this.#past) {
      journal.logs.append(batchId, this.outlineOf(batchId)?.keys ?? [])
      journal.#past.set(batchId, outline)
    }
    journal.#beginLogs(journal.logs)
    journal.#executedIds = this.#executedIds.upTo(this.pruned)
    return journal
  }

  /** Sets the present epoch in new logs. */
  #beginLogs(logs: KeyLogs): void {
    const latest = this.epochs.changes.at(-1)
    if (latest) logs.beginEpoch(latest.batchId)
  }

  #arrive(batch: Batch, number: number, reference?: View): void {
    if (this.hasArrived(batch.id)) return
    const isForAll = this.#isForAll(batch.keys)
    const pending = [...this.pendingOn(batch.keys), ...(isForAll ? this.keyless() : [])]
    const frozen = freezeView(this.scopeOf(batch.keys), pending, this.logs, isForAll ? undefined : reference)
    this.#enter({ batch, frozen, promised: 0, orders: new Map(), records: [number] })
  }

  #enter(known: KnownBatch): void {
    const { batch } = known
    this.batches.inMemory.set(batch.id, known)
    if (batch.epoch === this.manifest.epoch) this.#await(batch)
    this.#sequences.arrived(batch)
  }

  #learn(record: LaterRecord, number: number): ExecutedBatch[] {
    const batchId = batchIdIn(record)
    // A record about a batch that was pruned since, written to help others, may come after the
    // snapshot.
    if (this.#past.has(batchId)) return []
    const known = this.batches.said(batchId, number)
    if (record.type === 'certificate' && known.committed) return []
    learn(known, record, (_, certificate) => ({ certificate, value: this.#valueOf(known, certificate) }))
    if (record.type === 'vote' || record.type === 'certificate') this.#unvoted.delete(batchId)
    if (record.type !== 'certificate') return []
    this.#undecided.delete(batchId)
    return this.#execution.commit(batchId).map((id) => this.#executed(id))
  }

  /**
   * Takes the order back to its first `count` batches. Pruned batches stay in any case, for every
   * other signer has said that it holds them. The signer's own statements stay. Its views contain
   * the same batches as before, those above the heights that are left as ids.
   */
  #forgetOrder(count: number): void {
    for (const batchId of this.logs.from(Math.max(count, this.pruned))) {
      const known = this.batches.takeBack(batchId)
      if (known) this.#sequences.undone(known.batch)
    }
    const logs = this.logs.anew()
    const stands = new Set(this.logs.from(0, Math.max(count, this.pruned)))
    for (const batchId of stands) logs.append(batchId, this.outlineOf(batchId)?.keys ?? [])
    for (const known of this.batches.inMemory.values()) {
      const { frozen, batch, vote } = known
      if (vote) continue
      const kept = [...frozen.heights].map(([key, height]) => [key, Math.min(height, logs.heightOf(key))] as const)
      const heights = new Map(kept.filter(([, height]) => height > 0))
      known.frozen = { heights, pending: [...idsAbove(frozen, batch.keys, heights, this.logs)].sort() }
    }
    const before = this.logs
    this.logs = logs
    // Changes without a place in the logs were made before a renewal, and stay.
    this.epochs.keep((batchId) => stands.has(batchId) || before.placeOf(batchId) === undefined)
    this.#beginLogs(logs)
    if (this.end && !stands.has(this.end)) this.end = undefined
    this.#execution = this.#newExecution()
    this.#executedIds = this.#executedIds.upTo(logs.count)
    this.#awaitAll((known) => {
      delete known.committed
      delete known.lock
    })
  }

  /**
   * Begins the epoch after the executed change. Batches that are not executed by now stay known,
   * but nothing is done about them any more.
   */
  #beginEpoch(): void {
    this.#unvoted.clear()
    const change = this.batches.must(this.end ?? '').batch
    const [transaction] = change.transactions
    invariant(transaction, 'a batch holds transactions')
    this.epochs.begin({ batchId: change.id, transaction })
    this.logs.beginEpoch(change.id)
    this.end = undefined
    this.#execution = this.#newExecution()
    this.#awaitAll(() => {})
  }

  /**
   * Collects again what is undecided and pending in the present epoch. `undo` is called for each
   * batch that is not executed.
   */
  #awaitAll(undo: (known: KnownBatch) => void): void {
    this.#undecided.clear()
    this.#pending = new Pending(this.#rules.changesConflict)
    for (const known of this.batches.inMemory.values()) {
      const { batch } = known
      if (this.end === batch.id) this.#pending.add(batch)
      if (this.isExecuted(batch.id)) continue
      undo(known)
      if (batch.epoch === this.manifest.epoch) this.#await(batch)
    }
  }

  #await(batch: Batch): void {
    this.#undecided.add(batch.id)
    this.#pending.add(batch)
  }

  #valueOf(known: KnownBatch, certificate: Certificate): Value {
    const value = certifiedValue(
      this.epochs.manifestOf(certificate.epoch) ?? this.manifest,
      certificate,
      known.batch.keys,
      this.historyOf(certificate),
    )
    invariant(typeof value === 'object' && 'predecessors' in value, 'a recorded certificate commits a value')
    return value
  }

  #executed(batchId: Id): ExecutedBatch {
    const { batch, committed } = this.batches.must(batchId)
    invariant(committed, 'only committed batches are executed')
    this.#pending.executed(batch)
    if (isChange(batch.keys)) this.end ??= batchId
    const place = this.logs.placeOf(batchId)
    invariant(place !== undefined, 'what is executed stands in the logs')
    this.#sequences.executed(batch, place)
    const skipped = execute(this.#executedIds, batch, place, this.epochs.renewedAt)
    const heights = this.logs.heightsOf(batchId) ?? new Map<string, number>()
    this.batches.executed(batch)
    return { batch, heights, ...committed, skipped }
  }
}
