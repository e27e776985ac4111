/**
 * Estimates the work of a restart since the newest checkpoint, and says when the next one is due.
 * The unit of work is the replay of one small transaction.
 */
import type { Batch } from '../../../protocol/model/transaction.js'
import { IDLE_FRACTION, POLL_MS, QUIET_MS } from '../../../protocol/pruning/pruning-policy.js'

/** The work that a start may have to do after a crash, and after a clean shutdown. */
const MAX_WORK = 20_000
const MAX_WORK_AFTER_SHUTDOWN = 1_000
const WORK_PER_BATCH = 20
/** Each of these costs about one unit of work. */
const PER_UNIT = { replayedBytes: 4096, writtenStateBytes: 30, directoryBytes: 512, logHashes: 20 }
/**
 * A checkpoint folds every changed key into the digest of a keyed state machine. A busy node waits
 * for this much more work per key, so that repeated writes to a key are folded only once.
 */
const WORK_PER_UNFOLDED_KEY = 2

/**
 * The batches of a large cluster can be seconds apart under load. A node is therefore quiet only
 * after twice the recent pauses between its batches. A longer pause than this was idleness.
 */
const MAX_BUSY_PAUSE_MS = 4_000
/** The weight that an earlier pause keeps after each later one. */
const PAUSE_DECAY = 0.8

export class ReplayWork {
  /** The size of the state machine in the latest checkpoint. A large state is saved less often. */
  stateBytes = 0
  /** The same for the directory of the indexes, which every checkpoint writes whole. */
  directoryBytes = 0
  #work = 0
  /** The number of applied batches, and its value at the last poll that found it changed. */
  #applied = 0
  #lastChange = { applied: -1, at: Number.NEGATIVE_INFINITY }
  #recentPauseMs = 0
  /** The hashes that the key logs of the newest checkpoint lack. */
  #unhashed = 0
  #nextEstimateAt = 0

  constructor(private readonly limit = MAX_WORK) {}

  onBatchApplied({ txIds, bytes }: Batch): void {
    this.#applied++
    this.#work += WORK_PER_BATCH + txIds.length + Math.floor(bytes.length / PER_UNIT.replayedBytes)
  }

  /** A start from the base rebuilds the indexes from this many bytes of summaries. */
  onHistoryRestored(bytes: number): void {
    this.#work += bytes / PER_UNIT.writtenStateBytes
  }

  onCheckpoint(unhashed: number): void {
    this.#work = 0
    this.#unhashed = unhashed
  }

  onCheckpointDropped(): void {
    this.#work = Number.POSITIVE_INFINITY
  }

  /** Whether it is time to ask `isDue` again, which costs too much for every step. */
  mayEstimate(now: number): boolean {
    if (now < this.#nextEstimateAt) return false
    this.#nextEstimateAt = now + POLL_MS
    return true
  }

  /** `unhashed` counts the hashes that the key logs lack now. */
  isDue(now: number, unhashed: number, unfoldedKeys: number): boolean {
    const isQuiet = this.#isQuiet(now)
    const limit = Math.max(
      this.limit,
      this.stateBytes / PER_UNIT.writtenStateBytes,
      this.directoryBytes / PER_UNIT.directoryBytes,
    )
    const busyLimit = limit + WORK_PER_UNFOLDED_KEY * Math.min(MAX_WORK, unfoldedKeys)
    return this.#total(unhashed) >= (isQuiet ? limit * IDLE_FRACTION : busyLimit)
  }

  #isQuiet(now: number): boolean {
    const pauseMs = now - this.#lastChange.at
    if (this.#applied === this.#lastChange.applied) return pauseMs >= Math.max(QUIET_MS, 2 * this.#recentPauseMs)
    this.#recentPauseMs = pauseMs > MAX_BUSY_PAUSE_MS ? 0 : Math.max(pauseMs, PAUSE_DECAY * this.#recentPauseMs)
    this.#lastChange = { applied: this.#applied, at: now }
    return false
  }

  isDueAtShutdown(unhashed: number): boolean {
    return this.#total(unhashed) >= Math.min(this.limit, MAX_WORK_AFTER_SHUTDOWN)
  }

  #total(unhashed: number): number {
    return this.#work + Math.max(0, this.#unhashed - unhashed) / PER_UNIT.logHashes
  }
}
