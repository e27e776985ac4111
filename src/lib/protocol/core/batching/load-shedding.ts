/**
 * Sheds load by estimating, from the latency of this signer's batches, how long a new transaction
 * would wait. A transaction that would execute after its client has given up only delays others, so
 * `batch-proposer.ts` responds `busy` instead of queueing it.
 */
import type { Id } from '../../../base/bytes.js'
import type { Manifest } from '../../model/manifest.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { TransactionQueue } from './transaction-queue.js'

/**
 * The maximum number of undecided batches that a signer has in flight, even if the manifest's
 * `window` is larger. This is half of what receivers allow per proposer (root signer). The margin
 * is needed because receivers learn of decisions later than the proposer, and so count more batches
 * as undecided.
 */
const MAX_UNDECIDED = LIMITS.undecidedPerInitiator / 2
/**
 * A safety factor for latency estimates: the next batch may take this many times as long as the
 * previous batch.
 */
const LATENCY_MARGIN = 2
/**
 * The longest expected queueing delay, in milliseconds, at which the signer still queues a
 * transaction. The limit applies even if the client would wait longer, so that an overloaded
 * cluster recovers quickly. If batches are slow, the limit rises to twice the batch latency.
 */
const MAX_QUEUE_DELAY_MS = 2000

/** Returns the maximum number of undecided batches that a signer may have in flight. */
export function windowOf({ window }: Manifest): number {
  return Math.min(window, MAX_UNDECIDED)
}

export class LoadShedder {
  /** The proposal time of each of this signer's batches that is not executed yet. */
  readonly #proposedAt = new Map<Id, number>()
  /** The time from proposal to execution of this signer's most recently executed batch. */
  #lastLatencyMs = 0

  constructor(
    private readonly ctx: SignerContext,
    private readonly queue: TransactionQueue,
  ) {}

  onBatchProposed(batchId: Id): void {
    this.#proposedAt.set(batchId, this.ctx.now)
  }

  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    for (const { batch } of executed) {
      const proposed = this.#proposedAt.get(batch.id)
      if (proposed !== undefined) this.#lastLatencyMs = this.ctx.now - proposed
      this.#proposedAt.delete(batch.id)
    }
  }

  /**
   * The current batch latency: the last measured latency, or the age of the oldest batch in flight
   * if that is greater.
   */
  get #currentLatencyMs(): number {
    const { now, connected, manifest } = this.ctx
    const [oldest = now] = this.#proposedAt.values()
    // If fewer than a quorum of signers are connected, the delay is not caused by overload. Report
    // no latency, so that clients are told about the missing quorum instead.
    return connected.size + 1 < manifest.quorum ? 0 : Math.max(this.#lastLatencyMs, now - oldest)
  }

  /**
   * Checks whether the signer is too busy for a transaction whose client waits at most `limitMs`.
   * If so, returns the reason and a retry delay; otherwise returns undefined. The signer is never
   * too busy while the queue holds less than one full batch.
   */
  checkOverload(limitMs: number): { reason: string; afterMs: number } | undefined {
    const { waiting, bytes } = this.queue
    const { batchSize, manifest } = this.ctx
    const latencyMs = this.#currentLatencyMs
    const overloaded = (detail: string, afterMs = latencyMs) => ({
      reason: `${waiting.length} transactions wait here already${detail}; try another signer or later`,
      afterMs: Math.max(latencyMs, afterMs),
    })
    if (waiting.length >= LIMITS.waitingTransactions) return overloaded('')
    if (bytes >= LIMITS.waitingBytes) return overloaded(`, ${bytes} bytes`)
    const batches = Math.max(Math.floor(waiting.length / batchSize), Math.floor((2 * bytes) / LIMITS.batchBytes))
    const expectedDelayMs = latencyMs * (1 + batches / windowOf(manifest))
    const maxDelayMs = limitMs === Number.POSITIVE_INFINITY ? limitMs : Math.max(MAX_QUEUE_DELAY_MS, 2 * latencyMs)
    if (batches === 0 || (expectedDelayMs * LATENCY_MARGIN <= limitMs && expectedDelayMs <= maxDelayMs))
      return undefined
    // Tell the client to retry when the queue should be short enough for its transaction. Take into
    // account that the client will have less time left by then.
    const afterMs = Math.max(
      (LATENCY_MARGIN * expectedDelayMs - limitMs) / (LATENCY_MARGIN - 1),
      expectedDelayMs - maxDelayMs,
    )
    return overloaded(`, which takes about ${Math.ceil(expectedDelayMs / 1000)} s`, afterMs)
  }
}
