/**
 * Keeps the traffic of a period out of snapshots (protocol/retention.md, *Early renewals*). A node
 * may drop batches and expired ids only at a renewal, so a signer that would serve mostly such
 * history first tries to start one.
 */
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { type EarlyRenewalPolicy, earlyCutOff } from '../../../protocol/core/journal/next-garbage-collection-time.js'

export interface EarlyRenewalOptions {
  signer: { readonly journal: Journal; readonly timeMs: number }
  now: () => number
  /** Estimates the history of a snapshot now, or after a renewal with this cut-off time. */
  historyBytes: (cutOff?: number) => number
}

/** A renewal is requested if it drops as much as it keeps, plus this. Half of both is approved. */
const MIN_DROPPED_BYTES = 4 * 1024 * 1024
/** How long a signer refuses snapshots for an attempt, and how long it then serves them. */
const ATTEMPT_MS = 10_000
const RETRY_MS = 600_000
/** The least interval between two estimates that peers cause. */
const ESTIMATE_MS = 1_000

export class EarlyRenewal implements EarlyRenewalPolicy {
  #attempt: { epoch: number; until: number } | undefined
  #notBefore = 0

  constructor(private readonly options: EarlyRenewalOptions) {}

  /** Called for each request for a snapshot. Returns whether to refuse it and renew first. */
  onSnapshotRequest(): boolean {
    const [{ journal, timeMs }, now] = [this.options.signer, this.options.now()]
    if (now < this.#notBefore) return this.isWanted()
    const cutOff = earlyCutOff(journal, Math.floor(timeMs / 1000))
    const isWanted = cutOff !== undefined && this.#drops(cutOff, 1)
    this.#notBefore = now + (isWanted ? RETRY_MS : ESTIMATE_MS)
    if (isWanted) this.#attempt = { epoch: journal.manifest.epoch, until: now + ATTEMPT_MS }
    return isWanted
  }

  isWanted(): boolean {
    const { signer, now } = this.options
    return (
      this.#attempt !== undefined &&
      now() < this.#attempt.until &&
      this.#attempt.epoch === signer.journal.manifest.epoch
    )
  }

  isUseful(cutOff: number): boolean {
    return this.#drops(cutOff, 0.5)
  }

  #drops(cutOff: number, factor: number): boolean {
    const kept = this.options.historyBytes(cutOff)
    return this.options.historyBytes() - kept >= factor * (kept + MIN_DROPPED_BYTES)
  }
}
