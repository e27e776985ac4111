/**
 * Estimates how long new transactions would wait here, from how long own batches take. A
 * transaction that would be executed too late for its client only delays others, so `intake.ts`
 * refuses it.
 */
import type { Id } from '../base/bytes.js'
import type { Context } from './context.js'
import { LIMITS } from './model/limits.js'
import type { Manifest } from './model/manifest.js'
import type { Queue } from './queue.js'
import type { ExecutedBatch } from './steppable.js'

/**
 * The most undecided batches of a signer, whatever its window: half of what others take in, for
 * they hear of decisions later.
 */
const MOST_UNDECIDED = LIMITS.undecidedPerInitiator / 2
/** The factor by which a batch may take longer than the one before it. */
const SPREAD = 2
/**
 * How long transactions may wait for a batch if their clients wait for longer, in milliseconds: a
 * cluster that had too much is free again as soon. But as many batches as may be undecided can
 * always wait.
 */
const MOST_AHEAD_MS = 2000

/** How many undecided batches a signer may have. */
export function windowOf({ window }: Manifest): number {
  return Math.min(window, MOST_UNDECIDED)
}

export class Backlog {
  /** When each own batch that is not executed was proposed. */
  readonly #proposed = new Map<Id, number>()
  /** How long the last executed one took. */
  #tripMs = 0

  constructor(
    private readonly ctx: Context,
    private readonly queue: Queue,
  ) {}

  proposed(batchId: Id): void {
    this.#proposed.set(batchId, this.ctx.now)
  }

  executed(executed: readonly ExecutedBatch[]): void {
    for (const { batch } of executed) {
      const proposed = this.#proposed.get(batch.id)
      if (proposed !== undefined) this.#tripMs = this.ctx.now - proposed
      this.#proposed.delete(batch.id)
    }
  }

  /** The current duration of an own batch: that of the last one, or of the oldest under way. */
  get #presentTripMs(): number {
    const { now, connected, manifest } = this.ctx
    const [oldest = now] = this.#proposed.values()
    // Without a quorum batches do not count as slow, because clients are told what is missing.
    return connected.size + 1 < manifest.quorum ? 0 : Math.max(this.#tripMs, now - oldest)
  }

  /**
   * Why a transaction is not accepted whose client waits this long, and after how long one may be;
   * undefined if it is. While less than a batch waits, one more costs nothing.
   */
  refusal(limitMs: number): { reason: string; afterMs: number } | undefined {
    const { waiting, bytes } = this.queue
    const { batchSize, manifest } = this.ctx
    const tripMs = this.#presentTripMs
    const refused = (detail: string, afterMs = tripMs) => ({
      reason: `${waiting.length} transactions wait here already${detail}; try another signer or later`,
      afterMs: Math.max(tripMs, afterMs),
    })
    if (waiting.length >= LIMITS.waitingTransactions) return refused('')
    if (bytes >= LIMITS.waitingBytes) return refused(`, ${bytes} bytes`)
    const batches = Math.max(Math.floor(waiting.length / batchSize), Math.floor((2 * bytes) / LIMITS.batchBytes))
    const aheadMs = tripMs * (1 + batches / windowOf(manifest))
    const mostMs = limitMs === Number.POSITIVE_INFINITY ? limitMs : Math.max(MOST_AHEAD_MS, 2 * tripMs)
    if (batches === 0 || (aheadMs * SPREAD <= limitMs && aheadMs <= mostMs)) return undefined
    // The client's time passes too.
    const afterMs = Math.max((SPREAD * aheadMs - limitMs) / (SPREAD - 1), aheadMs - mostMs)
    return refused(`, which takes about ${Math.ceil(aheadMs / 1000)} s`, afterMs)
  }
}
