/**
 * Measures how long batches take, and derives how much a root signer should have in flight (decision
 * 0026). Its own utilization does not tell a root signer that the cluster is short of processor time,
 * because it is idle while the other signers work.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import { configuredDistanceMs } from '../../model/configured-distance.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

/** From this size, the fixed cost is the smaller part of a batch's cost. */
export const EFFICIENT_SIZE = 80
/** The network does not explain a latency of at least `ms`, and of `roundTrips` for each level of the tree. */
const SLOW = { ms: 100, roundTrips: 8 }
/** Transactions wait behind a batch in flight for this many latencies, up to a limit. */
const QUEUE_WAIT = { latencies: 4, maxMs: 1000 }
/** Among slow signers, a batch counts as stalled only after this time, and then no longer holds up the next. */
const STALLED_MS = 5000
/** The transactions in flight should be decided within half of the time after which TIME-16 sends them again. */
const TIME_BOUND_SHARE = 1 / 4
/** They may always take this many times as long as a small batch. */
const SMALL_LATENCY_FACTOR = 1.5
/** For this long after a batch of its own, a signer does not learn from the batches of the others. */
const OWN_BATCH_MS = 5000
/** What may be in flight among slow signers before any large batch has been measured. */
const INITIAL_CAPACITY = 384
const MAX_TIMED_BATCHES = 64

export interface MeasuredBatch {
  size: number
  /** The time from its arrival at this signer until its decision. */
  latencyMs: number
  /** Whether it took much longer than the network needs. */
  isSlow: boolean
}

interface TimedBatch {
  size: number
  /** Its transactions, and for a batch of this signer also those that were in flight before it. */
  load: number
  levels: number
  arrivedAt: number
}

export class BatchLatency {
  /** This signer's undecided batches, and the latest ones of the other signers. */
  readonly #own = new Map<Id, TimedBatch>()
  readonly #others = new Map<Id, TimedBatch>()
  #latest: MeasuredBatch = { size: 0, latencyMs: 0, isSlow: false }
  /** How many transactions the cluster can decide at a time, well within the time bound. */
  #capacity = INITIAL_CAPACITY
  /** The latency of this signer's latest small batch, which shows the costs that do not depend on the size. */
  #smallLatencyMs = 0
  #ownActiveUntil = Number.NEGATIVE_INFINITY

  constructor(private readonly ctx: SignerContext) {}

  onBatchArrived(batch: Batch): void {
    const size = batch.txIds.length
    const timed = { size, load: size, levels: this.ctx.levelsOf(batch), arrivedAt: this.ctx.now }
    if (batch.initiator !== this.ctx.self) return dropOldest(this.#others.set(batch.id, timed), MAX_TIMED_BATCHES)
    for (const { size: earlier } of this.#own.values()) timed.load += earlier
    this.#own.set(batch.id, timed)
    this.#ownActiveUntil = this.ctx.now + OWN_BATCH_MS
  }

  /** Stops timing a batch. One on the slow path waits for other batches, so its latency says nothing about its cost. */
  forget(batchId: Id): void {
    this.#own.delete(batchId)
    this.#others.delete(batchId)
  }

  /** Ends the timing of a batch. Returns the measurement, if this signer goes by it from now on. */
  measure(batchId: Id): MeasuredBatch | undefined {
    const { now, distanceMs, isSaturated, manifest } = this.ctx
    const isOwn = this.#own.has(batchId)
    const timed = this.#own.get(batchId) ?? this.#others.get(batchId)
    if (!timed) return undefined
    this.forget(batchId)
    const latencyMs = now - timed.arrivedAt
    // The responses to a saturated signer's probes wait in its own queues, and make the others seem distant.
    const roundTripMs = Math.max(isSaturated ? 0 : distanceMs, 2 * configuredDistanceMs(manifest.timing))
    const isSlow = latencyMs >= Math.max(SLOW.ms, SLOW.roundTrips * timed.levels * roundTripMs)
    // A signer's turn begins minutes after its last one, so it learns from the others until then. During
    // its turn it must not, because a Byzantine root signer can make its own batches as slow as it likes.
    if (!isOwn && (!isSlow || this.#own.size > 0 || now < this.#ownActiveUntil)) return undefined
    this.#latest = { size: timed.size, latencyMs, isSlow }
    if (isOwn) this.#updateCapacity(timed.load, latencyMs)
    return this.#latest
  }

  #updateCapacity(load: number, latencyMs: number): void {
    if (load <= EFFICIENT_SIZE) this.#smallLatencyMs = latencyMs
    // If even small batches miss the target, then smaller ones would only lower the throughput. A
    // Byzantine signer could otherwise keep the capacity at its minimum, just by voting late.
    const targetMs = Math.max(
      TIME_BOUND_SHARE * (this.ctx.manifest.timeBoundMs ?? Number.POSITIVE_INFINITY),
      SMALL_LATENCY_FACTOR * this.#smallLatencyMs,
    )
    const fitting = Math.floor((load * targetMs) / Math.max(latencyMs, SLOW.ms))
    if (latencyMs <= targetMs) this.#capacity = Math.max(this.#capacity, fitting)
    else this.#capacity = Math.max(EFFICIENT_SIZE, Math.ceil(load / 2), Math.min(this.#capacity, fitting))
  }

  /** How long transactions wait behind a batch in flight. */
  get queueWaitMs(): number {
    const { latencyMs, isSlow } = this.#latest
    return Math.min(QUEUE_WAIT.latencies * latencyMs, isSlow ? STALLED_MS : QUEUE_WAIT.maxMs)
  }

  /** How many transactions this signer may have undecided at a time. */
  get capacity(): number {
    const isLimited = this.#latest.isSlow && this.ctx.manifest.timeBoundMs !== undefined
    return isLimited ? this.#capacity : Number.POSITIVE_INFINITY
  }

  /**
   * Returns how many of `queued` transactions the next batch may take, so that it is decided well within
   * the time bound. Returns 0 if it should wait for the batches in flight.
   */
  room(queued: number): number {
    const { now } = this.ctx
    let free = this.capacity
    for (const { size, arrivedAt } of this.#own.values()) if (now < arrivedAt + STALLED_MS) free -= size
    return free >= Math.min(queued, this.#capacity / 2) ? Math.min(queued, free) : 0
  }
}
