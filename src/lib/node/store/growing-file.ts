/**
 * A file that only grows. Appending neither waits nor fails: bytes stay in memory until the disk
 * has taken them. A disk that is full or broken is reported by `sync`, and by the next record.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { invariant } from '../../base/errors.js'
import { oneAtATime } from '../system/one-at-a-time.js'
import { briefly } from './deadline.js'
import { orFailed, SEE_TO_DISK } from './failures.js'

/** Bytes that are gathered for one write. */
const AT_ONCE = 64 * 1024
/** Bytes that are written without waiting for a turn: restoring a store gives none for seconds. */
const MOST_WAITING = 4 * 1024 * 1024
const SHORT_WRITE = 'the disk took only a part of what was written, as a full one does'

export class GrowingFile {
  length: number
  #file: number
  #onDisk: number
  /** The bytes after those on the disk. */
  readonly #pieces: Uint8Array[] = []
  #isWriting = false
  /** The length at the last write that did not wait. A full disk is not tried for every value. */
  #tried = 0
  readonly #inTurn = oneAtATime()

  /** `flags`: `w+` makes an empty file, `r+` opens one. Errors: `STORE_FAILED`. */
  constructor(
    private readonly path: string,
    flags: 'w+' | 'r+',
  ) {
    this.#file = orFailed(`${path} cannot be opened; ${SEE_TO_DISK}`, () => fs.openSync(path, flags, 0o600))
    this.length = this.#onDisk = fs.fstatSync(this.#file).size
  }

  /**
   * A file without a name, for what does not fit into memory. Its room is free when it is closed or
   * the process ends, so no leftover fills the disk. Errors: `STORE_FAILED`.
   */
  static nameless(folder: string): GrowingFile {
    const file = new GrowingFile(join(folder, 'spill'), 'w+')
    fs.rmSync(join(folder, 'spill'))
    return file
  }

  /** Drops the end of a file that was just opened. If the disk refuses, the end is overwritten. */
  cut(length: number): void {
    this.length = this.#onDisk = length
    try {
      fs.ftruncateSync(this.#file, length)
    } catch {}
  }

  /** The bytes are not copied, so they must not change any more. */
  append(bytes: Uint8Array): void {
    this.#pieces.push(bytes)
    this.length += bytes.length
    if (this.length - Math.max(this.#onDisk, this.#tried) >= MOST_WAITING) return this.#writeNow()
    if (this.length - this.#onDisk < AT_ONCE || this.#isWriting) return
    this.#isWriting = true
    this.#inTurn(() => this.#write()).catch(() => {})
  }

  async #write(): Promise<void> {
    this.#isWriting = false
    const at = this.#onDisk
    this.#wroteUpTo(at + (await promisify(fs.writev)(this.#file, [...this.#pieces], at)).bytesWritten)
  }

  #writeNow(): void {
    this.#tried = this.length
    try {
      this.#wroteUpTo(this.#onDisk + fs.writevSync(this.#file, this.#pieces, this.#onDisk))
    } catch {}
  }

  #wroteUpTo(end: number): void {
    let taken = 0
    for (let piece = this.#pieces[0]; piece && this.#onDisk + piece.length <= end; piece = this.#pieces[++taken])
      this.#onDisk += piece.length
    this.#pieces.splice(0, taken)
  }

  /** A copy of the bytes from `from` up to, not including, `to`. Errors: `STORE_FAILED`. */
  slice(from: number, to: number): Uint8Array {
    const bytes = new Uint8Array(to - from)
    const stored = Math.max(0, Math.min(to, this.#onDisk) - from)
    invariant(to <= this.length, 'what is read was appended')
    orFailed(`${this.path} cannot be read; ${SEE_TO_DISK}`, () => {
      if (fs.readSync(this.#file, bytes, 0, stored, from) < stored) throw new Error('it is cut short')
    })
    let at = this.#onDisk
    for (const piece of at < to ? this.#pieces : []) {
      if (at < to && at + piece.length > from)
        bytes.set(piece.subarray(Math.max(0, from - at), to - at), Math.max(0, at - from))
      at += piece.length
    }
    return bytes
  }

  /** Resolves when all bytes so far are durable. Errors: those of the system. */
  sync(): Promise<void> {
    const { length } = this
    return this.#inTurn(async () => {
      await this.#write()
      if (this.#onDisk < length) throw Object.assign(new Error(SHORT_WRITE), { syscall: 'writev' })
      await promisify(fs.fdatasync)(this.#file)
    })
  }

  /** Closes the file after the writes under way. What was not synced may be lost. */
  close(): Promise<void> {
    const closed = this.#inTurn(async () => {
      const file = this.#file
      // The system gives the number to the next file that is opened.
      this.#file = -1
      if (file >= 0) await promisify(fs.close)(file)
    })
    return briefly(closed)
  }
}
