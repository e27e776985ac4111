/**
 * A key-value table with a digest, which holds the state of the built-in state machines. The state
 * machine's version decides how the digest is computed.
 */
import { type Codec, fromCbor, mapOf, object, oneOf, toCbor } from '../../base/codec.js'
import { finishSteps, type Steps } from '../../base/interruptible-computation.js'
import { FixedBucketsDigest } from './bucket-digest.js'
import { encodeTableInSteps } from './encode-snapshot-incrementally.js'
import { SortedKeys } from './sorted-string-set.js'
import type { StateMachine } from './state-machine.js'
import { type Entry, type SlicedDigest, type TableDigest, valuesOf } from './table-digest-interface.js'
import { copyEntries, type PartEntry, TableParts } from './table-parts.js'
import { HashTreeDigest } from './tree-digest.js'

/** The maximum number of entries, and of bytes, in a snapshot. They also limit the table. */
const MAX_ENTRIES = 2 ** 24
const MAX_BYTES = 2 ** 31

/**
 * A key-value table with a digest. Callers must replace a value with `set`, or obtain it with
 * `change` before they mutate it; otherwise the digest and the parts are wrong.
 */
export class Table<V extends object> {
  readonly #name: string
  readonly #value: Codec<V>
  readonly #snapshot: Codec<{ table: string; entries: Map<string, V> }>
  readonly #table = new Map<string, Entry<V> & PartEntry<V>>()
  readonly #parts = new TableParts<V>((entries) => toCbor(this.#snapshot, { table: this.#name, entries }))
  readonly #sorted: SortedKeys | undefined
  readonly #newDigest: () => TableDigest<V>
  #digest: TableDigest<V>

  /**
   * `name` separates the digests of different kinds of tables. The codec `value` validates the
   * values in snapshots. `isSorted` enables `keysBeginningWith`. `isIncremental` selects the hash
   * tree as the digest.
   */
  constructor(name: string, key: Codec<string>, value: Codec<V>, { isSorted = false, isIncremental = false } = {}) {
    this.#sorted = isSorted ? new SortedKeys() : undefined
    this.#name = name
    this.#value = value
    const entries = mapOf(key, value, MAX_ENTRIES)
    this.#snapshot = object({ table: oneOf([name]), entries })
    this.#newDigest = () => (isIncremental ? new HashTreeDigest(name, value) : new FixedBucketsDigest(name, entries))
    this.#digest = this.#newDigest()
  }

  get size(): number {
    return this.#table.size
  }

  get(key: string): V | undefined {
    return this.#table.get(key)?.value
  }

  /**
   * Returns the value of a key for immediate mutation in place. That avoids allocations when many
   * transactions change the same entries.
   */
  change(key: string): V | undefined {
    const known = this.#table.get(key)
    if (known) this.#beforeChange(known)
    return known?.value
  }

  set(key: string, value: V): void {
    const known = this.#table.get(key)
    if (known) {
      this.#beforeChange(known)
      known.value = value
      return
    }
    const entry = { key, value, group: undefined, part: undefined }
    this.#table.set(key, entry)
    this.#digest.add(entry)
    this.#parts.add(entry)
    this.#sorted?.add(key)
  }

  #beforeChange(entry: Entry<V> & PartEntry<V>): void {
    this.#digest.beforeChange(entry)
    this.#parts.onChange(entry)
  }

  /** Deletes the entries whose values satisfy a predicate. */
  deleteWhere(predicate: (value: V) => boolean): void {
    const deleted = new Set<Entry<V>>()
    for (const entry of this.#table.values()) if (predicate(entry.value)) deleted.add(entry)
    if (deleted.size === 0) return
    this.#digest.remove(deleted)
    for (const { key } of deleted) {
      this.#table.delete(key)
      this.#sorted?.delete(key)
    }
    this.#parts.reset(this.#table.values())
  }

  /**
   * Yields the keys of a sorted table that start with a prefix, in order, starting after the key
   * `after`.
   */
  keysBeginningWith(prefix: string, after?: string): Iterable<string> {
    return this.#sorted?.beginningWith(prefix, after) ?? []
  }

  /** Yields all values of the table, in no particular order. */
  *values(): Generator<V> {
    for (const { value } of this.#table.values()) yield value
  }

  /** Returns a digest that is equal for two tables exactly if their entries are equal. */
  digest(): Uint8Array {
    return finishSteps(this.#digest.capture())
  }

  /** Computes the same digest without a long pause. A restore replaces this object. */
  get slicedDigest(): SlicedDigest {
    return this.#digest
  }

  /** Encodes the table's name and entries as deterministic CBOR. */
  snapshot(): Uint8Array {
    return toCbor(this.#snapshot, { table: this.#name, entries: valuesOf(this.#table.values()) })
  }

  /**
   * Exports the current entries in parts, each a snapshot of some entries. Parts are encoded
   * lazily, and are not affected by later changes to the table.
   */
  parts(): Iterable<Uint8Array> {
    return this.#parts.capture()
  }

  /** Returns steps that encode the current `snapshot`, unaffected by later changes to the table. */
  captureSnapshot(): Steps<Uint8Array> {
    return encodeTableInSteps(this.#name, copyEntries(this.#table.values()), this.#value)
  }

  /**
   * Replaces all entries by those of a snapshot. Throws `BAD_ENCODING`, and leaves the table
   * unchanged, if the snapshot is malformed.
   */
  restore(snapshot: Uint8Array): void {
    this.#replace([fromCbor(this.#snapshot, snapshot, MAX_BYTES, 'snapshot')])
  }

  /** Replaces all entries by those in these parts. Throws `BAD_ENCODING` if a part is malformed. */
  restoreParts(parts: Iterable<Uint8Array>): void {
    const snapshot = this.#snapshot
    function* read() {
      for (const part of parts) yield fromCbor(snapshot, part, MAX_BYTES, 'part')
    }
    this.#replace(read())
  }

  #replace(parts: Iterable<{ entries: Map<string, V> }>): void {
    this.#table.clear()
    this.#digest = this.#newDigest()
    this.#parts.reset([])
    this.#sorted?.clear()
    for (const { entries } of parts) for (const [key, value] of entries) this.set(key, value)
  }
}

/** The table of each built-in state machine. It is not part of the machines' public interface. */
const tables = new WeakMap<
  StateMachine,
  Pick<Table<object>, 'captureSnapshot' | 'size'> & { readonly slicedDigest: SlicedDigest }
>()

/** Declares that the digest of a state machine is the digest of this table. */
export function declareWholeState<V extends object>(machine: StateMachine, table: Table<V>): void {
  tables.set(machine, table)
}

/**
 * Returns the sliced form of the digest of a built-in state machine, or of the value store of a
 * keyed one. Returns undefined for a custom whole-state machine.
 */
export function slicedDigestOf(
  machine: StateMachine & { values?: { slicedDigest: SlicedDigest } },
): SlicedDigest | undefined {
  return machine.values?.slicedDigest ?? tables.get(machine)?.slicedDigest
}

/** Returns the number of entries in a built-in state machine, or undefined for a custom one. */
export function entryCountOf(machine: StateMachine): number | undefined {
  return tables.get(machine)?.size
}

/** Captures a built-in state machine's snapshot in steps. Returns undefined for a custom one. */
export function captureSnapshotOf(machine: StateMachine): Steps<Uint8Array> | undefined {
  return tables.get(machine)?.captureSnapshot()
}
