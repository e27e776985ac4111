/**
 * The summaries of a node's executed batches, in an append-only file. Each is preceded by its
 * four-byte length. A second file has the end offset and the checksum of each summary, so the list
 * opens without being read and takes no memory. That file can be rebuilt from the first.
 */
import { createHash } from 'node:crypto'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { equalBytes, uint32 } from '../../base/bytes.js'
import type { AppendOnlyFile } from './append-only-file.js'
import { crc32c } from './crc32c.js'
import { LENGTH_BYTES, valuesIn } from './length-prefixed-list.js'

const OFFSET_BYTES = 6
const ROW_BYTES = OFFSET_BYTES + 4
/** A list that is resumed verifies this many of its latest summaries at once. */
const VERIFIED_AT_START = 64
const HASHED_BYTES_PER_TURN = 256 * 1024

export class SummaryList implements Iterable<Uint8Array> {
  length = 0
  #end = 0
  /** The SHA-256 of the file up to the end of the first `#hashed` summaries. */
  readonly #hash = createHash('sha256')
  #hashed = 0

  /**
   * Starts as an empty list. `number` is part of the files' names. `damaged` returns the error to
   * throw if a summary turns out to be altered.
   */
  constructor(
    readonly number: number,
    private readonly file: AppendOnlyFile,
    private readonly offsets: AppendOnlyFile,
    private readonly damaged: () => Error,
  ) {}

  /** Continues after the first `count` summaries. Returns false if the files do not have them. */
  resume(count: number): boolean {
    if (this.offsets.length < count * ROW_BYTES) return false
    this.length = count
    this.#end = this.#startOf(count)
    for (let i = Math.max(0, count - VERIFIED_AT_START); i < count; i++) if (!this.#read(i)) return false
    return true
  }

  /** Like `resume`, but reads the summaries, compares their digest and rebuilds the offsets. */
  rebuild(count: number, digest: Uint8Array): boolean {
    this.offsets.truncate(0)
    for (const summary of valuesIn(this.file, count)) {
      this.#addRow(summary)
      this.#hashNext(summary)
    }
    return this.length === count && equalBytes(this.#hash.copy().digest(), digest)
  }

  /** Appends a summary and returns its number. Whatever followed the list in its files is lost. */
  put(summary: Uint8Array): number {
    if (this.file.length > this.#end) this.file.truncate(this.#end)
    if (this.offsets.length > this.length * ROW_BYTES) this.offsets.truncate(this.length * ROW_BYTES)
    this.file.append(uint32(summary.length))
    this.file.append(summary)
    return this.#addRow(summary)
  }

  get(number: number): Uint8Array {
    const summary = this.#read(number)
    if (!summary) throw this.damaged()
    return summary
  }

  *[Symbol.iterator](): Iterator<Uint8Array> {
    for (let i = 0; i < this.length; i++) yield this.get(i)
  }

  /** Returns the size in the file of the summaries from the given number on. */
  bytesFrom(number: number): number {
    return this.#end - this.#startOf(Math.min(number, this.length))
  }

  /** Returns the digest of the first `count` summaries. `count` must not decrease between calls. */
  async digestOf(count: number): Promise<Uint8Array> {
    for (; this.#hashed < count; await yieldToEventLoop())
      for (let bytes = 0; this.#hashed < count && bytes < HASHED_BYTES_PER_TURN; )
        bytes += this.#hashNext(this.get(this.#hashed))
    return new Uint8Array(this.#hash.copy().digest())
  }

  async sync(): Promise<void> {
    await this.file.sync()
    await this.offsets.sync()
  }

  async close(): Promise<void> {
    await Promise.all([this.file.close(), this.offsets.close()])
  }

  #hashNext(summary: Uint8Array): number {
    this.#hash.update(uint32(summary.length)).update(summary)
    this.#hashed++
    return summary.length
  }

  #addRow(summary: Uint8Array): number {
    const row = Buffer.alloc(ROW_BYTES)
    this.#end += LENGTH_BYTES + summary.length
    row.writeUIntBE(this.#end, 0, OFFSET_BYTES)
    row.writeUInt32BE(crc32c(summary), OFFSET_BYTES)
    this.offsets.append(row)
    return this.length++
  }

  #row(number: number): Buffer {
    return Buffer.from(this.offsets.slice(number * ROW_BYTES, (number + 1) * ROW_BYTES))
  }

  #startOf(number: number): number {
    return number === 0 ? 0 : this.#row(number - 1).readUIntBE(0, OFFSET_BYTES)
  }

  /** Returns a summary, or undefined if it or its offsets are damaged. */
  #read(number: number): Uint8Array | undefined {
    const row = this.#row(number)
    const [start, end] = [this.#startOf(number) + LENGTH_BYTES, row.readUIntBE(0, OFFSET_BYTES)]
    if (start > end || end > this.file.length || end - start >= 2 ** 32) return undefined
    if (!equalBytes(this.file.slice(start - LENGTH_BYTES, start), uint32(end - start))) return undefined
    const summary = this.file.slice(start, end)
    return crc32c(summary) === row.readUInt32BE(OFFSET_BYTES) ? summary : undefined
  }
}
