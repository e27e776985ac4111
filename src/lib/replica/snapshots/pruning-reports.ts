/**
 * Notices that a signer or peer was left behind in a cluster with a retention period
 * (protocol/loss.md, *Returning with an intact store*). Every log page states how many batches its
 * sender has pruned. One such report proves nothing, because the sender may be Byzantine.
 */
import type { Event } from '../../core/events-and-effects.js'
import type { Journal } from '../../core/journal/journal.js'

/**
 * How long the reports must stand before the node counts as left behind, in milliseconds. A signer
 * that has just started from a snapshot reports even the latest batches as pruned.
 */
const PATIENCE_MS = 2_000

export class PruningReports {
  /** For each signer, the number of batches that it last reported as pruned. */
  readonly #pruned = new Map<number, number>()
  #epoch = 0
  #executed = 0
  /** Since when enough signers have reported pruning batches that this node lacks. */
  #since: number | undefined
  /** Whether this node needs state sync to catch up. */
  isLeftBehind = false

  /**
   * With `prefersHistory`, the node does not count as left behind for as long as it executes
   * batches, for example from an archive node. State sync would leave a gap in its sinks.
   */
  constructor(
    private readonly journal: () => Journal,
    private readonly prefersHistory: boolean,
  ) {}

  /** Call this after every step of the node. */
  onStep(event: Event): void {
    const { manifest, logs } = this.journal()
    if (manifest.retentionSeconds === undefined) return
    // Signer indexes may change with the epoch.
    if (manifest.epoch !== this.#epoch) this.#pruned.clear()
    // Higher link indexes belong to peers.
    if (event.type === 'message' && event.message.type === 'page' && event.from < manifest.n)
      this.#pruned.set(event.from, event.message.pruned)
    const isFetching = this.prefersHistory && logs.count !== this.#executed
    this.#since = this.areCredible && !isFetching ? (this.#since ?? event.now) : undefined
    this.isLeftBehind = this.#since !== undefined && event.now - this.#since >= PATIENCE_MS
    this.#epoch = manifest.epoch
    this.#executed = logs.count
  }

  /** Whether more signers than can be Byzantine have pruned batches that this node lacks. */
  get areCredible(): boolean {
    const { manifest, logs } = this.journal()
    const byzantineBound = manifest.deltaMs > 0 ? manifest.syncByzantineBound : manifest.asyncByzantineBound
    return this.#countAbove(logs.count) > byzantineBound
  }

  /** Whether any signer reports having pruned batches of this node's current epoch. */
  get suggestLaterEpoch(): boolean {
    return this.#countAbove(this.journal().epochStartPosition) > 0
  }

  #countAbove(batches: number): number {
    let count = 0
    for (const pruned of this.#pruned.values()) if (pruned > batches) count++
    return count
  }
}
