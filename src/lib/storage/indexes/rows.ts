/**
 * A table of rows, each a fixed number of 32-bit unsigned integers that start as 0. Recently used
 * pages of rows are in memory, and the others in a temporary file that is created when it is first
 * needed. Using a row costs at most one small read and one small write.
 */
import type { ScratchFile, ScratchSpace } from './scratch-space.js'

/** The numbers in one page. Pages are small, because neighbouring rows are rarely used together. */
export const PAGE_WORDS = 128
const PAGE_BYTES = 4 * PAGE_WORDS

export class FileBackedRows {
  readonly #rowsPerPage: number
  /** The cached pages, one in each slot. */
  #words = new Uint32Array(0)
  readonly #slotOfPage = new Map<number, number>()
  #pageInSlot: number[] = []
  #isChanged: boolean[] = []
  /** The slot that is reused next. Slots are reused in turn. */
  #nextSlot = 0
  #lastPage = -1
  #lastSlot = 0
  #file: ScratchFile | undefined
  /** No page from this number on was ever written to the file. */
  #pagesInFile = 0
  /** One more than the highest row that was written. */
  length = 0

  /**
   * A row has `width` numbers, at most `PAGE_WORDS`. Without `scratch`, all rows stay in memory. A
   * table that grows with the history, not with the keys, must not grow its cache while loading.
   */
  constructor(
    private readonly width: number,
    private readonly scratch: ScratchSpace | undefined,
    private readonly options = { growsWhileLoading: true },
  ) {
    this.#rowsPerPage = Math.floor(PAGE_WORDS / width)
  }

  /** Returns one number of a row. Rows outside the table, such as −1, read as 0. */
  at(row: number, field = 0): number {
    if (row < 0 || row >= this.length) return 0
    const start = this.#locate(row)
    return this.#words[start + field] ?? 0
  }

  put(row: number, field: number, number: number): void {
    const start = this.#locateForWriting(row)
    this.#words[start + field] = number
  }

  /** Copies the first numbers of a row into `numbers`. */
  read(row: number, numbers: Uint32Array): void {
    if (row < 0 || row >= this.length) return void numbers.fill(0)
    const start = this.#locate(row)
    for (let i = 0; i < numbers.length; i++) numbers[i] = this.#words[start + i] ?? 0
  }

  /** Overwrites the first numbers of a row. */
  write(row: number, numbers: Uint32Array): void {
    const start = this.#locateForWriting(row)
    for (let i = 0; i < numbers.length; i++) this.#words[start + i] = numbers[i] ?? 0
  }

  #locateForWriting(row: number): number {
    const start = this.#locate(row)
    this.#isChanged[this.#lastSlot] = true
    if (row >= this.length) this.length = row + 1
    return start
  }

  /** Brings a row into memory, which may replace `#words`, and returns its index there. */
  #locate(row: number): number {
    const page = Math.floor(row / this.#rowsPerPage)
    if (page !== this.#lastPage) {
      this.#lastSlot = this.#slotOfPage.get(page) ?? this.#loadPage(page)
      this.#lastPage = page
    }
    return PAGE_WORDS * this.#lastSlot + this.width * (row - page * this.#rowsPerPage)
  }

  #loadPage(page: number): number {
    this.#lastPage = -1
    const slot = this.#evict() ?? this.#addSlot()
    this.#pageInSlot[slot] = -1
    this.#isChanged[slot] = false
    if (page < this.#pagesInFile) this.#file?.read(PAGE_BYTES * page, this.#bytesOf(slot, 1))
    else this.#words.fill(0, PAGE_WORDS * slot, PAGE_WORDS * (slot + 1))
    this.#pageInSlot[slot] = page
    this.#slotOfPage.set(page, slot)
    return slot
  }

  /**
   * Frees a slot if the cache is full. If its page cannot be written, the cache grows instead; the
   * store reports a full or broken disk when it writes its next record.
   */
  #evict(): number | undefined {
    const { scratch } = this
    const slots = this.#pageInSlot.length
    if (!scratch || slots < scratch.cachedPages) return undefined
    if (scratch.isLoading && this.options.growsWhileLoading) {
      if (slots === scratch.cachedPages) scratch.afterLoad(() => this.#evictAll())
      return undefined
    }
    const slot = this.#nextSlot
    if (this.#isChanged[slot] && !this.#save(slot, 1)) return undefined
    this.#slotOfPage.delete(this.#pageInSlot[slot] ?? -1)
    this.#nextSlot = (slot + 1) % slots
    return slot
  }

  #addSlot(): number {
    const slot = this.#pageInSlot.length
    if (PAGE_WORDS * slot === this.#words.length) {
      const larger = new Uint32Array(Math.max(PAGE_WORDS, 2 * this.#words.length))
      larger.set(this.#words)
      this.#words = larger
    }
    return slot
  }

  /** Empties the cache, with one write for each run of consecutive changed pages. */
  #evictAll(): void {
    const pages = this.#pageInSlot
    for (let slot = 0, count = 1; slot < pages.length; slot += count, count = 1) {
      if (!this.#isChanged[slot]) continue
      while (pages[slot + count] === (pages[slot] ?? 0) + count) count++
      if (!this.#save(slot, count)) return
    }
    this.#words = new Uint32Array(0)
    this.#slotOfPage.clear()
    this.#pageInSlot = []
    this.#isChanged = []
    this.#nextSlot = 0
    this.#lastPage = -1
  }

  /** Writes `count` consecutive pages from consecutive slots, and returns whether it succeeded. */
  #save(slot: number, count: number): boolean {
    const page = this.#pageInSlot[slot] ?? 0
    this.#file ??= this.scratch?.newFile()
    if (!this.#file?.write(PAGE_BYTES * page, this.#bytesOf(slot, count))) return false
    this.#pagesInFile = Math.max(this.#pagesInFile, page + count)
    return true
  }

  #bytesOf(slot: number, count: number): Uint8Array {
    return new Uint8Array(this.#words.buffer, PAGE_BYTES * slot, PAGE_BYTES * count)
  }
}
