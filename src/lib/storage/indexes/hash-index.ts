/**
 * Maps 32-bit fingerprints to positive numbers, in two levels. New entries go to the first level,
 * which is small enough to stay in the cache. When one of its buckets is full, its entries move to
 * the second level together, so that one write serves many entries. A Bloom filter for each bucket
 * of the second level answers most searches for absent entries without reading the bucket.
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
const EMPTY = new Uint32Array(PAGE_WORDS)
/** A transaction is looked up several times on its way, so its bucket should stay that long. */
const CACHED_OLD_BUCKETS = 256

type Entry = [fingerprint: number, number: number]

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
      tables.hotRows('filters', FILTER_WORDS),
    )
  }

  /** Returns the number with this fingerprint that `matches` accepts, or 0. */
  find(fingerprint: number, matches: (number: number) => boolean): number {
    return this.#recent.find(fingerprint, matches) || this.#old.find(fingerprint, matches)
  }

  add(fingerprint: number, number: number): void {
    const [recent, old] = [this.#recent, this.#old]
    const bucket = recent.bucketOf(fingerprint)
    if (recent.isFull(bucket) && recent.buckets.length >= this.share * this.tables.catalog.cache.capacity) {
      const entries = recent.empty(bucket)
      // Each bucket of the second level is then visited once.
      const order = new Float64Array(entries.map(([moved], i) => SLOTS * old.bucketOf(moved) + i)).sort()
      for (const rank of order) old.add(...(entries[rank % SLOTS] as Entry))
    }
    recent.add(fingerprint, number)
  }
}

/** A table with extendible hashing: a full bucket splits by itself, so there is no long pause. */
class Level {
  /** `directory` holds the bucket for each value of the trailing bits of a fingerprint. */
  constructor(
    private readonly directory: Rows,
    readonly buckets: Rows,
    private readonly filters?: Rows,
  ) {}

  bucketOf(fingerprint: number): number {
    return this.directory.at(fingerprint & (this.directory.length - 1))
  }

  isFull(bucket: number): boolean {
    return this.buckets.at(bucket, COUNT) >= MAX_ENTRIES
  }

  find(fingerprint: number, matches: (number: number) => boolean): number {
    const { buckets, filters } = this
    const bucket = this.bucketOf(fingerprint)
    const mixed = mix(fingerprint)
    if (filters && (~filters.at(bucket, mixed % FILTER_WORDS) & filterBitsOf(mixed)) !== 0) return 0
    for (let slot = FIRST_SLOT + 2 * (mixed % SLOTS); ; slot = slotAfter(slot)) {
      const number = buckets.at(bucket, slot + 1)
      if (number === 0 || (buckets.at(bucket, slot) === fingerprint && matches(number))) return number
    }
  }

  add(fingerprint: number, number: number): void {
    const { buckets, filters } = this
    let bucket = this.bucketOf(fingerprint)
    for (; this.isFull(bucket); bucket = this.bucketOf(fingerprint)) this.#split(bucket, fingerprint)
    const mixed = mix(fingerprint)
    let slot = FIRST_SLOT + 2 * (mixed % SLOTS)
    while (buckets.at(bucket, slot + 1) !== 0) slot = slotAfter(slot)
    buckets.put(bucket, slot, fingerprint)
    buckets.put(bucket, slot + 1, number)
    buckets.put(bucket, COUNT, buckets.at(bucket, COUNT) + 1)
    filters?.put(bucket, mixed % FILTER_WORDS, filters.at(bucket, mixed % FILTER_WORDS) | filterBitsOf(mixed))
  }

  /** Removes and returns the entries of a bucket. */
  empty(bucket: number): Entry[] {
    const { buckets, filters } = this
    const [depth, entries] = [buckets.at(bucket, DEPTH), [] as Entry[]]
    for (let slot = FIRST_SLOT; slot < PAGE_WORDS; slot += 2)
      if (buckets.at(bucket, slot + 1) !== 0) entries.push([buckets.at(bucket, slot), buckets.at(bucket, slot + 1)])
    buckets.write(bucket, EMPTY)
    buckets.put(bucket, DEPTH, depth)
    filters?.write(bucket, EMPTY.subarray(0, FILTER_WORDS))
    return entries
  }

  /** Divides the entries of a fingerprint's bucket between it and a new bucket by one more bit. */
  #split(bucket: number, fingerprint: number): void {
    const { buckets, directory } = this
    const [added, depth] = [buckets.length, buckets.at(bucket, DEPTH)]
    const bit = 2 ** depth
    if (bit >= directory.length) directory.write(bit, directory.read(0, new Uint32Array(bit)))
    for (let i = bit + (fingerprint % bit); i < directory.length; i += 2 * bit) directory.put(i, 0, added)
    for (const half of [bucket, added]) buckets.put(half, DEPTH, depth + 1)
    for (const entry of this.empty(bucket)) this.add(...entry)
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
