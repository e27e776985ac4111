/**
 * The digest of a table in the state machine versions before `ledger/3`, `documents/4` and
 * `append/3`. Stored clusters keep these versions, so the value must never change.
 *
 * Entries are spread over 256 buckets by the hash of their key. The digest is the SHA-256 over the
 * table's name and the digests of the buckets, which are SHA-256 over their entries in
 * deterministic CBOR. A few hundred changes touch nearly all buckets, so a digest can cost as much
 * as hashing the whole table. It is therefore computed only on request, one bucket at a time.
 */
import { utf8 } from '../../base/bytes.js'
import { CborWriter } from '../../base/cbor-writer.js'
import { type Codec, toCbor } from '../../base/codec.js'
import { sha256 } from '../../base/hash.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { type Entry, type TableDigest, valuesOf } from './table-digest-interface.js'

const BUCKETS = 256
/** The number of new entries that one step assigns to their buckets. */
const ENTRIES_PER_STEP = 1024

interface Bucket<V> {
  entries: Entry<V>[]
  digest: Uint8Array | undefined
}

/**
 * For each entry that has changed since a capture began, its value at that time. The value is
 * undefined if the entry did not exist yet.
 */
type EarlierValues<V> = Map<Entry<V>, V | undefined>

export class FixedBucketsDigest<V extends object> implements TableDigest<V> {
  readonly #buckets: Bucket<V>[] = Array.from({ length: BUCKETS }, () => ({ entries: [], digest: undefined }))
  /** New entries that have no bucket yet. */
  #unplaced: Entry<V>[] = []
  readonly #captures: EarlierValues<V>[] = []
  /** Nothing is hashed ahead, because the next batch would make most of that work useless. */
  readonly unhashed = 0

  /** `name` separates the digests of different kinds of tables. `codec` encodes a bucket. */
  constructor(
    private readonly name: string,
    private readonly codec: Codec<Map<string, V>>,
  ) {}

  add(entry: Entry<V>): void {
    this.#unplaced.push(entry)
    for (const earlier of this.#captures) earlier.set(entry, undefined)
  }

  beforeChange(entry: Entry<V>): void {
    const bucket = entry.group as Bucket<V> | undefined
    if (bucket) bucket.digest = undefined
    // A shallow copy is enough: callers replace a value's fields, but do not mutate them.
    for (const earlier of this.#captures) if (!earlier.has(entry)) earlier.set(entry, { ...entry.value })
  }

  remove(entries: ReadonlySet<Entry<V>>): void {
    this.#unplaced = this.#unplaced.filter((entry) => !entries.has(entry))
    for (const entry of entries) {
      // A capture that is in progress still needs the entry, and finds it by its bucket.
      entry.group ??= this.#bucketOf(entry)
      this.beforeChange(entry)
    }
    for (const bucket of this.#buckets) bucket.entries = bucket.entries.filter((entry) => !entries.has(entry))
  }

  hash(): boolean {
    return true
  }

  capture(): Steps<Uint8Array> {
    const earlier: EarlierValues<V> = new Map()
    this.#captures.push(earlier)
    return this.#digestWith(earlier)
  }

  *#digestWith(earlier: EarlierValues<V>): Steps<Uint8Array> {
    const digests: Uint8Array[] = []
    try {
      for (let entry = this.#unplaced.pop(), placed = 1; entry; entry = this.#unplaced.pop(), placed++) {
        this.#place(entry)
        if (placed % ENTRIES_PER_STEP === 0) yield
      }
      for (const bucket of this.#buckets) {
        digests.push(this.#bucketDigest(bucket, earlier))
        yield
      }
    } finally {
      this.#captures.splice(this.#captures.indexOf(earlier), 1)
    }
    const writer = new CborWriter()
    writer.list(1 + digests.length)
    writer.text(this.name)
    for (const digest of digests) writer.bytes(digest)
    return sha256(writer.endTransient())
  }

  #bucketOf({ key }: Entry<V>): Bucket<V> {
    return this.#buckets[sha256(utf8(key))[0] ?? 0] as Bucket<V>
  }

  #place(entry: Entry<V>): void {
    const bucket = this.#bucketOf(entry)
    bucket.entries.push(entry)
    bucket.digest = undefined
    entry.group = bucket
  }

  /** Returns the digest that a bucket had when the capture began. */
  #bucketDigest(bucket: Bucket<V>, earlier: EarlierValues<V>): Uint8Array {
    const changed = [...earlier].filter(([{ group }]) => group === bucket)
    if (changed.length === 0) {
      bucket.digest ??= sha256(toCbor(this.codec, valuesOf(bucket.entries)))
      return bucket.digest
    }
    const values = valuesOf(bucket.entries)
    // Delete first, because a key may have been removed and then added again as a new entry.
    for (const [{ key }] of changed) values.delete(key)
    for (const [{ key }, value] of changed) if (value) values.set(key, value)
    return sha256(toCbor(this.codec, values))
  }
}
