/**
 * Maintains one log of executed batches for each dependency key, with a hash chain over each log
 * (protocol/execution.md, *Execution*). A log's length is called its height. Every node builds the
 * same log for a given key. This file also computes digests over the logs, such as the orderDigest.
 * `storage-for-dependency-key-logs.ts` stores the logs, and `execution-scheduler.ts` decides which
 * batch is executed next.
 */
import { compareText, fromHex, type Id, toHex } from '../../base/bytes.js'
import { CborWriter } from '../../base/cbor-writer.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256Id, statementId } from '../../base/hash.js'
import type { Heights } from '../model/arrival-view.js'
import type { History } from '../model/dependency-key-log-interface.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import {
  ChainLinks,
  HEAD_BYTES,
  type LatestHeads,
  type LogStore,
  LogsInMaps,
  type MakeLogStore,
  NO_HEAD,
  writeHead,
} from './storage-for-dependency-key-logs.js'

/**
 * The number of executed batches on each dependency key, readable in pages. The keys are in no
 * particular order.
 */
export interface PagedHeights {
  readonly size: number
  page(from: number, to: number): [key: string, height: number][]
}

/** The heights of all logs at one time. */
export interface CapturedHeights extends PagedHeights {
  heightOf(key: string): number
}

/** The state of the key logs before a given set of recent batches was executed. */
export interface EarlierLogState {
  /**
   * For each dependency key of the recent batches, the length of the key's log without those
   * batches.
   */
  heights: Heights
  /**
   * The SHA-256 of the sorted hash-chain heads of all key logs. Two such digests are equal if and
   * only if all logs are equal. This digest is much faster to compute than `orderDigest`.
   */
  digest: Id
}

/**
 * The maximum total number of (dependency key, log position) pairs in `#heightsCache`. This is
 * enough for about a hundred large batches.
 */
const MAX_CACHED_HEIGHTS = 64 * 1024

export class KeyLogs implements History {
  readonly store: LogStore
  readonly #positions = new Map<Id, number>()
  /** The positions in the execution order of the batches that have no dependency keys. */
  readonly #keyless: number[] = []
  /** The number of batches executed before the current epoch (protocol/epochs.md). */
  #epochStart = 0
  #ofAnyEpoch: History | undefined
  /**
   * Caches, for recently queried batches, the batch's position in the log of each of its dependency
   * keys. The oldest entry comes first. The same batch is queried often: once for each of its
   * transactions, and again for each new batch that shares a key with it.
   */
  readonly #heightsCache = new Map<Id, Heights>()
  #cachedHeightCount = 0
  /** The number of executed batches that were garbage-collected and precede `executed`. */
  first = 0
  #horizon: Parameters<KeyLogs['startAtHorizon']> | undefined
  /** The ids of the retained executed batches, in this node's execution order. */
  readonly executed: Id[] = []
  readonly #digest = new Uint8Array(32)
  #orderDigest: Id | undefined
  /**
   * Caches the results of the method `without`, keyed by the ids of the batches that were left out.
   * The cache is cleared whenever a batch is appended.
   */
  readonly #earlier = new Map<string, EarlierLogState>()

  constructor(
    private readonly clusterId: Id,
    private readonly make: MakeLogStore = (chain) => new LogsInMaps(chain),
  ) {
    this.store = make({ idOf: (batch) => this.executed[batch] ?? '', links: new ChainLinks(clusterId) })
  }

  /**
   * Starts a key's log after its first `height` entries, which were garbage-collected. `head` is
   * the hash-chain head of those entries.
   */
  beginAt(key: string, height: number, head: Uint8Array): void {
    this.store.beginAt(key, height, head)
    this.#orderDigest = undefined
  }

  /**
   * Records the point up to which the logs were garbage-collected. Call it after `beginAt` has been
   * called for all keys. `reconfigurationId` is the last reconfiguration before that point,
   * `executed` is the number of batches executed until then, and `digest` is the XOR of their ids.
   */
  startAtHorizon(reconfigurationId: Id, executed: number, digest: Id): void {
    this.first = executed
    this.#horizon = [reconfigurationId, executed, digest]
    this.#digest.set(fromHex(digest))
  }

  /**
   * The batch id of the reconfiguration up to which the logs were garbage-collected, as a list of
   * one element. The list is empty if there was no garbage collection.
   */
  get horizonBatchIds(): Id[] {
    return this.#horizon ? [this.#horizon[0]] : []
  }

  /** Returns empty logs that start at the same garbage-collection horizon as these. */
  emptyCopy(): KeyLogs {
    const logs = new KeyLogs(this.clusterId, this.make)
    if (!this.#horizon) return logs
    for (const key of this.store.keys()) {
      const height = this.store.beginOf(key)
      if (height > 0) logs.beginAt(key, height, this.headOf(key, height))
    }
    logs.startAtHorizon(...this.#horizon)
    return logs
  }

  /** Appends a batch to the log of each of its keys. */
  append(batchId: Id, keys: readonly string[]): void {
    if (keys.length === 0) this.#keyless.push(this.count)
    this.#positions.set(batchId, this.count)
    this.executed.push(batchId)
    this.store.append(keys)
    xorInto(this.#digest, batchId)
    this.#orderDigest = undefined
    this.#earlier.clear()
  }

  /**
   * Starts the epoch that follows a reconfiguration. From now on, a vote counts as belonging to an
   * earlier epoch if it reports a shorter log for a dependency key than existed at that
   * reconfiguration.
   */
  beginEpoch(reconfigurationId: Id): void {
    this.#epochStart = this.countThrough(reconfigurationId)
  }

  /**
   * Returns the number of batches executed up to and including a reconfiguration. For one that was
   * garbage-collected, returns the number of garbage-collected batches.
   */
  countThrough(reconfigurationId: Id): number {
    return (this.positionOf(reconfigurationId) ?? this.first - 1) + 1
  }

  /**
   * Gives access to these logs without the check that rejects votes from before the current epoch.
   * Used to evaluate certificates of earlier epochs.
   */
  get ofAnyEpoch(): History {
    this.#ofAnyEpoch ??= {
      heightOf: (key) => this.heightOf(key),
      differing: (keys, heights) => this.differing(keys, heights),
      batchAt: (key, height) => this.batchAt(key, height),
      isBelow: (batchId, heights) => this.isBelow(batchId, heights),
      isBeforeEpoch: () => false,
    }
    return this.#ofAnyEpoch
  }

  isBeforeEpoch(heights: Heights, keys: readonly string[]): boolean {
    if (this.#epochStart === 0) return false
    return (isReconfiguration(keys) ? this.store.keys() : keys).some((key) => {
      // Check the first entry that the vote lacks. Unlike the epoch's start, it is usually recent.
      const height = heights.get(key) ?? 0
      return height < this.heightOf(key) && this.first + (this.store.batchAt(key, height + 1) ?? -1) < this.#epochStart
    })
  }

  /** The total number of executed batches, including garbage-collected ones. */
  get count(): number {
    return this.first + this.executed.length
  }

  /** Returns the retained batches from a zero-based position up to, but not including, `end`. */
  from(position: number, end = this.count): Id[] {
    return this.executed.slice(Math.max(0, position - this.first), Math.max(0, end - this.first))
  }

  heightOf(key: string): number {
    return this.store.heightOf(key)
  }

  /**
   * Returns the height that a key's log had after the first `count` executed batches. `count` must
   * include all garbage-collected batches.
   */
  heightAfter(key: string, count: number): number {
    return this.store.heightAfter(key, count - this.first)
  }

  differing(keys: readonly string[], heights: Heights): readonly string[] {
    return this.store.differing?.(keys, heights) ?? keys
  }

  batchAt(key: string, height: number): Id | undefined {
    const batch = this.store.batchAt(key, height)
    return batch === undefined ? undefined : this.executed[batch]
  }

  /**
   * Yields the batches in the logs of the given dependency keys, skipping the first `heights[key]`
   * batches of each log. A batch that appears in several logs is yielded only once.
   * Garbage-collected batches are skipped. At most `maxEntries` log entries are examined.
   */
  *above(keys: readonly string[], heights: Heights, maxEntries = Number.POSITIVE_INFINITY): Iterable<Id> {
    for (const batch of this.store.above(keys, heights, maxEntries)) yield this.executed[batch] ?? ''
  }

  /** Returns a batch's zero-based position in this node's execution order, if it was executed. */
  positionOf(batchId: Id): number | undefined {
    return this.#positions.get(batchId)
  }

  /**
   * Returns an executed batch's position (counted from 1) in the log of each of its dependency
   * keys.
   */
  heightsOf(batchId: Id): Heights | undefined {
    const position = this.#positions.get(batchId)
    if (position === undefined) return undefined
    return this.#heightsCache.get(batchId) ?? this.#cacheHeights(batchId, this.store.heightsOf(position - this.first))
  }

  #cacheHeights(batchId: Id, heights: Heights): Heights {
    this.#heightsCache.set(batchId, heights)
    this.#cachedHeightCount += heights.size
    for (const [oldest, { size }] of this.#heightsCache) {
      if (this.#cachedHeightCount <= MAX_CACHED_HEIGHTS || oldest === batchId) break
      this.#heightsCache.delete(oldest)
      this.#cachedHeightCount -= size
    }
    return heights
  }

  /** Returns the sorted dependency keys of an executed batch. */
  keysOf(batchId: Id): string[] {
    return [...(this.heightsOf(batchId)?.keys() ?? [])]
  }

  /**
   * Returns the batches that have no dependency keys and are at or after the given position in the
   * execution order.
   */
  keylessFrom(position: number): Id[] {
    return this.#keyless.flatMap((at) => (at < position ? [] : (this.executed[at - this.first] ?? [])))
  }

  isBelow(batchId: Id, heights: Heights): boolean {
    const own = this.heightsOf(batchId)
    if (!own) return false
    // Iterate over the smaller map, because the batch may have a thousand dependency keys while
    // `heights` has only one.
    const [fewer, more] = own.size < heights.size ? [own, heights] : [heights, own]
    for (const key of fewer.keys()) if (more.has(key) && (heights.get(key) ?? 0) >= (own.get(key) ?? 0)) return true
    return false
  }

  /** Returns the head of a key's hash chain at the given height, by default the current one. */
  headOf(key: string, height: number = this.heightOf(key)): Uint8Array {
    return height < 1 || height > this.heightOf(key) ? NO_HEAD : this.store.headOf(key, height)
  }

  /**
   * For each dependency key in `heights`, returns the hash of the first `heights[key]` entries of
   * the key's log, or of the whole log if it is shorter. Two nodes with equal hashes have equal
   * logs up to that point. Keys without executed batches are omitted.
   */
  headsAt(heights: Heights): Map<string, { height: number; head: Id }> {
    const heads = new Map<string, { height: number; head: Id }>()
    for (const [key, requestedHeight] of heights) {
      const height = Math.min(requestedHeight, this.heightOf(key))
      if (height > 0) heads.set(key, { height, head: toHex(this.headOf(key, height)) })
    }
    return heads
  }

  /** The number of log entries whose hash-chain head has not been computed yet. */
  get unhashed(): number {
    return this.store.unhashed
  }

  /**
   * Computes outstanding hash-chain heads until `isTime` returns true. Returns whether it finished.
   */
  hash(isTime: () => boolean): boolean {
    return this.store.hash(isTime)
  }

  /**
   * Returns the latest computed hash-chain heads, so that they can be saved and need not be
   * recomputed after a restart. Returns undefined if the log store cannot use saved heads.
   */
  latestHeads(): LatestHeads | undefined {
    const latest = this.store.latestHeads?.()
    return latest && { ...latest, executed: this.first + latest.executed }
  }

  /**
   * Restores hash-chain heads that `latestHeads` returned earlier. The logs may have grown since
   * then, but must not have shrunk. Does nothing if the heads predate the last garbage collection.
   */
  restoreLatestHeads(latest: LatestHeads): void {
    if (latest.executed > this.first)
      this.store.restoreLatestHeads?.({ ...latest, executed: latest.executed - this.first })
  }

  keys(): string[] {
    return this.store.keys().sort(compareText)
  }

  /** Captures the current heights of all logs. The result stays unchanged as the logs grow. */
  captureHeights(): CapturedHeights {
    const { store } = this
    const [size, batches] = [store.size, this.executed.length]
    const heightOf = (key: string) => store.heightAfter(key, batches)
    return {
      size,
      heightOf,
      page: (from, to) => store.keys(from, Math.min(to, size)).map((key) => [key, heightOf(key)]),
    }
  }

  /**
   * The digest of all keys and the hash-chain heads of their logs. Two nodes have the same digest
   * if and only if all their key logs are equal.
   */
  get orderDigest(): Id {
    this.#orderDigest ??= this.orderDigestAt((key) => this.heightOf(key))
    return this.#orderDigest
  }

  /**
   * Returns the digest that all per-key logs would have if each were cut to the length that
   * `heightOf` returns. Keys whose log would be empty are omitted.
   */
  orderDigestAt(heightOf: (key: string) => number): Id {
    const heads = this.store.encodedHeads?.(heightOf) ?? [this.#encodedHeads(heightOf)]
    return statementId('musig/v1/order-digest', this.clusterId, ...heads)
  }

  #encodedHeads(heightOf: (key: string) => number): Uint8Array {
    const keys = this.store.keys().filter((key) => heightOf(key) > 0)
    const writer = new CborWriter()
    writer.list(keys.length)
    for (const key of keys.sort(compareText)) writeHead(writer, key, this.headOf(key, heightOf(key)))
    return writer.end()
  }

  /**
   * Returns the log lengths and digest as they were before the given batches were executed. The
   * batches must be the last entries in the logs of their dependency keys.
   */
  without(later: readonly Id[]): EarlierLogState {
    return getOrAdd(this.#earlier, [...later].sort().join(), () => {
      const heights = new Map<string, number>()
      for (const batchId of later)
        for (const key of this.keysOf(batchId)) heights.set(key, (heights.get(key) ?? this.heightOf(key)) - 1)
      return { heights, digest: this.#headsDigest(heights) }
    })
  }

  /**
   * Returns one digest over the sorted hashes of all per-key logs. For a key in `heights`, only the
   * first `heights[key]` entries of its log are hashed.
   */
  #headsDigest(heights: Heights): Id {
    this.hash(() => false)
    const latest = this.store.latestHeads?.()
    const keys = latest?.keys ?? this.store.keys()
    const heads = latest?.heads ?? new Uint8Array(HEAD_BYTES * keys.length)
    const positions: number[] = []
    for (const [i, key] of keys.entries()) {
      const height = heights.get(key)
      if (!latest || height !== undefined) heads.set(this.headOf(key, height), HEAD_BYTES * i)
      if (height !== 0) positions.push(HEAD_BYTES * i)
    }
    const sorted = new Uint8Array(HEAD_BYTES * positions.length)
    for (const [i, position] of positions.sort((a, b) => compareHeads(heads, a, b)).entries())
      sorted.set(heads.subarray(position, position + HEAD_BYTES), HEAD_BYTES * i)
    return sha256Id(sorted)
  }

  /**
   * The XOR of all executed batch ids: a cheap, insecure check of whether two nodes have executed
   * the same set of batches.
   */
  get executedDigest(): Id {
    return toHex(this.#digest)
  }

  /**
   * Returns `executedDigest` as it was after the first `count` batches. All later batches must
   * still be retained.
   */
  digestAt(count: number): Id {
    const digest = this.#digest.slice()
    for (const batchId of this.from(count)) xorInto(digest, batchId)
    return toHex(digest)
  }
}

/** Compares the two hash-chain heads at byte offsets `a` and `b` of the buffer. */
function compareHeads(heads: Uint8Array, a: number, b: number): number {
  for (let i = 0; i < HEAD_BYTES; i++) {
    const difference = (heads[a + i] ?? 0) - (heads[b + i] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}

function xorInto(digest: Uint8Array, id: Id): void {
  const bytes = fromHex(id)
  for (let i = 0; i < digest.length; i++) digest[i] = (digest[i] ?? 0) ^ (bytes[i] ?? 0)
}
