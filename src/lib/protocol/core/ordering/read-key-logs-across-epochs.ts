/**
 * Reads the key logs by the heights that users see, and that messages of no particular epoch use
 * (protocol/retention.md, *Key logs restart*). When the logs restart, the height of every key jumps
 * to the number of batches executed so far, which no earlier height can exceed. A height therefore
 * identifies its segment. Without restarts, these heights are the same as those in votes.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import type { Heights } from '../../model/arrival-view.js'
import { EPOCH_KEY } from '../../model/dependency-keys.js'
import type { LogSegment } from './key-log-segment.js'
import { NO_HEAD } from './storage-for-dependency-key-logs.js'

/** The number of executed batches on each dependency key, readable in pages. */
export interface PagedHeights {
  readonly size: number
  page(from: number, to: number): [key: string, height: number][]
}

/** The heights of all logs at one time. */
export interface CapturedHeights extends PagedHeights {
  /** The height at which the logs had last restarted, or 0. */
  readonly offset: number
  heightOf(key: string): number
}

export class LogsAcrossRestarts {
  /** `segments` holds the retained segments, oldest first, and is never empty. */
  constructor(private readonly segments: readonly LogSegment[]) {}

  get #last(): LogSegment {
    return this.segments.at(-1) as LogSegment
  }

  /** Returns the latest retained segment whose offset is at most `height`. */
  #segmentFrom(height: number): LogSegment | undefined {
    return this.segments.findLast(({ offset }) => offset <= height)
  }

  /** The height at which the logs last restarted, or 0. */
  get offset(): number {
    return this.#last.offset
  }

  heightOf(key: string): number {
    return this.#last.offset + this.#last.store.heightOf(key)
  }

  /** Returns the batch at a height of a key's log, if there is one and it is retained. */
  batchAt(key: string, height: number): Id | undefined {
    const segment = this.#segmentFrom(height - 1)
    return segment?.batchAt(key, height - segment.offset)
  }

  /** Yields the retained batches of a key's log from the height `top` downwards. */
  *downFrom(key: string, top: number): Iterable<{ batchId: Id; height: number }> {
    for (const segment of this.segments.toReversed()) {
      const { offset, store } = segment
      for (let height = Math.min(top - offset, store.heightOf(key)); height > store.beginOf(key); height--)
        yield { batchId: present(segment.batchAt(key, height), 'a retained log entry'), height: offset + height }
    }
  }

  /** Yields the retained batches of these keys that lie above the given heights, each once. */
  *above(keys: readonly string[], heights: Heights): Iterable<Id> {
    const lowest = keys.reduce((low, key) => Math.min(low, heights.get(key) ?? 0), Number.POSITIVE_INFINITY)
    const first = this.segments.findLastIndex(({ offset }) => offset <= lowest)
    for (const segment of this.segments.slice(Math.max(0, first))) {
      const { store, offset } = segment
      const within = (key: string) => Math.min(Math.max(0, (heights.get(key) ?? 0) - offset), store.heightOf(key))
      const skipped = new Map(keys.map((key) => [key, within(key)]))
      for (const batch of store.above(keys, skipped, Number.POSITIVE_INFINITY)) yield segment.idOf(batch)
    }
  }

  /** Whether a height lies before a restart whose earlier logs were garbage-collected. */
  isDiscarded(height: number): boolean {
    return this.#segmentFrom(height) === undefined
  }

  /** Whether a reconfiguration above this height of their log was garbage-collected. */
  hasDiscardedEpochAfter(height: number): boolean {
    return this.isHeadDiscarded(EPOCH_KEY, height)
  }

  /** Whether garbage collection has dropped the head of a key at this height, with or without a restart. */
  isHeadDiscarded(key: string, height: number): boolean {
    const segment = this.#segmentFrom(height)
    return !segment || height < segment.offset + segment.store.beginOf(key)
  }

  /** Returns the head of a key's hash chain at a height. */
  headOf(key: string, height: number): Uint8Array {
    const segment = this.#segmentFrom(height)
    return segment?.headOf(key, height - segment.offset) ?? NO_HEAD
  }

  /**
   * For each dependency key in `heights`, returns the head of its log at that height, or at the
   * next lower height that the log had. Two nodes with equal heads have equal logs up to that
   * point. Keys with an empty log, and heights that were discarded, are omitted.
   */
  headsAt(heights: Heights): Map<string, { height: number; head: Id }> {
    const heads = new Map<string, { height: number; head: Id }>()
    for (const [key, requestedHeight] of heights) {
      const segment = this.#segmentFrom(requestedHeight)
      const height = segment ? Math.min(requestedHeight, segment.offset + segment.store.heightOf(key)) : 0
      if (height > 0 && !this.isHeadDiscarded(key, height))
        heads.set(key, { height, head: toHex(this.headOf(key, height)) })
    }
    return heads
  }

  /**
   * Captures the current heights, which stay unchanged as the logs grow. The pages list the keys of
   * all retained segments, so a key may occur in several pages. After a restart they also list the
   * key of reconfigurations, whose head covers the earlier logs even if no other key is retained.
   */
  capture(): CapturedHeights {
    const { store, offset, size: count, isRestarted } = this.#last
    const heightOf = (key: string) => offset + store.heightAfter(key, count)
    const lists = this.segments.map(({ store }) => ({
      size: store.size,
      keys: (from: number, to: number) => store.keys(from, to),
    }))
    if (isRestarted) lists.push({ size: 1, keys: () => [EPOCH_KEY] })
    const page = (from: number, to: number) => {
      const found = new Set<string>()
      let start = 0
      for (const { size, keys } of lists) {
        if (from < start + size && to > start)
          for (const key of keys(Math.max(0, from - start), Math.min(size, to - start))) found.add(key)
        start += size
      }
      return [...found].map((key): [string, number] => [key, heightOf(key)])
    }
    return { size: lists.reduce((sum, { size }) => sum + size, 0), offset, heightOf, page }
  }

  /**
   * Returns the order digest as if each log ended at the height that `heightOf` returns. The height
   * of the key of reconfigurations shows which restarts are included.
   */
  orderDigestAt(heightOf: (key: string) => number): Id {
    const reached = heightOf(EPOCH_KEY)
    const segment =
      this.segments.find(({ isClosed, offset, store }) => !isClosed || reached < offset + store.heightOf(EPOCH_KEY)) ??
      this.#last
    return segment.orderDigestAt((key) => Math.max(0, heightOf(key) - segment.offset))
  }
}
