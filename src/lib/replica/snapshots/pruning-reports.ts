/**
 * Notices that a signer or peer was left behind in a cluster with a retention period
 * (protocol/loss.md, *Returning with an intact store*). Every log page states how many batches its
 * sender has pruned. One such report proves nothing, because the sender may be Byzantine.
 */
import type { Id } from '../../base/bytes.js'
import type { Event } from '../../core/events-and-effects.js'
import type { Journal } from '../../core/journal/journal.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { MessageOf } from '../../core/model/message.js'
import { byzantineBoundOf } from '../../core/model/witnesses.js'

/**
 * How long the reports must stand before the node counts as left behind, in milliseconds. A signer
 * that has just started from a snapshot reports even the latest batches as pruned.
 */
const PATIENCE_MS = 2_000

export class PruningReports {
  /** For each signer, the number of batches that it last reported as pruned. */
  readonly #pruned = new Map<number, number>()
  /**
   * For each signer, a batch that it has pruned and that this node lacked. A snapshot can end within
   * an epoch, where a node with as many batches may have other ones.
   */
  readonly #lacked = new Map<number, Id>()
  #epoch = 0
  #executed = 0
  /** Since when enough signers have reported pruning batches that this node lacks. */
  #since: number | undefined
  /** Whether this node needs state sync to catch up. */
  isLeftBehind = false

  /**
   * `sources` returns the manifest of the signers that report.
   *
   * With `prefersHistory`, the node does not count as left behind for as long as it executes
   * batches, for example from an archive node. State sync would leave a gap in its sinks.
   */
  constructor(
    private readonly journal: () => Journal,
    private readonly sources: () => Manifest,
    private readonly prefersHistory: boolean,
  ) {}

  /** Call this after every step of the node. */
  onStep(event: Event): void {
    const { manifest, logs } = this.journal()
    // Signer indexes may change with the epoch.
    if (manifest.epoch !== this.#epoch) for (const reports of [this.#pruned, this.#lacked]) reports.clear()
    // Higher link indexes belong to peers.
    if (event.type === 'message' && event.message.type === 'page' && event.from < this.sources().n)
      this.#onPage(event.from, event.message)
    const isFetching = this.prefersHistory && logs.count !== this.#executed
    this.#since = this.areCredible && !isFetching ? (this.#since ?? event.now) : undefined
    this.isLeftBehind = this.#since !== undefined && event.now - this.#since >= PATIENCE_MS
    this.#epoch = manifest.epoch
    this.#executed = logs.count
  }

  #onPage(signer: number, { from, ids, pruned }: MessageOf<'page'>): void {
    const journal = this.journal()
    const lacked = ids.slice(0, Math.max(0, pruned - from)).find((batchId) => !journal.isDecided(batchId))
    this.#pruned.set(signer, pruned)
    if (lacked !== undefined) this.#lacked.set(signer, lacked)
  }

  /** Whether, under retention, more than f signers have pruned batches that this node lacks. */
  get areCredible(): boolean {
    const journal = this.journal()
    const sources = this.sources()
    if (sources.retentionSeconds === undefined) return false
    let reports = 0
    for (const [signer, pruned] of this.#pruned) {
      const lacked = this.#lacked.get(signer)
      if (pruned > journal.logs.count || (lacked !== undefined && !journal.isDecided(lacked))) reports++
    }
    // Either bound may be out of reach after a change of the signers. A false alarm installs
    // nothing false, because the snapshot has to be confirmed.
    return reports > Math.min(byzantineBoundOf(journal.manifest), byzantineBoundOf(sources))
  }

  /** Whether any signer reports having pruned batches that it would keep during this epoch. */
  get suggestLaterEpoch(): boolean {
    const { manifest, logs, epochStartPosition, closingReconfiguration } = this.journal()
    if (manifest.retentionSeconds !== undefined) return this.#countAbove(epochStartPosition) > 0
    return this.#countAbove(closingReconfiguration === undefined ? logs.count : logs.count - 1) > 0
  }

  /** Whether the signers may have adopted a retention period of which this node does not know. */
  get suggestRetention(): boolean {
    return this.sources().retentionSeconds === undefined && this.suggestLaterEpoch
  }

  #countAbove(batches: number): number {
    let count = 0
    for (const pruned of this.#pruned.values()) if (pruned > batches) count++
    return count
  }
}
