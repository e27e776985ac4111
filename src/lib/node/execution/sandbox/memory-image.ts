/**
 * Returns the engine's memory to a saved image. Every write marks its page in a map, so the cost
 * depends on what a call has changed. This relies on nothing that the engine does right: even what
 * it writes through a corrupt pointer is undone.
 */

export const PAGE_BITS = 10
const PAGE_BYTES = 1 << PAGE_BITS
/** A mark also covers this many bytes of the next page, so that a short write needs only one. */
export const PAGE_OVERHANG = 128
/** The address of the map, with one byte for each page. No stack budget reaches down to it. */
export const DIRTY_MAP = 128 * 1024

const EMPTY_PAGE = new Uint8Array(PAGE_BYTES + PAGE_OVERHANG)
/** A native search pays off only for gaps of more than this many pages. */
const NEARBY_PAGES = 512

export class MemoryImage {
  readonly #pageCount: number
  readonly #map: Buffer
  /** The same bytes, in which four pages without a mark are skipped at once. */
  readonly #mapWords: Int32Array
  /** The saved pages with their overhang. Those that hold only zeros share one array. */
  #pages: Uint8Array[] = []

  constructor(private readonly memory: Buffer) {
    this.#pageCount = memory.length >> PAGE_BITS
    // The marks of a range may reach two pages beyond its end.
    this.#map = memory.subarray(DIRTY_MAP, DIRTY_MAP + this.#pageCount + 2)
    this.#mapWords = new Int32Array(memory.buffer, this.#map.byteOffset, this.#map.length >> 2)
  }

  /** The host must call this after it has written to the memory. */
  mark(address: number, length: number): void {
    for (let page = address >> PAGE_BITS; page <= (address + length) >> PAGE_BITS; page++) this.#map[page] = 1
  }

  save(): void {
    const length = Math.min(this.#map.lastIndexOf(1) + 2, this.#pageCount)
    this.#map.fill(0)
    this.#pages = Array.from({ length }, (_, page) => {
      const content = this.memory.subarray(page * PAGE_BYTES, page * PAGE_BYTES + EMPTY_PAGE.length)
      return content.equals(EMPTY_PAGE) ? EMPTY_PAGE : new Uint8Array(content)
    })
  }

  restore(): void {
    const map = this.#map
    for (let page = this.#nextMarked(0); page >= 0; page = this.#nextMarked(page + 1)) {
      const address = page * PAGE_BYTES
      // A write to the map itself may have erased marks.
      if (address + EMPTY_PAGE.length > DIRTY_MAP && address < DIRTY_MAP + map.length) return this.#restoreAll()
      this.#restorePage(page)
      map[page] = 0
    }
  }

  #restoreAll(): void {
    for (let page = 0; page < this.#pageCount; page++) this.#restorePage(page)
  }

  #restorePage(page: number): void {
    const content = this.#pages[page] ?? EMPTY_PAGE
    if (page + 1 < this.#pageCount) this.memory.set(content, page * PAGE_BYTES)
    else if (page < this.#pageCount) this.memory.set(content.subarray(0, PAGE_BYTES), page * PAGE_BYTES)
  }

  #nextMarked(from: number): number {
    const map = this.#map
    for (let page = from; page < from + NEARBY_PAGES; page++) {
      if (this.#mapWords[page >> 2] === 0) page |= 3
      else if (map[page] === 1) return page
    }
    return map.indexOf(1, from + NEARBY_PAGES)
  }
}
