/**
 * The executor gives executed batches to the state machine, in order, and keeps the outcome of each
 * transaction for ever. Owns receipts by txId, and subscribers. `waiting-transactions.ts` has who
 * waits for a transaction, `outcomes.ts` how outcomes are stored. After a restart they are made
 * again from the records, or restored beside the snapshot.
 */
import { performance } from 'node:perf_hooks'
import { type Id, toHex } from '../../base/bytes.js'
import { ID_DIGITS } from '../../base/typed.js'
import type { PastEntry, PastOutline } from '../../core/journal/history-entries.js'
import { changeOf } from '../../core/model/change.js'
import { isChange } from '../../core/model/dependency-keys.js'
import { Reached } from '../../core/model/reached.js'
import type { Transaction } from '../../core/model/transaction.js'
import type { KeyLogs } from '../../core/ordering/key-logs.js'
import type { ExecutedBatch } from '../../core/steppable.js'
import type { Position, Receipt } from '../../machine/state-machine.js'
import { IdTable } from '../../memory/id-table.js'
import { KeyTable } from '../../memory/key-table.js'
import { PagedNumbers } from '../../memory/paged-numbers.js'
import { type SpillFile, SpillInMemory } from '../../memory/spill-file.js'
import { AppliedHeights } from './applied-heights.js'
import { type AwaitedOne, end } from './awaited.js'
import { type ExecutedBatches, ExecutedLog } from './executed-log.js'
import type { LoadedMachine } from './machine-file.js'
import { type Outcome, Outcomes } from './outcomes.js'
import { WaitingTransactions } from './waiting-transactions.js'

/** Restores what was executed before, in order. Call `end` last, with the logs up to there. */
interface Restoring {
  entry(entry: PastOutline): void
  end(logs: Pick<KeyLogs, 'reach'>, reached: Reached | undefined): void
}

/**
 * How long the state is checked after each transaction of a batch, in milliseconds. After that it
 * is checked at the end of the batch only.
 */
const LOOKING_MS = 20

export interface ExecutorOptions {
  spill?: SpillFile
  ids?: IdTable | undefined
  keyTable?: KeyTable | undefined
  batches?: ExecutedBatches | undefined
}

export class Executor {
  readonly machine: LoadedMachine
  /** Everything that was executed, in order, for sinks. */
  readonly log: ExecutedLog | undefined
  #outcomes: Outcomes
  /** Outcomes from before the latest renewal. They can be read until the next one. */
  #earlier: Outcomes | undefined
  #spill: SpillFile
  ids: IdTable
  /** Known transactions that are not executed. */
  readonly waiting = new WaitingTransactions((txId) => this.isExecuted(txId))
  readonly #subscribers = new Set<(txIds: readonly Id[]) => void>()
  readonly #heights: AppliedHeights
  /**
   * About the time before a renewal: how many batches were applied, how many of their transactions
   * are forgotten, and how many are both in `#earlier` and in `#outcomes`.
   */
  #before = { batches: 0, forgotten: 0, repeated: 0 }
  /**
   * The later batches in the order of application, and how many transactions were executed by the
   * end of each.
   */
  #batches: Id[] = []
  #ends = new PagedNumbers()
  #digest: { at: number; digest: Id } | undefined
  /**
   * The set of applied batches; undefined if a snapshot did not say which ones of its epoch it
   * contains.
   */
  reached: Reached | undefined = new Reached(0)
  /** What was applied before this start. Batches of it may be pruned. */
  restored: Reached | undefined

  /**
   * `spill`: the file for old outcomes. `ids`, `keyTable`: the numbers of transactions and keys,
   * which others may share. `batches`: what else is known of batches, if there are sinks.
   */
  constructor(machine: LoadedMachine, options: ExecutorOptions = {}) {
    const { spill = new SpillInMemory(), ids = new IdTable(), keyTable = new KeyTable(), batches } = options
    this.machine = machine
    this.#heights = new AppliedHeights(keyTable)
    this.#spill = spill
    this.ids = ids
    this.#outcomes = new Outcomes(this.#batches, spill, ids)
    this.log = batches && new ExecutedLog(this, batches)
  }

  /**
   * Replaces everything that was executed. `state`: a state for the machine, unless it has it
   * already. The entries that describe it are given to the result, one by one. `entryAt`: reads an
   * entry again, by its number from 0 on, when an outcome in it is asked for. If the state machine
   * fails, that error is thrown and nothing is changed.
   */
  restoring(state?: Uint8Array, entryAt?: (number: number) => PastEntry): Restoring {
    if (state) this.machine.restore(state)
    this.ids.open()
    this.#before = { batches: 0, forgotten: 0, repeated: 0 }
    this.#earlier = undefined
    this.#batches.length = 0
    this.#outcomes = new Outcomes(this.#batches, this.#spill, this.ids, entryAt)
    this.#ends = new PagedNumbers()
    this.#digest = undefined
    const endLast = () => {
      if (this.#batches.length > 0) this.#ends.push(this.#outcomes.size)
    }
    return {
      entry: (entry) => {
        if (entry.type === 'renewal')
          this.#before = { batches: entry.executed, forgotten: entry.forgotten, repeated: 0 }
        if (entry.type === 'batch') {
          endLast()
          this.#batches.push(entry.id)
        }
        this.#outcomes.restored(entry)
      },
      end: (logs, reached) => {
        endLast()
        this.ids.close()
        this.reached = reached
        this.restored = reached
        this.#heights.restore(logs.reach())
        this.machine.watch.history?.skip(this.#outcomes.ids(), this.machineDigest)
      },
    }
  }

  /**
   * Applies a batch. Returns the outcomes of the transactions that are executed first in it. `now`
   * is absent for batches that are read back from records.
   */
  execute(executed: ExecutedBatch, now?: number): Outcome[] {
    const { batch, heights, skipped } = executed
    const { history } = this.machine.watch
    const numbers = this.ids.of(batch.txIds)
    const outcomes: Outcome[] = []
    const ended: AwaitedOne[] = []
    let lookedMs = 0
    // The state was not checked while records were read back. If it differs from that of others,
    // this check shows it.
    if (now !== undefined && history?.isUnseen) history.looked(this.machineDigest)
    batch.transactions.forEach((transaction, index) => {
      const txId = batch.txIds[index] ?? ''
      const skip = skipped.get(index)
      if (skip === 'duplicate') return
      const receipt: Receipt =
        skip === 'expired'
          ? { ok: false, reason: 'expired before its place in the order' }
          : this.#apply(transaction, { batchId: batch.id, index, heights, txId, time: batch.time })
      history?.executed({ batchId: batch.id, index, heights, txId }, receipt)
      if (history && now !== undefined && lookedMs <= LOOKING_MS && index + 1 < batch.transactions.length) {
        const began = performance.now()
        history.looked(toHex(this.machine.digest()))
        lookedMs += performance.now() - began
      }
      const outcome: Outcome = { batchId: batch.id, index, receipt }
      if (transaction.deps.length === 0) outcome.isKeyless = true
      const awaited = this.waiting.executed(txId)
      if (awaited) {
        if (now !== undefined && awaited.submitted !== undefined) outcome.latencyMs = now - awaited.submitted
        ended.push(awaited)
      }
      this.#outcomes.add(numbers[index] ?? 0, outcome, this.#batches.length)
      outcomes.push(outcome)
    })
    this.waiting.left(batch)
    // A change ends its epoch, so all batches of that are in the set.
    this.reached = isChange(batch.keys) ? new Reached(batch.epoch + 1) : this.reached?.with(batch)
    this.#batches.push(batch.id)
    this.#ends.push(this.#outcomes.size)
    this.#heights.rise(heights)
    if (now !== undefined) history?.looked(this.machineDigest)
    this.log?.grew()
    for (const awaited of ended) end(awaited)
    if (outcomes.length > 0 && this.#subscribers.size > 0) {
      const txIds =
        skipped.size === 0 ? batch.txIds : batch.txIds.filter((_, index) => skipped.get(index) !== 'duplicate')
      for (const listener of this.#subscribers) listener(txIds)
    }
    return outcomes
  }

  #apply(transaction: Transaction, position: Position): Receipt {
    // A change of the signers does not concern the state machine.
    if (isChange(transaction.deps)) return { ok: true, result: { epoch: changeOf(transaction).epoch } }
    const began = performance.now()
    const receipt = this.machine.apply(transaction, position)
    this.machine.watch.applied(position.txId, performance.now() - began)
    return receipt
  }

  isExecuted(txId: Id): boolean {
    return this.#outcomes.has(txId) || this.#earlier?.has(txId) === true
  }

  outcome(txId: Id): Outcome | undefined {
    return this.#outcomes.get(txId) ?? this.#earlier?.get(txId)
  }

  /**
   * All known transactions that begin with these digits of lower-case hex. A whole id is looked up
   * at once, for a search goes through millions of ids.
   */
  *beginningWith(wanted: string): Iterable<Id> {
    if (wanted.length === ID_DIGITS) {
      if (this.isExecuted(wanted) || this.waiting.has(wanted)) yield wanted
      return
    }
    for (const outcomes of [this.#earlier, this.#outcomes]) if (outcomes) yield* outcomes.beginningWith(wanted)
    yield* this.waiting.beginningWith(wanted)
  }

  /**
   * The latest transactions, newest first, waiting ones before executed ones. `before`: only those
   * executed before this place.
   */
  latest(limit: number, before?: number): Id[] {
    const newest = before === undefined && limit > 0 ? [...this.waiting.all()].slice(-limit).reverse() : []
    const end = Math.min(before ?? Number.POSITIVE_INFINITY, this.#first + this.#outcomes.size)
    const latest: Id[] = []
    // Unexpired transactions from before a renewal are there twice.
    const isRepeated = (place: number) => place >= this.#first && place < this.#first + this.#before.repeated
    for (let place = end - 1; place >= this.#before.forgotten && newest.length + latest.length < limit; place--)
      if (!isRepeated(place)) latest.push(this.idAt(place))
    return [...newest, ...latest]
  }

  /** The place of a transaction in the order of execution here, from 0. */
  placeOf(txId: Id): number | undefined {
    const place = this.#outcomes.placeOf(txId)
    const earlier = place === undefined ? this.#earlier?.placeOf(txId) : undefined
    if (place !== undefined) return this.#first + place
    return earlier === undefined ? undefined : this.#before.forgotten + earlier
  }

  /**
   * How many batches were applied on a key. The key logs are ahead while records are being written.
   */
  heightOf(key: string): number {
    return this.#heights.of(key)
  }

  get executedBatches(): number {
    return this.#before.batches + this.#batches.length
  }

  /**
   * The batch that was applied at a place from 0 on, and the transactions that were executed first
   * in it. `placeless`: transactions without keys from another signer's snapshot, which does not
   * tell their batches.
   */
  appliedAt(place: number): { batchId: Id; txIds: Id[]; placeless: Id[] } | undefined {
    const at = place - this.#before.batches
    const batchId = this.#batches[at]
    if (batchId === undefined) return undefined
    const applied = { batchId, txIds: [] as Id[], placeless: [] as Id[] }
    for (const txId of this.#outcomes.ids(at === 0 ? 0 : this.#ends.at(at - 1), this.#ends.at(at)))
      applied[this.#outcomes.get(txId)?.batchId === batchId ? 'txIds' : 'placeless'].push(txId)
    return applied
  }

  /** The transaction that was executed at a place from 0 on. */
  idAt(place: number): Id {
    return place >= this.#first
      ? this.#outcomes.idAt(place - this.#first)
      : (this.#earlier?.idAt(place - this.#before.forgotten) ?? '')
  }

  /** How many transactions had been executed after the first `batches` batches. */
  countOf(batches: number): number {
    const last = Math.min(batches, this.executedBatches) - this.#before.batches - 1
    return last < 0 ? 0 : this.#ends.at(last)
  }

  get executedTransactions(): number {
    return this.#first + this.#outcomes.size - this.#before.repeated
  }

  /** The place of the first transaction that was executed since the latest renewal. */
  get #first(): number {
    return this.#before.forgotten + (this.#earlier?.size ?? 0)
  }

  /**
   * Forgets what is before a renewal. Outcomes until now can be read until the next renewal, and
   * then only those of unexpired transactions. `outcomes`: those of the latter; `batches`: the list
   * for the batches that follow; `ids`, `spill`: for everything that follows.
   */
  forget({
    ids,
    spill,
    outcomes,
    batches,
  }: {
    ids: IdTable
    spill: SpillFile
    outcomes: Outcomes
    batches: Id[]
  }): void {
    const { executedBatches, executedTransactions } = this
    this.#earlier = this.#outcomes
    this.#outcomes = outcomes
    this.#batches = batches
    this.#ends = new PagedNumbers()
    this.ids = ids
    this.#spill = spill
    this.#before = {
      batches: executedBatches,
      forgotten: executedTransactions - this.#earlier.size,
      repeated: outcomes.size,
    }
  }

  /** The digest of the state machine, worked out at most once for each state. */
  get machineDigest(): Id {
    if (this.#digest?.at !== this.executedBatches)
      this.#digest = { at: this.executedBatches, digest: toHex(this.machine.digest()) }
    return this.#digest.digest
  }

  /**
   * The same for others; undefined if the machine failed to give one. The zeros that then stand for
   * it are equal at all signers, whatever their states.
   */
  get statedDigest(): Id | undefined {
    const { machine, machineDigest } = this
    return /^0+$/.test(machineDigest) && machine.watch.report().failures.digest ? undefined : machineDigest
  }

  /**
   * Calls `listener` with the transactions of each batch as it is executed. Returns a function that
   * ends it.
   */
  subscribe(listener: (txIds: readonly Id[]) => void): () => void {
    this.#subscribers.add(listener)
    return () => this.#subscribers.delete(listener)
  }
}
