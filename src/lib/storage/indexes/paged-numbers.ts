/**
 * A growing array of 32-bit unsigned integers. It is stored in pages, so that growing never copies
 * the whole array, and takes four bytes per number. The oldest pages of a long array can move to a
 * spill file.
 */
import type { SpillFile } from './spill-file.js'

/**
 * The page size is a power of two. The first page starts with `INITIAL_SIZE` numbers and doubles,
 * because many arrays stay short.
 */
const BITS = 14
const PAGE_SIZE = 2 ** BITS
const INITIAL_SIZE = 32
/** How many pages stay cached after they were read from the spill file. */
const MAX_CACHED_PAGES = 4

/**
 * The file for the oldest pages of an array, and the number of newest pages that stay in memory.
 */
export interface SpilledPages {
  spill: SpillFile | undefined
  pieces: number
}

export class PagedNumbers {
  /** The pages of the array. An element is undefined if its page is in the spill file. */
  readonly #pages: (Uint32Array | undefined)[] = [new Uint32Array(INITIAL_SIZE)]
  #length = 0
  readonly #spill: SpillFile | undefined
  readonly #inMemory: number
  /**
   * The index of the first page in memory. Earlier pages are in the spill file or were released.
   */
  #next = 0
  readonly #spillHandles: number[] = []
  readonly #read = new Map<number, Uint32Array>()

  /** `first` is the initial length. These leading numbers read as 0 and take no memory. */
  constructor({ spill, pieces }: SpilledPages = { spill: undefined, pieces: 0 }, first = 0) {
    this.#spill = spill
    this.#inMemory = pieces
    if (first === 0) return
    this.#length = first
    this.#next = first >>> BITS
    this.#pages.length = 0
    this.#pages[this.#next] = new Uint32Array(PAGE_SIZE)
  }

  get length(): number {
    return this.#length
  }

  push(number: number): void {
    this.#writablePage()[this.#length++ % PAGE_SIZE] = number
  }

  /**
   * Appends a group of numbers. All groups of an array have the same size, a power of two up to 32,
   * so that no group spans two pages.
   */
  pushGroup(group: Uint32Array): void {
    const page = this.#writablePage()
    const start = this.#length % PAGE_SIZE
    for (let i = 0; i < group.length; i++) page[start + i] = group[i] ?? 0
    this.#length += group.length
  }

  /**
   * Appends many numbers. The caller must not change `numbers` afterwards, because whole pages are
   * not copied.
   */
  pushAll(numbers: Uint32Array): void {
    for (let from = 0; from < numbers.length; ) {
      const start = this.#length % PAGE_SIZE
      const isWhole = start === 0 && numbers.length - from >= PAGE_SIZE
      const page = isWhole ? this.#begin(numbers.subarray(from, from + PAGE_SIZE)) : this.#writablePage()
      const part = numbers.subarray(from, from + page.length - start)
      if (!isWhole) page.set(part, start)
      this.#length += part.length
      from += part.length
    }
  }

  /** Copies the group at a position, which must be in range, into `group`. */
  readGroup(position: number, group: Uint32Array): void {
    const page = this.#pageOf(position)
    const start = position % PAGE_SIZE
    for (let i = 0; i < group.length; i++) group[i] = page?.[start + i] ?? 0
  }

  /** Whether the array holds this group at a position, which must be in range. */
  isGroupAt(position: number, group: Uint32Array): boolean {
    const page = this.#pageOf(position)
    const start = position % PAGE_SIZE
    if (!page) return false
    for (let i = 0; i < group.length; i++) if (page[start + i] !== group[i]) return false
    return true
  }

  /** Returns the last page, after making space for one more number. */
  #writablePage(): Uint32Array {
    const index = this.#length >>> BITS
    const page = this.#pages[index]
    if (page && this.#length % PAGE_SIZE < page.length) return page
    const larger = new Uint32Array(page ? 2 * page.length : PAGE_SIZE)
    if (page) larger.set(page)
    return this.#begin(larger)
  }

  /** Installs `page` as the last page, and spills the oldest page if too many are in memory. */
  #begin(page: Uint32Array): Uint32Array {
    const index = this.#length >>> BITS
    this.#pages[index] = page
    if (this.#spill && index - this.#next >= this.#inMemory) this.#spillOldest(this.#spill)
    return page
  }

  #spillOldest(spill: SpillFile): void {
    const page = this.#pages[this.#next]
    if (page) this.#spillHandles[this.#next] = spill.put(new Uint8Array(page.buffer, page.byteOffset, page.byteLength))
    this.#pages[this.#next++] = undefined
  }

  /**
   * Frees the pages before a position, whose numbers may read as 0 afterwards. Must not be used on
   * arrays with a spill file.
   */
  releaseBefore(position: number): void {
    while (this.#next < position >>> BITS) this.#pages[this.#next++] = undefined
  }

  #pageOf(position: number): Uint32Array | undefined {
    return this.#pages[position >>> BITS] ?? (position < this.#length ? this.#loadPage(position >>> BITS) : undefined)
  }

  /** Reads a page from the spill file, or from the cache of such pages. */
  #loadPage(index: number): Uint32Array | undefined {
    const known = this.#read.get(index)
    if (known) return known
    const position = this.#spillHandles[index]
    const bytes = position === undefined ? undefined : this.#spill?.get(position)
    if (!bytes) return undefined
    const page = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4)
    const [oldest] = this.#read.size >= MAX_CACHED_PAGES ? this.#read.keys() : []
    if (oldest !== undefined) this.#read.delete(oldest)
    this.#read.set(index, page)
    return page
  }

  /** Returns the number at a position, or 0 beyond the end of the array. */
  at(position: number): number {
    // The length is checked first, because `>>>` would wrap positions above 32 bits.
    return position < this.#length ? (this.#pageOf(position)?.[position % PAGE_SIZE] ?? 0) : 0
  }

  /**
   * Binary search in an ascending array. Returns the position of the last element that is at most
   * `number`, or −1 if there is none.
   */
  lastUpTo(number: number): number {
    let [low, high] = [-1, this.#length - 1]
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if (this.at(middle) <= number) low = middle
      else high = middle - 1
    }
    return low
  }

  /**
   * Writes a number at a position. If the position is beyond the end, the gap is filled with zeros.
   */
  put(position: number, number: number): void {
    if (position === this.#length) return this.push(number)
    while (this.#length <= position) this.push(0)
    const index = position >>> BITS
    let page = this.#pages[index]
    if (!page) {
      // A changed page stays in memory from now on. Old numbers rarely change.
      page = this.#loadPage(index)?.slice() ?? new Uint32Array(PAGE_SIZE)
      this.#read.delete(index)
      this.#pages[index] = page
    }
    page[position % PAGE_SIZE] = number
  }
}
