/**
 * Maps 32-bit fingerprints to positive numbers, in two levels. New entries go to the first level,
 * which is small enough to stay in the cache. When one of its buckets is full, its entries move to
 * the second level together, so that one write serves many entries. Bloom filters for each bucket
 * of the second level answer most searches for absent entries without reading the bucket.
 */
import type { RowGroup } from './catalog.js'
import { PAGE_WORDS } from './page-file.js'
import type { Rows } from './rows.js'

/**
 * A bucket is a page. It holds its number of entries, the number of trailing fingerprint bits that
 * they share, and slots with open addressing. A slot holds a fingerprint and its number.
 */
const [COUNT, DEPTH, FIRST_SLOT] = [0, 1, 2]
const SLOTS = (PAGE_WORDS - FIRST_SLOT) / 2
const MAX_ENTRIES = 400
const FILTER_WORDS = 64
const EMPTY_FILTER = new Uint32Array(FILTER_WORDS)
/**
 * A full bucket's filter passes a tenth of the absent entries, so a second one follows it. With
 * more buckets than this, the first filters need the cache, and the second ones are abandoned.
 */
const MAX_BUCKETS_WITH_TWO_FILTERS = 32_768
/** A transaction is looked up several times on its way, so its bucket should stay that long. */
const CACHED_OLD_BUCKETS = 256

export class HashIndex {
  readonly #recent: Level
  readonly #old: Level

  /** The first level may take about the fraction `share` of the cache. */
  constructor(
    private readonly tables: RowGroup,
    private readonly share: number,
  ) {
    this.#recent = new Level(tables.hotRows('recent-directory'), tables.hotRows('recent', PAGE_WORDS))
    this.#old = new Level(
      tables.hotRows('old-directory'),
      tables.rows('old', PAGE_WORDS, CACHED_OLD_BUCKETS),
      ['filters', 'second-filters'].map((name) => tables.hotRows(name, FILTER_WORDS)),
    )
  }

  /** Returns the number with this fingerprint that `matches` accepts, or 0. */
  find(fingerprint: number, matches: (number: number) => boolean): number {
    return this.#recent.find(fingerprint, matches) || this.#old.find(fingerprint, matches)
  }

  add(fingerprint: number, number: number): void {
    const recent = this.#recent
    while (!recent.tryAdd(fingerprint, number)) {
      if (recent.buckets.length < this.share * this.tables.catalog.cache.capacity) recent.split(fingerprint)
      else this.#moveDown(recent.empty(recent.bucketOf(fingerprint)))
    }
  }

  /** Adds the entries of a full bucket to the second level, visiting each bucket there once. */
  #moveDown(page: Uint32Array): void {
    const [old, order] = [this.#old, new Uint32Array(MAX_ENTRIES)]
    // The ranks may overflow, which affects only the order.
    for (let slot = FIRST_SLOT, i = 0; slot < PAGE_WORDS; slot += 2)
      if (page[slot + 1] !== 0) order[i++] = PAGE_WORDS * old.bucketOf((page[slot] as number) | 0) + slot
    for (const rank of order.sort()) {
      const slot = rank & (PAGE_WORDS - 1)
      while (!old.tryAdd((page[slot] as number) | 0, page[slot + 1] as number)) old.split(page[slot] as number)
    }
  }
}

/** A table with extendible hashing: a full bucket splits by itself, so there is no long pause. */
class Level {
  /** `directory` holds the bucket for each value of the trailing bits of a fingerprint. */
  constructor(
    private readonly directory: Rows,
    readonly buckets: Rows,
    private readonly filters: Rows[] = [],
  ) {}

  #filtersInUse(): number {
    return Math.min(this.filters.length, this.buckets.length > MAX_BUCKETS_WITH_TWO_FILTERS ? 1 : 2)
  }

  bucketOf(fingerprint: number): number {
    return this.directory.at(fingerprint & (this.directory.length - 1))
  }

  find(fingerprint: number, matches: (number: number) => boolean): number {
    const { buckets, filters } = this
    const bucket = this.bucketOf(fingerprint)
    const mixed = mix(fingerprint)
    for (let i = 0, hash = mixed; i < this.#filtersInUse(); i++, hash = mix(hash))
      if ((~(filters[i] as Rows).at(bucket, hash & (FILTER_WORDS - 1)) & filterBitsOf(hash)) !== 0) return 0
    let page = buckets.view(bucket)
    for (let slot = FIRST_SLOT + 2 * (mixed % SLOTS); page[slot + 1] !== 0; slot = slotAfter(slot)) {
      if (page[slot] !== fingerprint >>> 0) continue
      const number = page[slot + 1] as number
      if (matches(number)) return number
      page = buckets.view(bucket)
    }
    return 0
  }

  /** Returns false if the fingerprint's bucket is full. */
  tryAdd(fingerprint: number, number: number): boolean {
    const { buckets, filters } = this
    const bucket = this.bucketOf(fingerprint)
    const page = buckets.view(bucket, true)
    if (page[COUNT] === MAX_ENTRIES) return false
    const mixed = mix(fingerprint)
    let slot = FIRST_SLOT + 2 * (mixed % SLOTS)
    while (page[slot + 1] !== 0) slot = slotAfter(slot)
    page[slot] = fingerprint
    page[slot + 1] = number
    page[COUNT] = (page[COUNT] as number) + 1
    for (let i = 0, hash = mixed; i < this.#filtersInUse(); i++, hash = mix(hash))
      filters[i]?.setBits(bucket, hash & (FILTER_WORDS - 1), filterBitsOf(hash))
    return true
  }

  /** Removes the entries of a bucket, and returns a copy of the bucket as it was. */
  empty(bucket: number): Uint32Array {
    const before = this.buckets.view(bucket).slice()
    this.buckets.view(bucket, true).fill(0, FIRST_SLOT)[COUNT] = 0
    for (let i = 0; i < this.#filtersInUse(); i++) this.filters[i]?.write(bucket, EMPTY_FILTER)
    return before
  }

  /** Divides the entries of a fingerprint's bucket between it and a new bucket by one more bit. */
  split(fingerprint: number): void {
    const bucket = this.bucketOf(fingerprint)
    const { buckets, directory } = this
    const [added, depth] = [buckets.length, buckets.at(bucket, DEPTH)]
    const bit = 2 ** depth
    if (bit >= directory.length) directory.write(bit, directory.read(0, new Uint32Array(bit)))
    for (let i = bit + (fingerprint & (bit - 1)); i < directory.length; i += 2 * bit) directory.put(i, 0, added)
    for (const half of [bucket, added]) buckets.put(half, DEPTH, depth + 1)
    const page = this.empty(bucket)
    for (let slot = FIRST_SLOT; slot < PAGE_WORDS; slot += 2)
      if (page[slot + 1] !== 0) this.tryAdd((page[slot] as number) | 0, page[slot + 1] as number)
  }
}

/** Returns 30 bits that depend on the leading bits, in which the entries of a bucket differ. */
function mix(fingerprint: number): number {
  const product = Math.imul(fingerprint ^ (fingerprint >>> 16), 0x85ebca6b)
  return (product ^ (product >>> 15)) & 0x3fffffff
}

function filterBitsOf(mixed: number): number {
  return (1 << (mixed >>> 15)) | (1 << (mixed >>> 20)) | (1 << (mixed >>> 25))
}

function slotAfter(slot: number): number {
  return slot + 2 < PAGE_WORDS ? slot + 2 : FIRST_SLOT
}
