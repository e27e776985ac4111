/** The file that holds the pages of a node's indexes. It is created by the first write. */

import { randomFillSync } from 'node:crypto'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type MusigError, reasonOf } from '../../base/errors.js'
import { Indexes } from '../../protocol/indexes/indexes.js'
import type { PageDisk } from '../../protocol/indexes/page-file.js'
import { type Disk, diskOf } from '../../system/disk.js'
import { RepairableDamage } from './store-errors.js'

/** The pages that a node caches: 32 MiB, and less if its process runs more than five nodes. */
export const CACHE_PAGES = { max: 8192, min: 512, ofProcess: 5 * 8192 }
let openFiles = 0

/**
 * Opens the indexes in a folder, which are empty until `load` is called. `onDamage` is called when
 * a page cannot be read back. The caller closes the indexes.
 */
export function openIndexes(folder: string, onDamage?: (error: MusigError) => void): Indexes {
  return new Indexes(new IndexFile(join(folder, 'indexes'), onDamage), randomFillSync(new Uint32Array(2)))
}

class IndexFile implements PageDisk {
  readonly #fs: Disk['fs']
  #descriptor: number | undefined
  #isClosed = false

  constructor(
    private readonly path: string,
    private readonly onDamage?: (error: MusigError) => void,
  ) {
    this.#fs = diskOf(path).fs
    openFiles++
  }

  get cachePages(): number {
    return Math.max(CACHE_PAGES.min, Math.min(CACHE_PAGES.max, Math.floor(CACHE_PAGES.ofProcess / openFiles)))
  }

  #open(): number {
    if (this.#isClosed) throw new Error('the file is closed')
    this.#descriptor ??= this.#fs.openSync(this.path, this.#fs.constants.O_RDWR | this.#fs.constants.O_CREAT, 0o600)
    return this.#descriptor
  }

  read(position: number, words: Uint32Array): void {
    if (this.#fs.readSync(this.#open(), words, 0, words.byteLength, position) < words.byteLength)
      throw new Error('the file is too short')
  }

  write(position: number, words: Uint32Array): void {
    for (let done = 0; done < words.byteLength; )
      done += this.#fs.writeSync(this.#open(), words, done, words.byteLength - done, position + done)
  }

  async sync(length: number): Promise<void> {
    this.#fs.ftruncateSync(this.#open(), length)
    await promisify(this.#fs.fdatasync)(this.#open())
  }

  fail(cause: unknown): never {
    const error = new RepairableDamage(`${this.path} cannot be read: ${reasonOf(cause)}`, cause)
    if (!this.#isClosed) this.onDamage?.(error)
    throw error
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    openFiles--
    if (this.#descriptor !== undefined) this.#fs.closeSync(this.#descriptor)
  }
}
