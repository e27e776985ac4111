/** Defines what a key-value table needs from the structure that maintains its digest. */
import type { DeferredHashing, Steps } from '../../base/interruptible-computation.js'

/** An entry of a table. */
export interface Entry<V> {
  readonly key: string
  value: V
  /**
   * The group of entries with which this entry is hashed. Only the table's digest uses it, and
   * assigns it when it next hashes.
   */
  group: object | undefined
}

/** The digest of a built-in state machine, which can be computed without a long pause. */
export interface SlicedDigest extends DeferredHashing {
  /**
   * Returns steps that compute the digest of the state at this call, even if the state changes
   * between the steps. The caller must run all steps.
   */
  capture(): Steps<Uint8Array>
}

/** Maintains the digest of a table. Two tables have equal digests exactly if their entries do. */
export interface TableDigest<V> extends SlicedDigest {
  add(entry: Entry<V>): void
  /** Must be called before an entry's value is replaced or mutated. */
  beforeChange(entry: Entry<V>): void
  /** Removes entries. The digest is then the same as if they had never been added. */
  remove(entries: ReadonlySet<Entry<V>>): void
}

/** Returns the values of entries by their keys. */
export function valuesOf<V>(entries: Iterable<Entry<V>>): Map<string, V> {
  const values = new Map<string, V>()
  for (const { key, value } of entries) values.set(key, value)
  return values
}
