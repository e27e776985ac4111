/**
 * The transactions from clients of this signer (protocol.md, *Transactions and batches*): those
 * that wait for a batch, and those in own batches. If another signer's batch contains a transaction
 * too, because its client also went there, the transaction waits for that batch while it makes
 * progress, so that it is proposed only once. `packing.ts` chooses the transactions of a batch,
 * `intake.ts` its time.
 */
import type { Id } from '../base/bytes.js'
import type { Context } from './context.js'
import { type Batch, sizeOf, type Transaction } from './model/transaction.js'
import type { Waiting } from './packing.js'
import type { ExecutedBatch } from './steppable.js'

/**
 * The shortest time after which a client submits a transaction to another signer. Other signers'
 * batches that are younger need not be searched for new transactions.
 */
const SECOND_TRY_MS = 250

/** A batch of another signer that is not executed yet. */
interface Other {
  initiator: number
  since: number
  txIds: readonly Id[]
  lookup?: ReadonlySet<Id>
}

export class Queue {
  /** The waiting transactions, in the order of their arrival. */
  waiting: Waiting[] = []
  /** Their approximate size in bytes. */
  bytes = 0
  /** Every open transaction, with its entry in `waiting` if it waits. */
  readonly #open = new Map<Id, Waiting | undefined>()
  /** In the order of their arrival. */
  readonly #others = new Map<Id, Other>()
  /** Waiting transactions that another signer's batch contains. */
  readonly #elsewhere = new Map<Waiting, Other>()

  constructor(private readonly ctx: Context) {}

  /** Whether a transaction waits or is in an own batch that is not executed. */
  has(txId: Id): boolean {
    return this.#open.has(txId)
  }

  add(txId: Id, transaction: Transaction): void {
    const waiting = { transaction, since: this.ctx.now }
    this.#open.set(txId, waiting)
    this.waiting.push(waiting)
    this.bytes += sizeOf(transaction)
    const other = this.#otherWith(txId)
    if (other) this.#elsewhere.set(waiting, other)
  }

  #otherWith(txId: Id): Other | undefined {
    for (const other of this.#others.values()) {
      if (other.since > this.ctx.now - SECOND_TRY_MS) return undefined
      other.lookup ??= new Set(other.txIds)
      if (other.lookup.has(txId)) return other
    }
    return undefined
  }

  /** Removes transactions that are in a batch now. */
  leave(gone: ReadonlySet<Waiting>): void {
    if (gone.size === 0) return
    this.waiting = this.waiting.filter((waiting) => !gone.has(waiting))
    for (const waiting of gone) {
      this.bytes -= sizeOf(waiting.transaction)
      this.#elsewhere.delete(waiting)
    }
  }

  /** Drops waiting transactions. Returns those that are in no batch of another signer either. */
  withdraw(txIds: readonly Id[]): Id[] {
    const gone = new Set<Waiting>()
    const unseen = txIds.filter((txId) => {
      const waiting = this.#open.get(txId)
      if (!waiting) return false
      this.#open.delete(txId)
      gone.add(waiting)
      return !this.#elsewhere.has(waiting)
    })
    this.leave(gone)
    return unseen
  }

  /** Called when a batch has its place in the arrival order. */
  arrived({ id, initiator, txIds }: Batch): void {
    if (initiator === this.ctx.self) {
      for (const txId of txIds) this.#open.set(txId, undefined)
      return
    }
    if (!this.ctx.rules.proposedOnce) return
    const other = { initiator, since: this.ctx.now, txIds }
    this.#others.set(id, other)
    for (const txId of this.waiting.length > 0 ? txIds : []) {
      const waiting = this.#open.get(txId)
      if (waiting) this.#elsewhere.set(waiting, other)
    }
  }

  executed(executed: readonly ExecutedBatch[]): void {
    const done = new Set<Waiting>()
    for (const { batch } of executed) {
      this.#others.delete(batch.id)
      const isOwn = batch.initiator === this.ctx.self
      for (const txId of isOwn || this.waiting.length > 0 ? batch.txIds : []) {
        const waiting = this.#open.get(txId)
        if (waiting) done.add(waiting)
        // A transaction that an own batch contains too stays open until that one is executed.
        if (isOwn || waiting) this.#open.delete(txId)
      }
    }
    this.leave(done)
  }

  /**
   * The transactions that may be proposed now. `later`: when to ask again about the others. A batch
   * makes progress while its initiator is connected, for at most the time that a decision may take.
   */
  present(): { present: readonly Waiting[]; later: number | undefined } {
    if (this.#elsewhere.size === 0) return { present: this.waiting, later: undefined }
    const { now, manifest, connected, slowness } = this.ctx
    const mostMs = slowness * manifest.timing.recoveryTimeoutMs
    let later = now + manifest.timing.recoveryTimeoutMs
    for (const [waiting, { initiator, since }] of this.#elsewhere) {
      if (now >= since + mostMs || !connected.has(initiator)) this.#elsewhere.delete(waiting)
      else later = Math.min(later, since + mostMs)
    }
    return {
      present: this.waiting.filter((waiting) => !this.#elsewhere.has(waiting)),
      later: this.#elsewhere.size > 0 ? later : undefined,
    }
  }
}
