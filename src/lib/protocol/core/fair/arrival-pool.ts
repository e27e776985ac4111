/**
 * Holds the transactions that a signer has received and not yet executed, with their arrival times
 * (protocol/fair-order.md, *Arrivals*). One report must be able to list them all, so the pool is
 * small. Each other signer has its own quota in it, so that relays find room under any load.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { arrivalsPerReport, MAX_TIME_US } from '../../model/arrival-report.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { sizeOf, type Transaction } from '../../model/transaction.js'
import type { QueuedTransaction } from '../batching/transaction-selection.js'
import type { Journal } from '../journal/journal.js'
import type { CarriedArrival, SignerContext } from '../shared-signer-state.js'

export interface Arrival extends CarriedArrival, QueuedTransaction {}

/** A number of transactions and their approximate size. */
export interface Amount {
  count: number
  bytes: number
}

/** The source of the transactions that clients submit. Other sources are the indexes of signers. */
export const CLIENTS = -1

/** Leaves room for the increments that keep arrival times distinct, however wrong the clock is. */
const MAX_CLOCK_US = MAX_TIME_US - 2 ** 40

/** Returns how much a signer may have relayed and not yet executed. */
export function relayWindowOf(n: number): Amount {
  return { count: Math.max(1, Math.floor(arrivalsPerReport(n) / (4 * n))), bytes: LIMITS.relayBytes }
}

export function isBelow(amount: Amount, limit: Amount): boolean {
  return amount.count < limit.count && amount.bytes < limit.bytes
}

/** Whether a transaction is executed, or expired so long ago that no batch can execute it. */
export function isOver(journal: Journal, txId: Id, { expiry }: Transaction): boolean {
  return journal.hasExecuted(txId) || (expiry !== null && expiry < journal.epochs.renewedAt)
}

export class ArrivalPool {
  /** The arrivals in the order of their times. */
  readonly #arrivals = new Map<Id, Arrival>()
  readonly #usage = new Map<number, Amount>()
  /** The latest time that this signer has given to an arrival or to the end of a report. */
  #latestUs = 0

  constructor(private readonly ctx: SignerContext) {}

  get arrivals(): IterableIterator<Arrival> {
    return this.#arrivals.values()
  }

  get oldest(): Arrival | undefined {
    return this.#arrivals.values().next().value
  }

  get(txId: Id): Arrival | undefined {
    return this.#arrivals.get(txId)
  }

  hasRoom(source: number): boolean {
    const { n } = this.ctx.manifest
    const window = relayWindowOf(n)
    // A relaying signer gets twice its window, because it may be ahead of this signer in execution.
    const quota =
      source === CLIENTS
        ? { count: arrivalsPerReport(n) - 2 * window.count * n, bytes: LIMITS.waitingBytes }
        : { count: 2 * window.count, bytes: 2 * window.bytes }
    // The total matters after a reconfiguration, which changes the quotas and the signer indexes.
    return isBelow(this.#usageOf(source), quota) && this.#arrivals.size < arrivalsPerReport(n)
  }

  /** Adds a transaction that arrives now, or that arrived at `timeUs` in the previous epoch. */
  add(txId: Id, transaction: Transaction, source: number, timeUs = this.nextTimeUs()): void {
    this.#arrivals.set(txId, { txId, transaction, source, timeUs, since: this.ctx.now })
    this.#latestUs = Math.max(this.#latestUs, timeUs)
    const usage = this.#usageOf(source)
    usage.count++
    usage.bytes += sizeOf(transaction)
  }

  delete(txId: Id): void {
    const arrival = this.#arrivals.get(txId)
    if (!arrival) return
    this.#arrivals.delete(txId)
    const usage = this.#usageOf(arrival.source)
    usage.count--
    usage.bytes -= sizeOf(arrival.transaction)
  }

  /** Returns the current time in Unix microseconds, which is later than every earlier result. */
  nextTimeUs(): number {
    const clockUs = Math.min(this.ctx.timeUs, MAX_CLOCK_US)
    if (this.#latestUs > clockUs + 1000 * (this.ctx.manifest.timeBoundMs ?? 0)) this.#restartTimesAt(clockUs)
    this.#latestUs = Math.max(this.#latestUs + 1, clockUs)
    return this.#latestUs
  }

  /**
   * Replaces the times that a clock gave while it was far ahead, as they would never be reached.
   */
  #restartTimesAt(clockUs: number): void {
    this.#latestUs = clockUs
    for (const arrival of this.#arrivals.values()) if (arrival.timeUs > clockUs) arrival.timeUs = ++this.#latestUs
  }

  #usageOf(source: number): Amount {
    return getOrAdd(this.#usage, source, () => ({ count: 0, bytes: 0 }))
  }
}
