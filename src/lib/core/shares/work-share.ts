/**
 * How many transactions one root signer may have waiting for the state machine. The number shrinks
 * for a while when they turn out to be slow (protocol/shares.md, SHARE-3).
 */
import { THRESHOLDS } from '../model/thresholds.js'
import type { Batch } from '../model/transaction.js'

/** A root signer overruns while its waiting transactions would take longer than this. */
const MAX_BACKLOG_MS = 5000
/** A share stays shrunk for this many times the work that was done during the overrun. */
const PENALTY_FACTOR = 20
/** A longer duration may be a pause of the process. */
const MAX_COUNTED_MS = 1000
/** The work in an overrun that is forgiven, so that one pause or slow transaction changes nothing. */
const FORGIVEN_MS = 1500
const AVERAGED_CALLS = 64

export class WorkShare {
  totalMs = 0
  #averageMs = 0
  /** Grows with the work during an overrun. Once that is no longer forgiven, `#shrunk` follows it. */
  #penaltyUntil = Number.NEGATIVE_INFINITY
  #shrunk = { size: 0, since: 0, until: Number.NEGATIVE_INFINITY, excused: 0 }

  isShrunkAt(now: number): boolean {
    return now < this.#shrunk.until
  }

  sizeAt(now: number): number {
    return this.isShrunkAt(now) ? this.#shrunk.size : THRESHOLDS.rootShare
  }

  /**
   * The part that the root signer itself uses. The other signers may execute later, and on slower
   * machines they shrink the share further and for longer.
   */
  ownSizeAt(now: number): number {
    const { size, since, until } = this.#shrunk
    return Math.ceil(now < until + (until - since) / 2 ? size / 4 : THRESHOLDS.rootShare / 2)
  }

  /**
   * Whether a batch may exceed the shrunk share. One without keys never becomes untimely, so if it
   * was in flight when the share shrank, it would block its honest root signer for the whole time.
   */
  excuses({ keys, txIds }: Batch): boolean {
    return keys.length === 0 && txIds.length <= this.#shrunk.excused
  }

  onArrived(batch: Batch, now: number): void {
    if (batch.keys.length === 0 && batch.txIds.length > this.sizeAt(now)) this.#shrunk.excused -= batch.txIds.length
  }

  /** `waiting` is the number of the root signer's ordered transactions that still have no receipt. */
  onApplied(durationMs: number, waiting: number, now: number): void {
    const countedMs = Math.min(durationMs, MAX_COUNTED_MS)
    this.totalMs += durationMs
    this.#averageMs += (countedMs - this.#averageMs) / AVERAGED_CALLS
    const size = Math.floor(MAX_BACKLOG_MS / Math.min(countedMs, this.#averageMs))
    // A signer that catches up has more waiting than the root signer ever had at one time.
    if (Math.min(waiting, THRESHOLDS.rootShare) <= size) return
    const until = Math.max(this.#penaltyUntil, now) + PENALTY_FACTOR * countedMs
    this.#penaltyUntil = until
    if (this.isShrunkAt(now)) Object.assign(this.#shrunk, { size: Math.min(this.#shrunk.size, size), until })
    else if (until - now > PENALTY_FACTOR * FORGIVEN_MS)
      this.#shrunk = { size, since: now, until, excused: THRESHOLDS.rootShare / 2 }
  }
}
