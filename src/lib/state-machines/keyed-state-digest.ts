/**
 * The hash of a key's value, and the digest of all values of a keyed state machine
 * (reference/files.md, *The value store*). The digest depends only on the entries, and not on the
 * order in which they were written.
 */
import { type Id, utf8 } from '../base/bytes.js'
import { digestOf, sha256OfText } from '../base/hash.js'
import type { DeferredHashing } from '../base/interruptible-computation.js'
import { LatticeHash } from '../base/lattice-hash.js'
import type { StoredEntry, StoredValue } from './keyed-state-machine.js'

/** The hash of a key's value, or undefined if the key has no value. */
export type ValueHash = Id | undefined

const VALUE_TAG = 'musig/v1/value\0'
const DIGEST_TAG = utf8('musig/v1/values\0')

/** Above this number of changed keys, the oldest changes are folded. */
const MAX_UNFOLDED_KEYS = 65_536

/** Returns the SHA-256 of a tag and the canonical JSON of `[key, value]`. */
export function valueHash(key: string, value: string): Id
export function valueHash(key: string, value: StoredValue): ValueHash
export function valueHash(key: string, value: StoredValue): ValueHash {
  return value === undefined ? undefined : sha256OfText(`${VALUE_TAG}[${JSON.stringify(key)},${value}]`)
}

/** Returns the digest of a whole state. Each key must occur once. */
export function digestOfEntries(entries: Iterable<StoredEntry>): Uint8Array {
  const digest = new KeyedStateDigest()
  for (const [key, value] of entries) digest.add(valueHash(key, value))
  return digest.digest()
}

/**
 * Maintains the digest. Changes are folded into it only when it is needed, so a key that is written
 * many times in between costs as much as one write.
 */
export class KeyedStateDigest implements DeferredHashing {
  readonly #sum: LatticeHash
  /** For each changed key, the hash that the sum contains and the current hash. */
  readonly #unfolded = new Map<string, { folded: ValueHash; current: ValueHash }>()

  /** Starts from the result of `encode`, or from the empty state. */
  constructor(encoded?: Uint8Array) {
    this.#sum = new LatticeHash(encoded)
  }

  /** Adds the value of a key that had none, and folds it at once. */
  add(hash: Id): void {
    this.#sum.add(hash)
  }

  /** Records that the hash of a key's value changed. */
  change(key: string, before: ValueHash, after: ValueHash): void {
    const known = this.#unfolded.get(key)
    if (known) known.current = after
    else this.#unfolded.set(key, { folded: before, current: after })
    if (this.#unfolded.size > MAX_UNFOLDED_KEYS) this.hash(() => this.#unfolded.size <= MAX_UNFOLDED_KEYS - 256)
  }

  get unhashed(): number {
    return this.#unfolded.size
  }

  hash(isTime: () => boolean): boolean {
    for (const [key, { folded, current }] of this.#unfolded) {
      if (isTime()) return false
      this.#unfolded.delete(key)
      if (folded === current) continue
      if (folded !== undefined) this.#sum.remove(folded)
      if (current !== undefined) this.#sum.add(current)
    }
    return true
  }

  /** Returns the 2,048 bytes from which the digest can be continued. */
  encode(): Uint8Array {
    this.hash(() => false)
    return this.#sum.encode()
  }

  /** Returns the digest of 32 bytes. */
  digest(): Uint8Array {
    return digestOf(DIGEST_TAG, this.encode())
  }
}
