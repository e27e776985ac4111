/**
 * A list of values in a file that only grows, each after its length in four bytes. The list has no
 * check of its own: a checkpoint names how many values count, and their digest.
 */
import { createHash } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { uint32 } from '../../base/bytes.js'
import type { SpillFile } from '../../memory/spill-file.js'
import type { GrowingFile } from './growing-file.js'

const LENGTH_BYTES = 4
/** Bytes that are read in one go where a file is read through. */
const WINDOW = 1024 * 1024

export class ListFile implements SpillFile, Iterable<Uint8Array> {
  /** Where each value's length begins, and where the last value ends. */
  readonly #starts = [0]
  readonly #hash = createHash('sha256')
  #hashed = 0

  /** Finds the whole values that are in the file, at most `most` of them. */
  constructor(
    readonly file: GrowingFile,
    most = Number.POSITIVE_INFINITY,
  ) {
    const read = forwards(file)
    // Values are hashed on the way. The last one is not, for it may be the digest of the others.
    for (let [at, last] = [0, read(0, 0)]; this.length < most && at + LENGTH_BYTES <= file.length; ) {
      const end = at + LENGTH_BYTES + read(at, at + LENGTH_BYTES).reduce((length, byte) => 256 * length + byte, 0)
      if (end > file.length) break
      this.#hash.update(last)
      this.#hashed = at
      last = read(at, end)
      at = end
      this.#starts.push(end)
    }
  }

  get length(): number {
    return this.#starts.length - 1
  }

  /** Appends a value, in the place of whatever the file has after those that were found. */
  put(value: Uint8Array): number {
    if (this.#startOf(this.length) < this.file.length) this.file.cut(this.#startOf(this.length))
    this.file.append(uint32(value.length))
    this.file.append(value)
    return this.#starts.push(this.file.length) - 2
  }

  get(number: number): Uint8Array {
    return this.file.slice(this.#startOf(number) + LENGTH_BYTES, this.#startOf(number + 1))
  }

  *[Symbol.iterator](): Iterator<Uint8Array> {
    const read = forwards(this.file)
    for (let i = 0; i < this.length; i++) yield read(this.#startOf(i) + LENGTH_BYTES, this.#startOf(i + 1))
  }

  /** The SHA-256 of the file up to the end of `count` values, which are no fewer than last time. */
  async digestOf(count: number): Promise<Uint8Array> {
    for (const end = this.#startOf(count); this.#hashed < end; await turn()) {
      const bytes = this.file.slice(this.#hashed, Math.min(end, this.#hashed + WINDOW))
      this.#hash.update(bytes)
      this.#hashed += bytes.length
    }
    return new Uint8Array(this.#hash.copy().digest())
  }

  #startOf(number: number): number {
    return this.#starts[number] ?? this.file.length
  }
}

/** Reads parts of a file from its beginning to its end, with few calls of the system. */
function forwards(file: GrowingFile): (from: number, to: number) => Uint8Array {
  let [at, window]: [number, Uint8Array] = [0, new Uint8Array()]
  return (from, to) => {
    if (to > at + window.length) [at, window] = [from, file.slice(from, Math.min(file.length, to + WINDOW))]
    return window.subarray(from - at, to - at)
  }
}
