/** A disk in memory whose cache is so small that almost every use of a table reads a page. */
import type { PageDisk } from '../../../src/lib/protocol/indexes/page-file.js'

export class TinyDisk implements PageDisk {
  reads = 0
  writes = 0
  isFull = false

  constructor(
    readonly cachePages = 2,
    readonly pages = new Map<number, Uint32Array>(),
  ) {}

  /** Returns the disk as a process that is killed now leaves it. */
  copy(): TinyDisk {
    return new TinyDisk(this.cachePages, new Map(this.pages))
  }

  read(position: number, words: Uint32Array): void {
    this.reads++
    words.set(this.pages.get(position) ?? this.fail(new Error('no such page')))
  }

  write(position: number, words: Uint32Array): void {
    if (this.isFull) throw new Error('the disk is full')
    this.writes++
    this.pages.set(position, words.slice())
  }

  async sync(length: number): Promise<void> {
    for (const position of this.pages.keys()) if (position >= length) this.pages.delete(position)
  }

  fail(cause: unknown): never {
    throw cause
  }

  close(): void {}
}
