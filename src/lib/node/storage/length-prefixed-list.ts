/**
 * A list of values in an append-only file, each preceded by its four-byte length. The list has no
 * checksum of its own: a checkpoint records how many values are valid, and their digest.
 */
import { createHash } from 'node:crypto'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { uint32 } from '../../base/bytes.js'
import type { AppendOnlyFile } from './append-only-file.js'

export const LENGTH_BYTES = 4
/** The number of bytes read ahead when a file is scanned sequentially. */
const READ_AHEAD_BYTES = 1024 * 1024

export class ListFile implements Iterable<Uint8Array> {
  /** The offset of each value's length prefix, followed by the end offset of the last value. */
  readonly #starts = [0]
  readonly #hash = createHash('sha256')
  #hashed = 0

  /** Scans the file for complete values, and stops after `maxCount` values. */
  constructor(
    readonly file: AppendOnlyFile,
    maxCount = Number.POSITIVE_INFINITY,
  ) {
    for (const { length } of valuesIn(file, maxCount))
      this.#starts.push(this.#startOf(this.length) + LENGTH_BYTES + length)
  }

  get length(): number {
    return this.#starts.length - 1
  }

  /** Appends a value and returns its number. Any bytes after the scanned values are discarded. */
  put(value: Uint8Array): number {
    if (this.#startOf(this.length) < this.file.length) this.file.truncate(this.#startOf(this.length))
    this.file.append(uint32(value.length))
    this.file.append(value)
    return this.#starts.push(this.file.length) - 2
  }

  get(number: number): Uint8Array {
    return this.file.slice(this.#startOf(number) + LENGTH_BYTES, this.#startOf(number + 1))
  }

  /** Returns the size in the file of the values from the given number on. */
  bytesFrom(number: number): number {
    return this.file.length - this.#startOf(number)
  }

  *[Symbol.iterator](): Iterator<Uint8Array> {
    const read = sequentialReader(this.file)
    for (let i = 0; i < this.length; i++) yield read(this.#startOf(i) + LENGTH_BYTES, this.#startOf(i + 1))
  }

  /**
   * Returns the SHA-256 of the file up to the end of the first `count` values. `count` must not
   * decrease between calls.
   */
  async digestOf(count: number): Promise<Uint8Array> {
    for (const end = this.#startOf(count); this.#hashed < end; await yieldToEventLoop()) {
      const bytes = this.file.slice(this.#hashed, Math.min(end, this.#hashed + READ_AHEAD_BYTES))
      this.#hash.update(bytes)
      this.#hashed += bytes.length
    }
    return new Uint8Array(this.#hash.copy().digest())
  }

  #startOf(number: number): number {
    return this.#starts[number] ?? this.file.length
  }
}

/** Yields the complete values at the start of a file, but at most `maxCount`. */
export function* valuesIn(file: AppendOnlyFile, maxCount: number): Iterable<Uint8Array> {
  const read = sequentialReader(file)
  for (let [at, count] = [LENGTH_BYTES, 0]; count < maxCount && at <= file.length; count++) {
    const end = at + read(at - LENGTH_BYTES, at).reduce((length, byte) => 256 * length + byte, 0)
    if (end > file.length) return
    yield read(at, end)
    at = end + LENGTH_BYTES
  }
}

/** Returns a reader for ascending ranges of a file that reads ahead to save system calls. */
function sequentialReader(file: AppendOnlyFile): (from: number, to: number) => Uint8Array {
  let [at, window]: [number, Uint8Array] = [0, new Uint8Array()]
  return (from, to) => {
    if (to > at + window.length) [at, window] = [from, file.slice(from, Math.min(file.length, to + READ_AHEAD_BYTES))]
    return window.subarray(from - at, to - at)
  }
}
