/**
 * A file of pages with copy on write. A block of the file that a checkpoint refers to is never
 * overwritten, so a crash at any moment leaves the latest checkpoint intact. The checksums are kept
 * outside the file, so they also reveal a file that belongs to another checkpoint.
 */

export const PAGE_WORDS = 1024
const PAGE_BYTES = 4 * PAGE_WORDS

/** The disk below a page file. Positions are in bytes, and a method throws if it fails. */
export interface PageDisk {
  /** How many pages may stay in memory. */
  readonly cachePages: number
  read(position: number, words: Uint32Array): void
  write(position: number, words: Uint32Array): void
  /** Cuts the file to `length` at once, and resolves when all writes so far are durable. */
  sync(length: number): Promise<void>
  /** Reports that a page is lost, and throws. */
  fail(cause: unknown): never
  close(): void
}

/** The users of a block: a table, the latest checkpoint, and the checkpoint in progress. */
const [LIVE, COMMITTED, CAPTURED] = [1, 2, 4]

/** Blocks are numbered from 1, so that 0 can stand for a page that was never written. */
export class PageFile {
  #users = new Uint8Array(64)
  #checksums = new Uint32Array(64)
  /** No block below this one is free. */
  #searchFrom = 1

  constructor(readonly disk: PageDisk) {}

  /** Throws if the block cannot be read or has another checksum. */
  read(block: number, words: Uint32Array, checksum = this.#checksums[block]): void {
    this.disk.read(PAGE_BYTES * (block - 1), words)
    if (checksumOf(words) !== checksum) throw new Error(`block ${block} has a wrong checksum`)
  }

  /** Writes the page that was in block `old`, and returns the block that holds it now. */
  write(old: number, words: Uint32Array): number {
    const block = this.#users[old] === LIVE ? old : this.#findFreeBlock()
    this.disk.write(PAGE_BYTES * (block - 1), words)
    if (block !== old) this.release(old)
    this.#use(block, LIVE, checksumOf(words))
    return block
  }

  release(block: number): void {
    this.#users[block] = (this.#users[block] ?? 0) & ~LIVE
    if (block > 0 && this.#users[block] === 0) this.#searchFrom = Math.min(this.#searchFrom, block)
  }

  /** Starts a checkpoint, and abandons an earlier one that was not committed. */
  beginCapture(): void {
    this.#updateUsers((users) => users & ~CAPTURED)
  }

  /** Adds a block to the checkpoint in progress, and returns its checksum. */
  capture(block: number): number {
    if (block > 0) this.#users[block] = (this.#users[block] ?? 0) | CAPTURED
    return this.#checksums[block] ?? 0
  }

  sync(): Promise<void> {
    return this.disk.sync(
      PAGE_BYTES *
        Math.max(
          0,
          this.#users.findLastIndex((users) => users !== 0),
        ),
    )
  }

  /** Makes the checkpoint in progress the latest one. */
  commit(): void {
    this.#updateUsers((users) => (users & LIVE) | (users & CAPTURED ? COMMITTED : 0))
  }

  /** Takes over a block of the checkpoint from which the node starts. */
  adopt(block: number, checksum: number): void {
    if (block > 0) this.#use(block, LIVE | COMMITTED, checksum)
  }

  #updateUsers(update: (users: number) => number): void {
    const users = this.#users
    for (let block = 1; block < users.length; block++) users[block] = update(users[block] ?? 0)
    this.#searchFrom = 1
  }

  #findFreeBlock(): number {
    const free = this.#users.indexOf(0, this.#searchFrom)
    this.#searchFrom = free < 0 ? this.#users.length : free
    return this.#searchFrom
  }

  #use(block: number, users: number, checksum: number): void {
    if (block >= this.#users.length) {
      const [allUsers, checksums] = [new Uint8Array(2 * block), new Uint32Array(2 * block)]
      allUsers.set(this.#users)
      checksums.set(this.#checksums)
      this.#users = allUsers
      this.#checksums = checksums
    }
    this.#users[block] = users
    this.#checksums[block] = checksum
  }
}

/** Every step is reversible, so damage within one word always changes the result. */
function checksumOf(words: Uint32Array): number {
  let even = 1
  let odd = 2
  for (let i = 0; i < PAGE_WORDS; i += 2) {
    even = Math.imul(even ^ (even >>> 15) ^ (words[i] as number), 0x9e3779b1)
    odd = Math.imul(odd ^ (odd >>> 15) ^ (words[i + 1] as number), 0x85ebca6b)
  }
  return (even ^ odd) >>> 0
}
