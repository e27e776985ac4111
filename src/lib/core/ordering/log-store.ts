/**
 * Holds the logs of keys: the interface, and a plain implementation in maps. A process that runs
 * for long passes in another one, which takes less memory (`lib/memory/flat-logs.ts`).
 */
import { concat, fromHex, type Id, putHex, utf8 } from '../../base/bytes.js'
import type { CborWriter } from '../../base/cbor-writer.js'
import { sha256 } from '../../base/hash.js'

export const HEAD_BYTES = 32
/** The head of an empty log. */
export const NO_HEAD = new Uint8Array(HEAD_BYTES)

/** Writes a key and a head of its log as they stand under the orderDigest. */
export function writeHead(to: CborWriter, key: string, head: Uint8Array): void {
  to.list(2)
  to.text(key)
  to.bytes(head)
}

/** The logs of all keys. Batches are numbers from 0, in the order in which they are appended. */
export interface LogStore {
  /** The number of keys with a log. */
  readonly size: number
  /** Keys in the order in which their logs began, from index `from` inclusive to `to` exclusive. */
  keys(from?: number, to?: number): string[]
  /** Begins the log of a key above this height and head. Only before any `append`. */
  beginAt(key: string, height: number, head: Uint8Array): void
  /** The height above which the log of a key begins. */
  beginOf(key: string): number
  /** Appends the next batch to the log of each of its keys. */
  append(keys: readonly string[]): void
  heightOf(key: string): number
  /** The heights of all keys, in the order of `keys`. */
  heights(): Uint32Array
  /** As in `History`. */
  differing?(keys: readonly string[], heights: ReadonlyMap<string, number>): readonly string[]
  /** The batch at a height of a key; undefined if none is known there. */
  batchAt(key: string, height: number): number | undefined
  /** As in `KeyLogs`. */
  above(keys: readonly string[], heights: ReadonlyMap<string, number>, most: number): Iterable<number>
  /** The heights of a batch on its keys. */
  heightsOf(batch: number): ReadonlyMap<string, number>
  /** The head of a key's chain at a height. */
  headOf(key: string, height: number): Uint8Array
  /**
   * The keys that have a height, sorted, each with its head there, in deterministic CBOR. Missing
   * if that is no faster than `headOf`.
   */
  encodedHeads?(heightOf: (key: string) => number): Uint8Array[]
  /** The number of entries without a head. */
  readonly unhashed: number
  /** Computes missing heads until `isTime` says to stop. Returns whether all are done. */
  hash(isTime: () => boolean): boolean
  /** The latest heads, to be restored after a restart; missing if that saves nothing. */
  latestHeads?(): LatestHeads
  restoreLatestHeads?(latest: LatestHeads): void
}

/** The heads of all keys that had one when the first `executed` batches were executed. */
export interface LatestHeads {
  executed: number
  keys: string[]
  heights: number[]
  /** 32 bytes each. */
  heads: Uint8Array
}

/** What a store needs to compute heads. */
export interface Chain {
  idOf(batch: number): Id
  links: ChainLinks
}

export type MakeLogStore = (chain: Chain) => LogStore

/** The links of the hash chains over key logs (protocol.md, *Execution*). */
export class ChainLinks {
  /** The bytes with which each link begins: tag and clusterId. */
  readonly #frame: Uint8Array
  /** Buffers in which links are hashed, by the length of the key. */
  readonly #buffers: Uint8Array[] = []

  constructor(clusterId: Id) {
    this.#frame = concat(utf8('musig/v1/key\0'), fromHex(clusterId))
  }

  /**
   * The next head of a chain: SHA-256 over "musig/v1/key\0", clusterId, key, height, previous head
   * and batchId.
   */
  after(head: Uint8Array, key: string, height: number, batchId: Id): Uint8Array {
    const name = utf8(key)
    let link = this.#buffers[name.length]
    if (!link) {
      link = concat(this.#frame, name, new Uint8Array(4 + 2 * HEAD_BYTES))
      this.#buffers[name.length] = link
    }
    const at = this.#frame.length + name.length
    link.set(name, this.#frame.length)
    for (let i = 0; i < 4; i++) link[at + i] = height >>> (24 - 8 * i)
    link.set(head, at + 4)
    putHex(batchId, 0, link, at + 4 + HEAD_BYTES)
    return sha256(link)
  }
}

interface Log {
  begin: number
  batches: number[]
  /** The computed heads, from height `begin` on. */
  heads: Uint8Array[]
}

export class LogsInMaps implements LogStore {
  readonly #logs = new Map<string, Log>()
  readonly #heights: ReadonlyMap<string, number>[] = []
  readonly unhashed = 0

  constructor(private readonly chain: Chain) {}

  get size(): number {
    return this.#logs.size
  }

  keys(from = 0, to = this.size): string[] {
    return [...this.#logs.keys()].slice(from, to)
  }

  beginAt(key: string, height: number, head: Uint8Array): Log {
    const log = { begin: height, batches: [], heads: [head] }
    this.#logs.set(key, log)
    return log
  }

  beginOf(key: string): number {
    return this.#logs.get(key)?.begin ?? 0
  }

  append(keys: readonly string[]): void {
    const heights = new Map<string, number>()
    for (const key of keys) {
      const log = this.#logs.get(key) ?? this.beginAt(key, 0, NO_HEAD)
      heights.set(key, log.begin + log.batches.push(this.#heights.length))
    }
    this.#heights.push(heights)
  }

  heightOf(key: string): number {
    const log = this.#logs.get(key)
    return log ? log.begin + log.batches.length : 0
  }

  heights(): Uint32Array {
    return Uint32Array.from(this.#logs.values(), ({ begin, batches }) => begin + batches.length)
  }

  batchAt(key: string, height: number): number | undefined {
    const log = this.#logs.get(key)
    return log?.batches[height - log.begin - 1]
  }

  above(keys: readonly string[], heights: ReadonlyMap<string, number>, most: number): Iterable<number> {
    const found = new Set<number>()
    for (const key of keys) {
      const { begin, batches } = this.#logs.get(key) ?? { begin: 0, batches: [] }
      const above = batches.slice(Math.max(0, (heights.get(key) ?? 0) - begin))
      for (const batch of above.slice(0, most)) found.add(batch)
      most = Math.max(0, most - above.length)
    }
    return found
  }

  heightsOf(batch: number): ReadonlyMap<string, number> {
    return this.#heights[batch] ?? new Map()
  }

  headOf(key: string, height: number): Uint8Array {
    const { begin, batches, heads } = this.#logs.get(key) ?? { begin: 0, batches: [], heads: [] }
    for (let at = heads.length; at <= height - begin; at++)
      heads.push(
        this.chain.links.after(heads[at - 1] ?? NO_HEAD, key, begin + at, this.chain.idOf(batches[at - 1] ?? -1)),
      )
    return heads[height - begin] ?? NO_HEAD
  }

  hash(): boolean {
    return true
  }
}
