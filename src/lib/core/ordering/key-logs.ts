/**
 * The logs of executed batches, one for each dependency key (protocol.md, *Execution*), with their
 * heights and hash chains. They are the same at every signer and peer. Computes what follows from
 * them, such as the orderDigest. `log-store.ts` stores them, and `execution.ts` decides what is
 * executed next.
 */
import { compareText, fromHex, type Id, toHex } from '../../base/bytes.js'
import { CborWriter } from '../../base/cbor-writer.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256Id, statementId } from '../../base/hash.js'
import { isChange } from '../model/dependency-keys.js'
import type { History } from '../model/history.js'
import type { Heights } from '../model/view.js'
import {
  ChainLinks,
  HEAD_BYTES,
  type LatestHeads,
  type LogStore,
  LogsInMaps,
  type MakeLogStore,
  NO_HEAD,
  writeHead,
} from './log-store.js'

/** How far logs reach: the keys with their heights, in no fixed order. */
export interface Reach {
  readonly size: number
  page(from: number, to: number): [key: string, height: number][]
}

/** The logs as they were before some batches. */
export interface Earlier {
  /** How far the logs of these batches' keys reached. */
  heights: Heights
  /**
   * The SHA-256 of the heads of all keys, ascending: equal exactly if all logs are. It takes a
   * fraction of the time of the orderDigest.
   */
  digest: Id
}

/** The keys of the batches whose heights are remembered: those of some hundred large ones. */
const KEYS_ASKED = 64 * 1024

export class KeyLogs implements History {
  readonly store: LogStore
  readonly #places = new Map<Id, number>()
  /** The places of batches without keys. */
  readonly #keyless: number[] = []
  /**
   * The height of each key when the present epoch began, and at each change that may begin the next
   * one (protocol/epochs.md).
   */
  ground: Heights = new Map()
  readonly #atChange = new Map<Id, Heights>()
  #ofAnyEpoch: History | undefined
  /**
   * The heights that were asked for last, the oldest first. Callers ask once for each transaction
   * of a batch, and each new batch on a busy key asks for all that were executed there lately.
   */
  readonly #asked = new Map<Id, Heights>()
  #askedKeys = 0
  /** How many batches were executed before the known ones. */
  first = 0
  #begun: Parameters<KeyLogs['beginBehind']> | undefined
  /** The known executed batches, in this signer's order of execution. */
  readonly executed: Id[] = []
  readonly #digest = new Uint8Array(32)
  #orderDigest: Id | undefined
  /** What `without` gave since the last batch, by the batches left out. */
  readonly #earlier = new Map<string, Earlier>()

  constructor(
    private readonly clusterId: Id,
    private readonly make: MakeLogStore = (chain) => new LogsInMaps(chain),
  ) {
    this.store = make({ idOf: (batch) => this.executed[batch] ?? '', links: new ChainLinks(clusterId) })
  }

  /** The log of a key is known from above this height on; `head` is the head there. */
  beginAt(key: string, height: number, head: Uint8Array): void {
    this.store.beginAt(key, height, head)
    this.#orderDigest = undefined
  }

  /**
   * Sets where the known logs begin, after `beginAt` for all keys. `change`: the change of the
   * signers that was executed last before; `executed`: how many batches were executed by then;
   * `digest`: the exclusive or of their ids.
   */
  beginBehind(change: Id, executed: number, digest: Id): void {
    this.first = executed
    this.#begun = [change, executed, digest]
    this.#digest.set(fromHex(digest))
    this.#atChange.set(change, this.#heights())
  }

  /** The change of the signers behind which the known batches begin, if some are not known. */
  get forgotten(): Id[] {
    return this.#begun ? [this.#begun[0]] : []
  }

  /** Empty logs that begin where these do. */
  anew(): KeyLogs {
    const logs = new KeyLogs(this.clusterId, this.make)
    if (!this.#begun) return logs
    for (const key of this.store.keys()) {
      const height = this.store.beginOf(key)
      if (height > 0) logs.beginAt(key, height, this.headOf(key, height))
    }
    logs.beginBehind(...this.#begun)
    return logs
  }

  /** Puts a batch at the end of the log of each of its keys. */
  append(batchId: Id, keys: readonly string[]): void {
    if (keys.length === 0) this.#keyless.push(this.count)
    this.#places.set(batchId, this.count)
    this.executed.push(batchId)
    this.store.append(keys)
    xorInto(this.#digest, batchId)
    this.#orderDigest = undefined
    this.#earlier.clear()
    if (isChange(keys)) this.#atChange.set(batchId, this.#heights())
  }

  /**
   * The epoch after a change begins. Views that reach less far than the change are of earlier
   * epochs.
   */
  beginEpoch(change: Id): void {
    for (const [before, heights] of this.#atChange) {
      this.ground = heights
      this.#atChange.delete(before)
      if (before === change) return
    }
  }

  /** The same logs, for reading what was decided in earlier epochs. */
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
    if (this.ground.size === 0) return false
    for (const key of isChange(keys) ? this.ground.keys() : keys)
      if ((heights.get(key) ?? 0) < (this.ground.get(key) ?? 0)) return true
    return false
  }

  /** How many batches were executed. */
  get count(): number {
    return this.first + this.executed.length
  }

  /** The known batches at the places from `place` up to, not including, `end`, counted from 0. */
  from(place: number, end = this.count): Id[] {
    return this.executed.slice(Math.max(0, place - this.first), Math.max(0, end - this.first))
  }

  heightOf(key: string): number {
    return this.store.heightOf(key)
  }

  differing(keys: readonly string[], heights: Heights): readonly string[] {
    return this.store.differing?.(keys, heights) ?? keys
  }

  batchAt(key: string, height: number): Id | undefined {
    const batch = this.store.batchAt(key, height)
    return batch === undefined ? undefined : this.executed[batch]
  }

  /**
   * The known batches on these keys above these heights, each once: key by key, in the order of
   * their logs. `most`: how many heights are looked at.
   */
  *above(keys: readonly string[], heights: Heights, most = Number.POSITIVE_INFINITY): Iterable<Id> {
    for (const batch of this.store.above(keys, heights, most)) yield this.executed[batch] ?? ''
  }

  /** The place of an executed batch in this signer's order of execution, from 0. */
  placeOf(batchId: Id): number | undefined {
    return this.#places.get(batchId)
  }

  /** The heights of an executed batch on its keys. */
  heightsOf(batchId: Id): Heights | undefined {
    const place = this.#places.get(batchId)
    if (place === undefined) return undefined
    return this.#asked.get(batchId) ?? this.#remembered(batchId, this.store.heightsOf(place - this.first))
  }

  #remembered(batchId: Id, heights: Heights): Heights {
    this.#asked.set(batchId, heights)
    this.#askedKeys += heights.size
    for (const [oldest, { size }] of this.#asked) {
      if (this.#askedKeys <= KEYS_ASKED || oldest === batchId) break
      this.#asked.delete(oldest)
      this.#askedKeys -= size
    }
    return heights
  }

  /** The keys of an executed batch, sorted. */
  keysOf(batchId: Id): string[] {
    return [...(this.heightsOf(batchId)?.keys() ?? [])]
  }

  /** The batches without keys that were executed from a place on. */
  keylessFrom(place: number): Id[] {
    return this.#keyless.flatMap((at) => (at < place ? [] : (this.executed[at - this.first] ?? [])))
  }

  isBelow(batchId: Id, heights: Heights): boolean {
    const own = this.heightsOf(batchId)
    if (!own) return false
    // A batch may have thousands of keys, and a view may reach above 0 on one of them alone.
    const [fewer, more] = own.size < heights.size ? [own, heights] : [heights, own]
    for (const key of fewer.keys()) if (more.has(key) && (heights.get(key) ?? 0) >= (own.get(key) ?? 0)) return true
    return false
  }

  /** The head of a key's chain, at its end or at a height that it reached. */
  headOf(key: string, height: number = this.heightOf(key)): Uint8Array {
    return height < 1 || height > this.heightOf(key) ? NO_HEAD : this.store.headOf(key, height)
  }

  /**
   * The heads at these heights, or at the end of logs that are shorter. Equal heads mean equal logs
   * up to there. Keys without executed batches are left out.
   */
  headsAt(heights: Heights): Map<string, { height: number; head: Id }> {
    const heads = new Map<string, { height: number; head: Id }>()
    for (const [key, asked] of heights) {
      const height = Math.min(asked, this.heightOf(key))
      if (height > 0) heads.set(key, { height, head: toHex(this.headOf(key, height)) })
    }
    return heads
  }

  /** How many entries have no head yet. */
  get unhashed(): number {
    return this.store.unhashed
  }

  /** Computes heads until it is time to stop. Returns whether all are done. */
  hash(isTime: () => boolean): boolean {
    return this.store.hash(isTime)
  }

  /** The latest computed heads, for the next start; undefined if it does not need them. */
  latestHeads(): LatestHeads | undefined {
    const latest = this.store.latestHeads?.()
    return latest && { ...latest, executed: this.first + latest.executed }
  }

  /**
   * Restores the latest heads of these logs, which had at most as many entries then. Does nothing
   * where they are from before the known batches.
   */
  restoreLatestHeads(latest: LatestHeads): void {
    if (latest.executed > this.first)
      this.store.restoreLatestHeads?.({ ...latest, executed: latest.executed - this.first })
  }

  keys(): string[] {
    return this.store.keys().sort(compareText)
  }

  /** How far all logs reach now. It can be read later, when they are longer. */
  reach(): Reach {
    const heights = this.store.heights()
    return {
      size: heights.length,
      page: (from, to) =>
        this.store.keys(from, Math.min(to, heights.length)).map((key, i) => [key, heights[from + i] ?? 0]),
    }
  }

  #heights(): Heights {
    return new Map(this.store.keys().map((key) => [key, this.heightOf(key)]))
  }

  /** The digest of all keys with their heads: equal exactly if all key logs are equal. */
  get orderDigest(): Id {
    this.#orderDigest ??= this.orderDigestAt((key) => this.heightOf(key))
    return this.#orderDigest
  }

  /** The orderDigest at the time when the logs had these heights; 0: the key had none. */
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

  /** The logs without these batches, if they were executed last. */
  without(later: readonly Id[]): Earlier {
    return getOrAdd(this.#earlier, [...later].sort().join(), () => {
      const heights = new Map<string, number>()
      for (const batchId of later)
        for (const key of this.keysOf(batchId)) heights.set(key, (heights.get(key) ?? this.heightOf(key)) - 1)
      return { heights, digest: this.#headsDigest(heights) }
    })
  }

  /** `heights`: where the logs of some keys end for it. */
  #headsDigest(heights: Heights): Id {
    this.hash(() => false)
    const latest = this.store.latestHeads?.()
    const keys = latest?.keys ?? this.store.keys()
    const heads = latest?.heads ?? new Uint8Array(HEAD_BYTES * keys.length)
    const places: number[] = []
    for (const [i, key] of keys.entries()) {
      const height = heights.get(key)
      if (!latest || height !== undefined) heads.set(this.headOf(key, height), HEAD_BYTES * i)
      if (height !== 0) places.push(HEAD_BYTES * i)
    }
    const sorted = new Uint8Array(HEAD_BYTES * places.length)
    for (const [i, place] of places.sort((a, b) => compareHeads(heads, a, b)).entries())
      sorted.set(heads.subarray(place, place + HEAD_BYTES), HEAD_BYTES * i)
    return sha256Id(sorted)
  }

  /**
   * The exclusive or of all executed ids: a cheap hint whether two signers executed the same
   * batches.
   */
  get executedDigest(): Id {
    return toHex(this.#digest)
  }

  /** The executedDigest after the first `count` batches; those after them must be known. */
  digestAt(count: number): Id {
    const digest = this.#digest.slice()
    for (const batchId of this.from(count)) xorInto(digest, batchId)
    return toHex(digest)
  }
}

/** Compares the heads that begin at two places. */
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
