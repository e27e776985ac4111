/**
 * Counts the retained bytes of records by root signer, and rations the largest writers when the
 * disk runs short (protocol/shares.md, SHARE-4). A fixed rate would not do, because honest load
 * can exceed any rate that a small disk allows.
 */
import { getOrAdd } from '../../../base/collections.js'
import type { Journal } from '../journal/journal.js'

const REVIEW_MS = 250
/** A slowed root signer may write this much besides the mean of the others, about 2.7 GB a day. */
const FLOOR_BYTES_PER_MS = 32
/** How far it may be ahead of that rate. It stops earlier than the others would stop it. */
const BURST_BYTES = { own: 1024 * 1024, other: 4 * 1024 * 1024 }
const BATCHES_PER_SEGMENT = 4096

/**
 * Returns the usage from which the disk of a store is running short. A large disk that is shared
 * with other programs is not in danger at 80%.
 */
export function diskWarningBytes(totalBytes: number): number {
  return Math.max(Math.ceil(0.8 * totalBytes), totalBytes - 10 * 2 ** 30)
}

/** The bytes that were written while the log grew from `from` to `to` batches, within one epoch. */
interface Segment<Root> {
  readonly epoch: number
  readonly from: number
  to: number
  readonly bytes: Map<Root, number>
}

export class DiskShares<Root> {
  readonly #usage = new Map<Root, { storedBytes: number; isSlowed: boolean; aheadBytes: number }>()
  readonly #segments: Segment<Root>[] = []
  #reviewedAt = Number.NEGATIVE_INFINITY
  /** What the root signers that are not slowed have written since the last review. */
  #othersBytes = 0

  constructor(private readonly freeBytes: () => number) {}

  usageOf(root: Root): { storedBytes: number; isSlowed: boolean } {
    const { storedBytes, isSlowed } = this.#of(root)
    return { storedBytes, isSlowed }
  }

  hasRoom(root: Root, isOwn: boolean): boolean {
    const { isSlowed, aheadBytes } = this.#of(root)
    return !isSlowed || aheadBytes < (isOwn ? BURST_BYTES.own : BURST_BYTES.other)
  }

  onStored({ manifest: { epoch }, logs: { count } }: Journal, root: Root, bytes: number): void {
    let segment = this.#segments.at(-1)
    if (segment?.epoch !== epoch || count >= segment.from + BATCHES_PER_SEGMENT) {
      segment = { epoch, from: count, to: count, bytes: new Map() }
      this.#segments.push(segment)
    }
    // The record may belong to a batch that is not executed yet.
    segment.to = Math.max(count, segment.from + 1)
    segment.bytes.set(root, (segment.bytes.get(root) ?? 0) + bytes)
    const usage = this.#of(root)
    usage.storedBytes += bytes
    if (usage.isSlowed) usage.aheadBytes += bytes
    else this.#othersBytes += bytes
  }

  /** Decides whom to slow, unless that was done a moment ago. */
  review({ manifest, pruned }: Journal, roots: readonly Root[], now: number): void {
    if (now < this.#reviewedAt + REVIEW_MS) return
    while (this.#segments[0] && this.#segments[0].to <= pruned)
      for (const [root, bytes] of this.#segments.shift()?.bytes ?? []) this.#of(root).storedBytes -= bytes
    const f = manifest.asyncByzantineBound
    const usages = roots.map((root) => this.#of(root)).sort((a, b) => b.storedBytes - a.storedBytes)
    // Some honest root signer holds at least this much, so colluders cannot raise it for each other.
    const usualBytes = usages[f]?.storedBytes ?? 0
    const others = usages.filter(({ isSlowed }) => !isSlowed).length
    const earnedBytes = FLOOR_BYTES_PER_MS * (now - this.#reviewedAt) + this.#othersBytes / Math.max(1, others)
    const freeBytes = this.freeBytes()
    for (const usage of usages) {
      usage.aheadBytes = Math.max(0, usage.aheadBytes - earnedBytes)
      usage.isSlowed = f * (usage.storedBytes - usualBytes) > freeBytes
    }
    this.#reviewedAt = now
    this.#othersBytes = 0
  }

  #of(root: Root) {
    return getOrAdd(this.#usage, root, () => ({ storedBytes: 0, isSlowed: false, aheadBytes: 0 }))
  }
}
