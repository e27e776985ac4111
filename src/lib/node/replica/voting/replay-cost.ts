/**
 * Compares the replay of the batches that a signer has missed with starting from a snapshot
 * (protocol/catch-up.md, *A snapshot instead of a replay*). The unit of work is the replay of one
 * small transaction. The batches that the signer has replayed so far are the sample for the rest.
 */
import type { Batch } from '../../../protocol/model/transaction.js'

/** Tests lower these limits. */
export const REPLAY_LIMITS = {
  /** The sample also reveals most stores that are older copies, by this signer's signatures. */
  sampledBatches: 16,
  /** Less work than this is not worth the fixed cost of state sync. */
  work: 30_000,
}

/** How many times as much work the replay must be. */
const ADVANTAGE = 2
const WORK_PER_BATCH = 20
/** Each of these costs about one unit of work: the first in a replay, the others in a snapshot. */
const PER_UNIT = { batchBytes: 4096, transactions: 8, historyBytes: 600, stateBytes: 200 }
/** How long a snapshot may take: a few times as long as the replay, and at least the minimum. */
const WAIT = { minMs: 30_000, msPerUnit: 0.1 }
/** The size of a snapshot is estimated from stored samples, so the estimate is kept this long. */
const ESTIMATE_MS = 1_000

export class ReplayCost {
  #sample = { batches: 0, transactions: 0, work: 0 }
  #ownSnapshot: { work: number; at: number } | undefined

  /** `snapshotBytes` estimates a snapshot of this signer's own, outdated state. */
  constructor(private readonly snapshotBytes: () => { history: number; state: number }) {}

  onReplayed({ txIds, bytes }: Batch): void {
    this.#sample.batches++
    this.#sample.transactions += txIds.length
    this.#sample.work += WORK_PER_BATCH + txIds.length + bytes.length / PER_UNIT.batchBytes
  }

  onLevel(): void {
    if (this.#sample.batches > 0) this.#sample = { batches: 0, transactions: 0, work: 0 }
  }

  /** Returns how long a snapshot is worth waiting for, or undefined if the replay is as good. */
  snapshotWaitMs(missingBatches: number, now: number): number | undefined {
    const { batches, transactions, work } = this.#sample
    if (batches < REPLAY_LIMITS.sampledBatches) return undefined
    const replay = (missingBatches * work) / batches
    if (replay < REPLAY_LIMITS.work) return undefined
    if (!this.#ownSnapshot || now >= this.#ownSnapshot.at + ESTIMATE_MS) {
      const { history, state } = this.snapshotBytes()
      this.#ownSnapshot = { work: history / PER_UNIT.historyBytes + state / PER_UNIT.stateBytes, at: now }
    }
    const snapshot = this.#ownSnapshot.work + (missingBatches * transactions) / batches / PER_UNIT.transactions
    return replay >= ADVANTAGE * snapshot ? Math.max(WAIT.minMs, WAIT.msPerUnit * replay) : undefined
  }
}
