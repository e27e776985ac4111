/**
 * Estimates the work of a restart since the newest checkpoint, and says when the next one is due.
 * The unit of work is the replay of one small transaction.
 */
import type { Batch } from '../../core/model/transaction.js'
import { IDLE_FRACTION, POLL_MS, QUIET_MS } from '../../protocols/pruning/pruning-policy.js'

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

export class ReplayWork {
  /** The size of the state machine in the latest checkpoint. A large state is saved less often. */
  stateBytes = 0
  /** The same for the directory of the indexes, which every checkpoint writes whole. */
  directoryBytes = 0
  #work = 0
  #lastPoll = { work: 0, quietFrom: 0 }
  /** The hashes that the key logs of the newest checkpoint lack. */
  #unhashed = 0
  #nextEstimateAt = 0

  constructor(private readonly limit = MAX_WORK) {}

  onBatchApplied({ txIds, bytes }: Batch): void {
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
    if (this.#work !== this.#lastPoll.work) this.#lastPoll = { work: this.#work, quietFrom: now + QUIET_MS }
    const limit = Math.max(
      this.limit,
      this.stateBytes / PER_UNIT.writtenStateBytes,
      this.directoryBytes / PER_UNIT.directoryBytes,
    )
    const busyLimit = limit + WORK_PER_UNFOLDED_KEY * Math.min(MAX_WORK, unfoldedKeys)
    return this.#total(unhashed) >= (now < this.#lastPoll.quietFrom ? busyLimit : limit * IDLE_FRACTION)
  }

  isDueAtShutdown(unhashed: number): boolean {
    return this.#total(unhashed) >= Math.min(this.limit, MAX_WORK_AFTER_SHUTDOWN)
  }

  #total(unhashed: number): number {
    return this.#work + Math.max(0, this.#unhashed - unhashed) / PER_UNIT.logHashes
  }
}
