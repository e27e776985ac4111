/**
 * An append-only file with a write buffer. Appending never waits for the disk and never throws,
 * because bytes stay in memory until they have been written. A full or broken disk is reported
 * later, by `sync` or when the store writes its next record.
 */

import { join } from 'node:path'
import { promisify } from 'node:util'
import { invariant } from '../../base/errors.js'
import { type Disk, diskOf, rmSync } from '../../system/disk.js'
import { createSerialQueue } from '../../system/serial-queue.js'
import { BUFFER_SIZES } from './buffer-sizes.js'
import { waitBestEffort } from './disk-timeouts.js'
import { DISK_ADVICE, withStoreError } from './store-errors.js'

const SHORT_WRITE = 'only a part of the data was written; the disk is probably full'

export class AppendOnlyFile {
  length: number
  /** Called if a full buffer cannot be written. For a large file that is never synced. */
  onOverflow: ((error: unknown) => void) | undefined
  readonly #fs: Disk['fs']
  #file: number
  #onDisk: number
  /** The appended bytes that have not yet been written to the disk. */
  readonly #buffered: Uint8Array[] = []
  #isWriting = false
  /**
   * The file length when a synchronous write was last attempted. If that write failed because the
   * disk is full, this value prevents another attempt on every append.
   */
  #lastSyncWriteLength = 0
  /**
   * The latest `fdatasync`. If one fails, the system may drop the data and report success the next
   * time, so all later ones fail too.
   */
  #synced: Promise<void> | undefined
  readonly #enqueue = createSerialQueue()

  /** The flag `w+` creates an empty file, and `r+` opens an existing one. Throws `STORE_FAILED`. */
  constructor(
    private readonly path: string,
    flags: 'w+' | 'r+',
  ) {
    this.#fs = diskOf(path).fs
    this.#file = withStoreError(`${path} cannot be opened; ${DISK_ADVICE}`, () => this.#fs.openSync(path, flags, 0o600))
    this.length = this.#onDisk = this.#fs.fstatSync(this.#file).size
  }

  /**
   * Creates a temporary file for data that does not fit into memory, and unlinks it at once. The
   * operating system frees the space when the file is closed or the process exits, even after a
   * crash. Throws `STORE_FAILED`.
   */
  static anonymous(folder: string): AppendOnlyFile {
    const file = new AppendOnlyFile(join(folder, 'spill'), 'w+')
    rmSync(join(folder, 'spill'))
    return file
  }

  /**
   * Truncates a file that was just opened. A failure is ignored, because later appends start at
   * `length` anyway and overwrite the leftover bytes.
   */
  truncate(length: number): void {
    this.length = this.#onDisk = length
    try {
      this.#fs.ftruncateSync(this.#file, length)
    } catch {}
  }

  /** Appends bytes without copying them, so the caller must not modify them afterwards. */
  append(bytes: Uint8Array): void {
    this.#buffered.push(bytes)
    this.length += bytes.length
    if (this.length - Math.max(this.#onDisk, this.#lastSyncWriteLength) >= BUFFER_SIZES.blockingWrite)
      return this.#writeNow()
    if (this.length - this.#onDisk < BUFFER_SIZES.backgroundWrite || this.#isWriting) return
    this.#isWriting = true
    this.#enqueue(() => this.#write()).catch(() => {})
  }

  async #write(): Promise<void> {
    this.#isWriting = false
    const at = this.#onDisk
    this.#wroteUpTo(at + (await promisify(this.#fs.writev)(this.#file, [...this.#buffered], at)).bytesWritten)
  }

  #writeNow(): void {
    this.#lastSyncWriteLength = this.length
    try {
      this.#wroteUpTo(this.#onDisk + this.#fs.writevSync(this.#file, this.#buffered, this.#onDisk))
    } catch (error) {
      this.onOverflow?.(error)
    }
  }

  #wroteUpTo(end: number): void {
    let taken = 0
    for (let piece = this.#buffered[0]; piece && this.#onDisk + piece.length <= end; piece = this.#buffered[++taken])
      this.#onDisk += piece.length
    this.#buffered.splice(0, taken)
  }

  /**
   * Returns a copy of the bytes from `from` (inclusive) to `to` (exclusive). Throws `STORE_FAILED`.
   */
  slice(from: number, to: number): Uint8Array {
    const bytes = new Uint8Array(to - from)
    const stored = Math.max(0, Math.min(to, this.#onDisk) - from)
    invariant(to <= this.length, 'a read stays within the appended bytes')
    withStoreError(`${this.path} cannot be read; ${DISK_ADVICE}`, () => {
      if (this.#fs.readSync(this.#file, bytes, 0, stored, from) < stored) throw new Error('the file is truncated')
    })
    let at = this.#onDisk
    for (const piece of at < to ? this.#buffered : []) {
      if (at < to && at + piece.length > from)
        bytes.set(piece.subarray(Math.max(0, from - at), to - at), Math.max(0, at - from))
      at += piece.length
    }
    return bytes
  }

  /** Resolves when all bytes appended so far are durable. Throws system errors. */
  sync(): Promise<void> {
    const { length } = this
    return this.#enqueue(async () => {
      await this.#write()
      if (this.#onDisk < length) throw Object.assign(new Error(SHORT_WRITE), { syscall: 'writev' })
      await this.#synced
      this.#synced = promisify(this.#fs.fdatasync)(this.#file)
      await this.#synced
    })
  }

  /** Closes the file after the writes in flight. Data that was not synced may be lost. */
  close(): Promise<void> {
    const closed = this.#enqueue(async () => {
      const file = this.#file
      // Clear the descriptor, because the system reuses its number for the next opened file.
      this.#file = -1
      if (file >= 0) await promisify(this.#fs.close)(file)
    })
    return waitBestEffort(closed)
  }
}
