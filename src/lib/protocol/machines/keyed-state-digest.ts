/**
 * The hash of a key's value, and the digest of all values of a keyed state machine
 * (protocol/state.md). The digest depends only on the entries, and not on the
 * order in which they were written.
 */
import { type Id, utf8 } from '../../base/bytes.js'
import { digestOf, entryHash } from '../../base/hash.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { LatticeHash } from '../../base/lattice-hash.js'
import type { StoredEntry, StoredValue } from './keyed-state-machine.js'
import type { SlicedDigest } from './table-digest-interface.js'

/** The hash of a key's value, or undefined if the key has no value. */
export type ValueHash = Id | undefined

const DIGEST_TAG = utf8('musig/v1/entries\0')

/** Above this number of changed keys, the oldest changes are folded. */
const MAX_UNFOLDED_KEYS = 65_536
/** The number of keys that one step folds. */
const KEYS_PER_STEP = 256

/** Returns the SHA-256 of a tag and the canonical JSON of `[key, value]`. */
export function valueHash(key: string, value: string): Id
export function valueHash(key: string, value: StoredValue): ValueHash
export function valueHash(key: string, value: StoredValue): ValueHash {
  return value === undefined ? undefined : entryHash(key, value)
}

/** Returns the digest of a whole state. Each key must occur once. */
export function digestOfEntries(entries: Iterable<StoredEntry>): Uint8Array {
  const digest = new KeyedStateDigest()
  for (const [key, value] of entries) digest.add(valueHash(key, value))
  return digest.digest()
}

/** The changes between two captures of the digest. */
interface Changes {
  /** For each changed key, the hash of its value before and after these changes. */
  keys: Map<string, { before: ValueHash; after: ValueHash }>
  /** The encoded sum after these changes, once they are folded. */
  sum?: Uint8Array
}

/**
 * Maintains the digest. Changes are folded into it only when it is needed, so a key that is written
 * many times in between costs as much as one write.
 */
export class KeyedStateDigest implements SlicedDigest {
  readonly #sum: LatticeHash
  /** The changes up to each unfinished capture, oldest first. */
  readonly #captured: Changes[] = []
  #latest: Changes = { keys: new Map() }
  #unhashed = 0

  /** Starts from the result of `encode`, or from the empty state. */
  constructor(encoded?: Uint8Array) {
    this.#sum = new LatticeHash(encoded)
  }

  /** Adds the value of a key that had none, and folds it at once. */
  add(hash: Id): void {
    if (this.#captured.length > 0) this.hash(() => false)
    this.#sum.add(hash)
  }

  /** Undoes `add`. */
  remove(hash: Id): void {
    if (this.#captured.length > 0) this.hash(() => false)
    this.#sum.remove(hash)
  }

  /** Records that the hash of a key's value changed. */
  change(key: string, before: ValueHash, after: ValueHash): void {
    const known = this.#latest.keys.get(key)
    if (known) {
      known.after = after
      return
    }
    this.#latest.keys.set(key, { before, after })
    if (++this.#unhashed > MAX_UNFOLDED_KEYS) this.#foldStep()
  }

  get unhashed(): number {
    return this.#unhashed
  }

  hash(isTime: () => boolean): boolean {
    for (const changes of [...this.#captured]) {
      if (!this.#fold(changes, isTime)) return false
      changes.sum = this.#sum.encode()
      this.#captured.shift()
    }
    return this.#fold(this.#latest, isTime)
  }

  #fold({ keys }: Changes, isTime: () => boolean): boolean {
    for (const [key, { before, after }] of keys) {
      if (isTime()) return false
      keys.delete(key)
      this.#unhashed--
      if (before === after) continue
      if (before !== undefined) this.#sum.remove(before)
      if (after !== undefined) this.#sum.add(after)
    }
    return true
  }

  #foldStep(): void {
    const rest = this.#unhashed - KEYS_PER_STEP
    this.hash(() => this.#unhashed <= rest)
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

  /** Returns steps that compute what `encode` returns at this call, whatever changes later. */
  captureEncoded(): Steps<Uint8Array> {
    const changes = this.#latest
    this.#captured.push(changes)
    this.#latest = { keys: new Map() }
    return this.#foldThrough(changes)
  }

  capture(): Steps<Uint8Array> {
    return digestAfter(this.captureEncoded())
  }

  *#foldThrough(changes: Changes): Steps<Uint8Array> {
    for (this.#foldStep(); !changes.sum; this.#foldStep()) yield
    return changes.sum
  }
}

function* digestAfter(encoding: Steps<Uint8Array>): Steps<Uint8Array> {
  return digestOf(DIGEST_TAG, yield* encoding)
}
