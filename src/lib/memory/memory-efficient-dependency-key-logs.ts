/**
 * The key logs in typed arrays, because a cluster may have very many keys and a process many
 * signers. Old entries move to a spill file. This class behaves like `LogsInMaps`.
 */
import { invariant } from '../base/errors.js'
import type { KeyLogs } from '../core/ordering/dependency-key-logs.js'
import {
  type Chain,
  HEAD_BYTES,
  type LatestHeads,
  type LogStore,
} from '../core/ordering/storage-for-dependency-key-logs.js'
import type { KeyTable } from './assign-numbers-to-dependency-keys.js'
import { OrderDigestInput } from './cached-input-for-order-digest.js'
import { LogEntries } from './dependency-key-log-entries.js'
import { KeyChains } from './hash-chain-per-dependency-key.js'
import type { SpillFile } from './spill-file.js'

/**
 * How many sequentially computed hash chain links cost as much as one link of a single key, whose
 * batch may be anywhere in memory.
 */
const RANDOM_ACCESS_COST = 256
/** `hash` checks its time budget after this many entries. */
const ENTRIES_PER_TIME_CHECK = 256

/** Returns the store behind a node's key logs, which must be the compact one. */
export function compactKeyLogsOf({ store }: KeyLogs): CompactKeyLogs {
  invariant(store instanceof CompactKeyLogs, 'the logs of a process are in flat memory')
  return store
}

export class CompactKeyLogs implements LogStore {
  readonly table: KeyTable
  readonly #chain: Chain
  readonly #entries: LogEntries
  readonly #heads: KeyChains
  readonly #orderBytes = new OrderDigestInput()
  /**
   * The work spent on the heads of single keys since all heads were last computed, in hash chain
   * links.
   */
  #randomAccessCost = 0

  /**
   * `table` numbers the keys, and may be shared by several logs. `spill` is a file for old entries.
   */
  constructor(chain: Chain, table: KeyTable, spill?: SpillFile) {
    this.table = table
    this.#chain = chain
    this.#entries = new LogEntries(spill)
    this.#heads = new KeyChains(chain.links, spill)
  }

  get size(): number {
    return this.#entries.keys.length
  }

  keys(from?: number, to?: number): string[] {
    return this.#entries.keys.slice(from, to).map((key) => this.table.keyOf(key))
  }

  beginAt(key: string, height: number, head: Uint8Array): void {
    const number = this.table.add(key)
    this.#entries.beginAt(number, height)
    this.#heads.beginAt(number, height, head)
  }

  beginOf(key: string): number {
    return this.#heads.firstHeightOf(this.#numberOf(key))
  }

  append(keys: readonly string[]): void {
    this.#entries.append(this.table.of(keys))
  }

  heightOf(key: string): number {
    return this.#entries.heights.at(this.#numberOf(key))
  }

  heightAfter(key: string, batches: number): number {
    const number = this.#numberOf(key)
    return this.#entries.heightBefore(number, this.#entries.beginOf(batches)) ?? this.#heads.firstHeightOf(number)
  }

  differing(keys: readonly string[], heights: ReadonlyMap<string, number>): string[] {
    const [numbers, wanted] = [this.table.of(keys), this.table.heightsIn(heights, keys)]
    return keys.filter((_, i) => this.#entries.heights.at(numbers[i] ?? 0) !== wanted[i])
  }

  batchAt(key: string, height: number): number | undefined {
    const entry = this.#entries.at(this.#numberOf(key), height)
    return entry < 0 ? undefined : this.#entries.batchOf(entry)
  }

  *above(keys: readonly string[], heights: ReadonlyMap<string, number>, limit: number): Iterable<number> {
    const [numbers, known] = [this.table.of(keys), this.table.heightsIn(heights, keys)]
    const found = new Set<number>()
    let batch = -1
    for (const [i, key] of numbers.entries()) {
      const top = this.#entries.heights.at(key)
      for (let height = Math.max(known[i] ?? 0, this.#heads.firstHeightOf(key)) + 1; height <= top; height++) {
        if (limit-- <= 0) return
        const entry = this.#entries.at(key, height)
        // Shortcut: the entry usually belongs to the same batch as the previous one.
        if (batch >= 0 && entry >= this.#entries.beginOf(batch) && entry < this.#entries.endOf(batch)) continue
        batch = this.#entries.batchOf(entry)
        if (!found.has(batch)) yield batch
        found.add(batch)
      }
    }
  }

  heightsOf(batch: number): ReadonlyMap<string, number> {
    const heights = new Map<string, number>()
    for (let entry = this.#entries.beginOf(batch); entry < this.#entries.endOf(batch); entry++)
      heights.set(this.table.keyOf(this.#entries.keyOf(entry)), this.#entries.heightOf(entry))
    return heights
  }

  /** Returns the number of a key in the key table, or −1 if the key is unknown. */
  #numberOf(key: string): number {
    return this.table.get(key) ?? -1
  }

  headOf(key: string, height: number): Uint8Array {
    const number = this.#numberOf(key)
    this.#randomAccessCost += RANDOM_ACCESS_COST * Math.max(0, height - this.#heads.heightOf(number))
    if (this.#randomAccessCost > this.unhashed) this.hash(() => false)
    const below = () => this.#heads.below(number, height, (at) => this.#entries.at(number, at))
    let [from, head] = below() ?? this.#recomputeAll(below)
    while (from < height)
      head = this.#chain.links.after(head, key, ++from, this.#chain.idOf(this.batchAt(key, from) ?? -1))
    return head
  }

  /**
   * Recomputes all hash chains from their start. That is needed when only the latest heads were
   * restored and an older head is requested, which is rare.
   */
  #recomputeAll<T>(below: () => T | undefined): T {
    this.#heads.resetHeads(this.#entries.keys)
    this.hash(() => false)
    const found = below()
    invariant(found, 'a head is known below every height once all are worked out')
    return found
  }

  encodedHeads(heightOf: (key: string) => number): Uint8Array[] {
    this.#orderBytes.add(this.keys(this.#orderBytes.size))
    return this.#orderBytes.at(heightOf, (key, height) => this.headOf(key, height))
  }

  get unhashed(): number {
    return this.#entries.length - this.#heads.entries
  }

  /** The number of log entries whose chain heads have been computed. */
  get hashed(): number {
    return this.#heads.entries
  }

  /**
   * Extends the hash chains until `isTime` returns true, and returns whether all are complete. It
   * goes batch by batch for memory locality, and can take seconds for a long log.
   */
  hash(isTime: () => boolean): boolean {
    let batch = this.#entries.batchOf(this.hashed)
    for (let links = 0; this.unhashed > 0; ) {
      if (links >= ENTRIES_PER_TIME_CHECK) {
        if (isTime()) return false
        links = 0
      }
      while (this.#entries.endOf(batch) <= this.hashed) batch++
      const keys = this.#entries.keysOf(this.hashed, this.#entries.endOf(batch))
      this.#heads.add(keys, (key) => this.table.keyOf(key), this.#chain.idOf(batch))
      links += keys.length
    }
    this.#randomAccessCost = 0
    return true
  }

  /** The number of saved chain heads. One is saved at every sixteenth height of each key. */
  get marked(): number {
    return this.#heads.marked
  }

  /**
   * Exports the computed chain heads for the checkpoint. `heads` holds the number of hashed
   * entries, then the heights and heads of the keys in the order in which their logs started.
   * `marks` holds the saved heads from number `since` on.
   */
  keptHeads(since: number): { heads: Uint32Array; marks: Uint32Array } {
    const { entries, heights, heads } = this.#heads.kept(this.#entries.keys)
    const all = new Uint32Array(1 + heights.length + heads.length)
    all[0] = entries
    all.set(heights, 1)
    all.set(heads, 1 + heights.length)
    return { heads: all, marks: this.#heads.marksFrom(since) }
  }

  /** Restores the chain heads that `keptHeads` exported before a restart. */
  restoreHeads(all: Uint32Array, marks: Iterable<Uint32Array>): void {
    const count = (all.length - 1) / (1 + HEAD_BYTES / 4)
    const keys = Uint32Array.from(this.#entries.keys.slice(0, count))
    const [heights, heads] = [all.subarray(1, 1 + count), all.subarray(1 + count)]
    this.#heads.restore({ entries: all[0] ?? 0, keys, heights, heads }, marks)
  }

  /** Exports only the latest head of each key, which takes far less space than `keptHeads`. */
  latestHeads(): LatestHeads {
    const { entries, keys, heights, heads } = this.#heads.kept(this.#entries.keys)
    const executed = this.#entries.batchOf(entries)
    return {
      executed,
      keys: Array.from(keys, (key) => this.table.keyOf(key)),
      heights: [...heights],
      heads: new Uint8Array(heads.buffer),
    }
  }

  restoreLatestHeads(latest: LatestHeads): void {
    this.#heads.restoreLatest(this.#entries.endOf(latest.executed - 1), this.table.of(latest.keys), latest)
  }
}
