/**
 * Notices that a signer or peer was left behind in a cluster with a retention period
 * (protocol/loss.md, *Returning with an intact store*). Every log page states how many batches its
 * sender has pruned. One such report proves nothing, because the sender may be Byzantine.
 */
import type { Id } from '../../../base/bytes.js'
import type { Effect, Event } from '../../../protocol/core/events-and-effects.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { MessageOf } from '../../../protocol/model/message.js'
import { byzantineBoundOf } from '../../../protocol/model/witnesses.js'

/**
 * How long the reports must stand before the node counts as left behind, in milliseconds. A signer
 * that has just started from a snapshot reports even the latest batches as pruned.
 */
const PATIENCE_MS = 2_000
/**
 * A node that prefers the history waits for it for at most this long, plus the time that each batch
 * earns by itself and by its size. A Byzantine signer could otherwise keep the node from state sync
 * by supplying one old batch just before each timeout.
 */
const HISTORY_WAIT_MS = 60_000
const EARNED_MS_PER_BATCH = 50
const EARNED_MS_PER_BYTE = 1000 / (128 * 1024)
/** The links are opened again for each epoch, which may have only a single batch. */
const EARNED_MS_PER_EPOCH = 2_000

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
  /** How much longer the node waits for the history, as of its latest step. */
  #historyWait = { leftMs: HISTORY_WAIT_MS, at: 0 }
  /** Whether this node needs state sync to catch up. */
  isLeftBehind = false

  /**
   * `sources` returns the manifest of the signers that report.
   *
   * With `prefersHistory`, the node does not count as left behind for as long as it receives
   * batches at a useful rate, for example from an archive node. State sync would leave a gap in its
   * sinks. The time in which the node `isBusy` with its own work does not count against that rate.
   */
  constructor(
    private readonly journal: () => Journal,
    private readonly sources: () => Manifest,
    private readonly prefersHistory: boolean,
    private readonly isBusy: () => boolean = () => false,
  ) {}

  /** Call this after every step of the node. */
  onStep(event: Event, effects: readonly Effect[] = []): void {
    const { manifest, logs } = this.journal()
    // Signer indexes may change with the epoch.
    if (manifest.epoch !== this.#epoch) for (const reports of [this.#pruned, this.#lacked]) reports.clear()
    // Higher link indexes belong to peers.
    if (event.type === 'message' && event.message.type === 'page' && event.from < this.sources().n)
      this.#onPage(event.from, event.message)
    const { areCredible } = this
    if (this.prefersHistory) this.#updateHistoryWait(event.now, effects, areCredible)
    const isFetching = this.prefersHistory && logs.count !== this.#executed && this.#historyWait.leftMs > 0
    this.#since = areCredible && !isFetching ? (this.#since ?? event.now) : undefined
    this.isLeftBehind = this.#since !== undefined && event.now - this.#since >= PATIENCE_MS
    this.#epoch = manifest.epoch
    this.#executed = logs.count
  }

  #updateHistoryWait(now: number, effects: readonly Effect[], isNeeded: boolean): void {
    let { leftMs, at } = this.#historyWait
    // Each epoch clears the reports, so the wait must not start afresh whenever they are missing.
    if (!isNeeded) leftMs += now - at
    else if (!this.isBusy()) leftMs -= now - at
    if (this.journal().manifest.epoch !== this.#epoch) leftMs += EARNED_MS_PER_EPOCH
    for (const effect of effects)
      if (effect.type === 'execute')
        leftMs += EARNED_MS_PER_BATCH + EARNED_MS_PER_BYTE * effect.executed.batch.bytes.length
    this.#historyWait = { leftMs: Math.max(-PATIENCE_MS, Math.min(leftMs, HISTORY_WAIT_MS)), at: now }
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
