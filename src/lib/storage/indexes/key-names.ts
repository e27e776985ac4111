/**
 * The names of all dependency keys in temporary files, with a hash index from name to number. The
 * index uses extendible hashing: a lookup reads one bucket, and a full bucket splits by itself, so
 * the index never pauses to grow. Its directory, a few bytes per bucket, stays in memory.
 */

import { fingerprintOf } from './fingerprint.js'
import { FileBackedRows, PAGE_WORDS } from './rows.js'
import type { ScratchSpace } from './scratch-space.js'

/**
 * A bucket holds its number of keys, the number of trailing fingerprint bits that they share, and
 * slots with open addressing. A slot holds a fingerprint and the end of a record in `#records`.
 */
const [COUNT, DEPTH, FIRST_SLOT] = [0, 1, 2]
const SLOTS = (PAGE_WORDS - FIRST_SLOT) / 2
const MAX_KEYS_PER_BUCKET = 54

export class KeyNames {
  /**
   * One record for each key: its UTF-16 code units in pairs, their count, and the key's number. A
   * record is found by its end, which is never 0.
   */
  readonly #records: FileBackedRows
  /** The end of each key's record, by key number. */
  readonly #ends: FileBackedRows
  readonly #buckets: FileBackedRows
  /** The bucket for each value of the trailing bits of a fingerprint. */
  #directory = new Uint32Array(1)
  readonly #secret: Uint32Array

  constructor(scratch: ScratchSpace) {
    this.#records = new FileBackedRows(1, scratch)
    this.#ends = new FileBackedRows(1, scratch)
    this.#buckets = new FileBackedRows(PAGE_WORDS, scratch)
    this.#secret = scratch.secret
  }

  /** Returns the number of a key, or undefined if it was not added. */
  get(key: string): number | undefined {
    return this.#find(key, fingerprintOf(key, this.#secret))
  }

  /** Returns the number of a key, and gives a new key the next number. */
  add(key: string): number {
    const fingerprint = fingerprintOf(key, this.#secret)
    const known = this.#find(key, fingerprint)
    if (known !== undefined) return known
    const [records, number] = [this.#records, this.#ends.length]
    for (let i = 0; i < key.length; i += 2) records.put(records.length, 0, pairAt(key, i))
    records.put(records.length, 0, key.length)
    records.put(records.length, 0, number)
    this.#ends.put(number, 0, records.length)
    while (this.#buckets.at(this.#bucketOf(fingerprint), COUNT) >= MAX_KEYS_PER_BUCKET) this.#split(fingerprint)
    this.#insert(fingerprint, records.length)
    return number
  }

  keyOf(number: number): string {
    const end = this.#ends.at(number)
    const units = new Array<number>(this.#records.at(end - 2))
    for (let i = 0, at = startOf(end, units.length); i < units.length; i += 2) {
      const pair = this.#records.at(at++)
      units[i] = pair & 0xffff
      if (i + 1 < units.length) units[i + 1] = pair >>> 16
    }
    return String.fromCharCode(...units)
  }

  #find(key: string, fingerprint: number): number | undefined {
    const bucket = this.#bucketOf(fingerprint)
    for (let slot = firstSlotOf(fingerprint); ; slot = slotAfter(slot)) {
      const end = this.#buckets.at(bucket, slot + 1)
      if (end === 0) return undefined
      if (this.#buckets.at(bucket, slot) === fingerprint && this.#isRecordOf(key, end)) return this.#records.at(end - 1)
    }
  }

  #isRecordOf(key: string, end: number): boolean {
    if (this.#records.at(end - 2) !== key.length) return false
    for (let i = 0, at = startOf(end, key.length); i < key.length; i += 2)
      if (this.#records.at(at++) !== pairAt(key, i)) return false
    return true
  }

  #bucketOf(fingerprint: number): number {
    return this.#directory[fingerprint & (this.#directory.length - 1)] ?? 0
  }

  #insert(fingerprint: number, end: number): void {
    const bucket = this.#bucketOf(fingerprint)
    let slot = firstSlotOf(fingerprint)
    while (this.#buckets.at(bucket, slot + 1) !== 0) slot = slotAfter(slot)
    this.#buckets.put(bucket, slot, fingerprint)
    this.#buckets.put(bucket, slot + 1, end)
    this.#buckets.put(bucket, COUNT, this.#buckets.at(bucket, COUNT) + 1)
  }

  /** Divides the keys in a fingerprint's bucket between it and a new bucket by one more bit. */
  #split(fingerprint: number): void {
    const [bucket, added] = [this.#bucketOf(fingerprint), this.#buckets.length]
    const [old, empty] = [new Uint32Array(PAGE_WORDS), new Uint32Array(PAGE_WORDS)]
    this.#buckets.read(bucket, old)
    const bit = 2 ** (old[DEPTH] ?? 0)
    if (bit === this.#directory.length) {
      const doubled = new Uint32Array(2 * bit)
      doubled.set(this.#directory)
      doubled.set(this.#directory, bit)
      this.#directory = doubled
    }
    for (let i = bit + (fingerprint % bit); i < this.#directory.length; i += 2 * bit) this.#directory[i] = added
    empty[DEPTH] = (old[DEPTH] ?? 0) + 1
    this.#buckets.write(bucket, empty)
    this.#buckets.write(added, empty)
    for (let slot = FIRST_SLOT; slot < PAGE_WORDS; slot += 2)
      if (old[slot + 1] !== 0) this.#insert(old[slot] ?? 0, old[slot + 1] ?? 0)
  }
}

/** Two code units of a key as one number. A unit beyond the end counts as 0. */
function pairAt(key: string, index: number): number {
  const second = index + 1 < key.length ? key.charCodeAt(index + 1) : 0
  return (key.charCodeAt(index) | (second << 16)) >>> 0
}

function startOf(end: number, units: number): number {
  return end - 2 - Math.ceil(units / 2)
}

function firstSlotOf(fingerprint: number): number {
  return FIRST_SLOT + 2 * ((fingerprint >>> 20) % SLOTS)
}

function slotAfter(slot: number): number {
  return slot + 2 < PAGE_WORDS ? slot + 2 : FIRST_SLOT
}
