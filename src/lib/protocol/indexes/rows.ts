/**
 * A table of rows, each a fixed number of 32-bit unsigned integers that start as 0. Recently used
 * pages are in a cache that all tables of a node share, and the others in the page file.
 */
import { invariant } from '../../base/errors.js'
import { PAGE_WORDS, type PageFile } from './page-file.js'

/** A place in the cache. */
interface Frame {
  readonly words: Uint32Array
  owner: Rows | undefined
  page: number
  isChanged: boolean
  isRecent: boolean
}

/** Replaces pages with the clock algorithm. Without a file, all pages stay in memory. */
export class PageCache {
  readonly #frames: Frame[] = []
  readonly unused: Frame[] = []
  #hand = 0

  constructor(readonly file?: PageFile) {}

  get capacity(): number {
    return this.file?.disk.cachePages ?? Number.POSITIVE_INFINITY
  }

  takeFrame(): Frame {
    const reused = this.unused.pop() ?? this.#evict()
    if (reused) return reused
    const frame = { words: new Uint32Array(PAGE_WORDS), owner: undefined, page: 0, isChanged: false, isRecent: true }
    this.#frames.push(frame)
    return frame
  }

  #evict(): Frame | undefined {
    while (this.#frames.length >= this.capacity) {
      this.#hand = (this.#hand + 1) % this.#frames.length
      const frame = this.#frames[this.#hand] as Frame
      if (!frame.isRecent) return frame.owner ? frame.owner.evict(frame) : frame
      frame.isRecent = false
    }
    return undefined
  }
}

export class Rows {
  /** The cached pages in the order in which they were loaded, and by their numbers. */
  readonly #frames = new Set<Frame>()
  readonly #frameOfPage: (Frame | undefined)[] = []
  /** The block of the file that holds each page, or 0. Undefined once the table is released. */
  #blocks: number[] | undefined = []
  /** One more than the highest row that was written. */
  length = 0

  /** `maxPages` limits the share of the cache, for a table whose old rows are rarely used. */
  constructor(
    private readonly cache: PageCache,
    readonly width: number,
    public maxPages = Number.POSITIVE_INFINITY,
  ) {}

  /** Returns one number of a row. Rows outside the table, such as −1, read as 0. */
  at(row: number, field = 0): number {
    if (row < 0 || row >= this.length) return 0
    const index = this.width * row + field
    return this.#frameOf(index).words[index & (PAGE_WORDS - 1)] as number
  }

  put(row: number, field: number, number: number): void {
    const index = this.width * row + field
    const frame = this.#frameOf(index)
    frame.words[index & (PAGE_WORDS - 1)] = number
    frame.isChanged = true
    if (row >= this.length) this.length = row + 1
  }

  setBits(row: number, field: number, bits: number): void {
    this.put(row, field, this.at(row, field) | bits)
  }

  push(number: number): void {
    this.put(this.length, 0, number)
  }

  /** Fills `numbers` from the start of a row on, and returns them. They may span several rows. */
  read(row: number, numbers: Uint32Array): Uint32Array {
    if (row < 0 || row >= this.length) return numbers.fill(0)
    for (let i = 0, start = this.width * row; i < numbers.length; ) {
      const { words } = this.#frameOf(start + i)
      for (let at = (start + i) & (PAGE_WORDS - 1); at < PAGE_WORDS && i < numbers.length; )
        numbers[i++] = words[at++] as number
    }
    return numbers
  }

  /** Writes `numbers` from the start of a row on. They may span several rows. */
  write(row: number, numbers: Uint32Array): void {
    for (let i = 0, start = this.width * row; i < numbers.length; ) {
      const frame = this.#frameOf(start + i)
      const { words } = frame
      frame.isChanged = true
      for (let at = (start + i) & (PAGE_WORDS - 1); at < PAGE_WORDS && i < numbers.length; )
        words[at++] = numbers[i++] as number
    }
    this.length = Math.max(this.length, row + Math.ceil(numbers.length / this.width))
  }

  /** Returns a row that fills a page. It is valid only until any table is used again. */
  view(row: number, willChange = false): Uint32Array {
    const frame = this.#frameOf(PAGE_WORDS * row)
    frame.isChanged ||= willChange
    if (willChange && row >= this.length) this.length = row + 1
    return frame.words
  }

  #frameOf(index: number): Frame {
    const page = Math.floor(index / PAGE_WORDS)
    const frame = this.#frameOfPage[page] ?? this.#load(page)
    frame.isRecent = true
    return frame
  }

  #load(page: number): Frame {
    invariant(this.#blocks, 'a table is not used after it was dropped')
    const { file } = this.cache
    const [oldest] = file && this.#frames.size >= this.maxPages ? this.#frames.values() : []
    const frame = (oldest && this.evict(oldest)) ?? this.cache.takeFrame()
    while (this.#blocks.length <= page) this.#blocks.push(0)
    const block = this.#blocks[page]
    try {
      if (block) file?.read(block, frame.words)
      else frame.words.fill(0)
    } catch (error) {
      file?.disk.fail(error)
    }
    frame.owner = this
    frame.page = page
    frame.isChanged = false
    while (this.#frameOfPage.length < page) this.#frameOfPage.push(undefined)
    this.#frameOfPage[page] = frame
    this.#frames.add(frame)
    return frame
  }

  /**
   * Gives up a frame. Returns undefined if its page cannot be written, and the cache then grows.
   * The store reports a full or broken disk when it writes its next record.
   */
  evict(frame: Frame): Frame | undefined {
    try {
      this.#flush(frame)
    } catch {
      return undefined
    }
    this.#frames.delete(frame)
    this.#frameOfPage[frame.page] = undefined
    frame.owner = undefined
    return frame
  }

  #flush(frame: Frame): void {
    const { file } = this.cache
    if (!frame.isChanged || !file || !this.#blocks) return
    this.#blocks[frame.page] = file.write(this.#blocks[frame.page] ?? 0, frame.words)
    frame.isChanged = false
  }

  /** Adds the table to the checkpoint in progress. Returns the block and checksum of each page. */
  capture(file: PageFile): Uint32Array {
    for (const frame of this.#frames.values()) this.#flush(frame)
    const blocks = this.#blocks ?? []
    const pages = new Uint32Array(2 * blocks.length)
    blocks.forEach((block, page) => {
      pages[2 * page] = block
      pages[2 * page + 1] = file.capture(block)
    })
    return pages
  }

  /** Gives an empty table the pages that `capture` returned. */
  adopt(length: number, pages: Uint32Array): this {
    this.length = length
    for (let i = 0; i < pages.length; i += 2) {
      this.#blocks?.push(pages[i] as number)
      this.cache.file?.adopt(pages[i] as number, pages[i + 1] as number)
    }
    return this
  }

  /** Frees the table's memory and disk space. */
  release(): void {
    for (const frame of this.#frames.values()) {
      frame.owner = undefined
      this.cache.unused.push(frame)
    }
    for (const block of this.#blocks ?? []) this.cache.file?.release(block)
    this.#frames.clear()
    this.#frameOfPage.length = 0
    this.#blocks = undefined
  }
}

/** Numbers of up to 53 bits, in two words each. */
export class WideNumbers {
  constructor(private readonly rows: Rows) {}

  get length(): number {
    return this.rows.length
  }

  at(index: number): number {
    return this.rows.at(index, 0) + 2 ** 32 * this.rows.at(index, 1)
  }

  put(index: number, number: number): void {
    this.rows.put(index, 0, number >>> 0)
    this.rows.put(index, 1, Math.floor(number / 2 ** 32))
  }
}
