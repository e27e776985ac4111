/**
 * Assigns consecutive numbers to ids, in order of arrival. Other tables index their data by these
 * numbers. The journal and the executor share one table of transaction ids, because ids are never
 * removed and membership has no meaning by itself.
 */
import { type Id, putId, toHex } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import type { IdList } from '../core/ordering/tables.js'
import type { RowGroup } from './catalog.js'
import { HashIndex } from './hash-index.js'
import type { Rows } from './rows.js'

export const ID_WORDS = 8
const ID_BYTES = 4 * ID_WORDS
/** The id that is being looked up or copied. */
const words = new Uint32Array(ID_WORDS)
const bytes = new Uint8Array(words.buffer)

export function readId(rows: Rows, row: number): Id {
  rows.read(row, words)
  return toHex(bytes)
}

export function writeId(rows: Rows, row: number, id: Id): void {
  decode(id)
  rows.write(row, words)
}

/** A text that is not an id must not leave the previous id in place. */
function decode(id: Id): void {
  for (let i = 0; i < ID_WORDS; i++) words[i] = -1
  if (id.length === 2 * ID_BYTES) putId(id, bytes, 0)
}

export class IdTable {
  protected readonly rows: Rows
  /** Maps the fingerprint of an id to its number + 1. */
  readonly #index: HashIndex
  readonly #secret: number
  readonly #lists = new WeakMap<readonly Id[], Uint32Array>()
  /** The argument and result of the last call of `addAll`. */
  #latest: { ids: Uint8Array; numbers: Uint32Array } | undefined
  /** While the index is deferred, the number of the first id that it lacks. */
  #unindexedFrom: number | undefined

  /** By default, the latest 32,768 ids are cached, and their index takes an eighth of the cache. */
  constructor(tables: RowGroup, cachedPages = 256, share = 1 / 8) {
    this.rows = tables.rows('ids', ID_WORDS, cachedPages)
    this.#index = new HashIndex(tables, share)
    this.#secret = tables.state({ secret: (tables.catalog.secret[0] ?? 0) | 0 }).secret
  }

  get size(): number {
    return this.rows.length
  }

  /**
   * Lets `addAll` assume that its ids are new, and index them only at the next search. The index is
   * most of the cost of a restore. Use this only for a table that is never saved.
   */
  deferIndex(): void {
    this.#unindexedFrom ??= this.size
  }

  #completeIndex(): void {
    for (let number = this.#unindexedFrom ?? this.size; number < this.size; number++) {
      this.rows.read(number, words)
      const fingerprint = this.#fingerprint()
      // A forged history may repeat an id more often than a bucket can hold.
      if (this.#index.find(fingerprint, this.#matches) === 0) this.#index.add(fingerprint, number + 1)
    }
    this.#unindexedFrom = undefined
  }

  get(id: Id): number | undefined {
    this.#completeIndex()
    decode(id)
    const after = this.#index.find(this.#fingerprint(), this.#matches)
    return after === 0 ? undefined : after - 1
  }

  /** Returns the number of an id, adding the id if it is new. */
  add(id: Id): number {
    this.#completeIndex()
    decode(id)
    return this.#addDecoded()
  }

  /** Like `add`, for a batch's ids. The result is cached per array, which must not change. */
  of(ids: readonly Id[]): Uint32Array {
    let numbers = this.#lists.get(ids)
    if (!numbers) {
      numbers = new Uint32Array(ids.length)
      for (let i = 0; i < ids.length; i++) numbers[i] = this.add(ids[i] ?? '')
      this.#lists.set(ids, numbers)
    }
    return numbers
  }

  /** Like `of`, for concatenated ids. The journal and the executor pass the same ones in turn. */
  addAll(ids: Uint8Array): Uint32Array {
    if (this.#latest?.ids === ids) return this.#latest.numbers
    const numbers = new Uint32Array(ids.length / ID_BYTES)
    const all = new Uint32Array(new Uint8Array(ids).buffer)
    if (this.#unindexedFrom !== undefined) {
      for (let i = 0; i < numbers.length; i++) numbers[i] = this.size + i
      this.rows.write(this.size, all)
    } else
      for (let i = 0; i < numbers.length; i++) {
        for (let at = 0; at < ID_WORDS; at++) words[at] = all[ID_WORDS * i + at] as number
        numbers[i] = this.#addDecoded()
      }
    this.#latest = { ids, numbers }
    return numbers
  }

  idOf(number: number): Id {
    return readId(this.rows, number)
  }

  /** Yields the ids that start with this prefix of lower-case hex digits. */
  *beginningWith(prefix: string): IterableIterator<Id> {
    const [first = 0, mask = 0] = [prefix, 'f'.repeat(prefix.length)].map((digits) => {
      decode(digits.padEnd(2 * ID_BYTES, '0'))
      return words[0]
    })
    for (let number = 0; number < this.size; number++) {
      const id = ((this.rows.at(number) ^ first) & mask) === 0 ? this.idOf(number) : undefined
      if (id?.startsWith(prefix)) yield id
    }
  }

  #addDecoded(): number {
    const fingerprint = this.#fingerprint()
    const after = this.#index.find(fingerprint, this.#matches)
    if (after !== 0) return after - 1
    this.rows.write(this.size, words)
    this.#index.add(fingerprint, this.size)
    return this.size - 1
  }

  /** Ids are hashes, so a client cannot choose enough of their bits to cancel the secret. */
  #fingerprint(): number {
    let hash = this.#secret
    for (let i = 0; i < ID_WORDS; i++) hash = Math.imul(hash ^ (hash >>> 15) ^ (words[i] as number), 0x9e3779b1)
    hash = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b)
    return hash ^ (hash >>> 16)
  }

  readonly #matches = (after: number): boolean => {
    for (let i = 0; i < ID_WORDS; i++) if (this.rows.at(after - 1, i) !== words[i]) return false
    return true
  }
}

const CACHED_BATCH_IDS = 512

/** The ids of executed batches. Consensus asks about the same few many times, so it has a cache. */
export class BatchIds extends IdTable implements IdList {
  /** The latest answers of `get`, with −1 for an absent id. */
  readonly #answers = new Map<Id, number>()

  constructor(tables: RowGroup) {
    super(tables, 32, 1 / 128)
  }

  override get(id: Id): number | undefined {
    let number = this.#answers.get(id)
    if (number === undefined) {
      number = super.get(id) ?? -1
      dropOldest(this.#answers.set(id, number), CACHED_BATCH_IDS)
    }
    return number < 0 ? undefined : number
  }

  push(id: Id): void {
    const { size } = this
    if (this.add(id) < size) writeId(this.rows, size, id)
    this.#answers.delete(id)
  }
}
