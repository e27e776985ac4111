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

const EMPTY_PAGE = new Uint8Array(PAGE_BYTES)
/** A native search pays off only for gaps of more than this many pages. */
const NEARBY_PAGES = 512
/** Copying this many unchanged pages takes less time than beginning another copy behind them. */
const MAX_GAP_PAGES = 3

export class MemoryImage {
  readonly #pageCount: number
  readonly #map: Buffer
  /** The same bytes, in which four pages without a mark are skipped at once. */
  readonly #mapWords: Int32Array
  /** The saved beginning of the memory. All bytes behind it were zeros. */
  #saved = new ArrayBuffer(0)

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
    const saved = new Uint8Array(length * PAGE_BYTES)
    // Most of the stack holds only zeros, which take no memory in the copy unless they are written.
    for (let address = 0; address < saved.length; address += PAGE_BYTES) {
      const content = this.memory.subarray(address, address + PAGE_BYTES)
      if (!content.equals(EMPTY_PAGE)) saved.set(content, address)
    }
    this.#saved = saved.buffer
  }

  restore(): void {
    const { length } = this.memory
    for (let page = this.#nextMarked(0); page >= 0; page = this.#nextMarked(page)) {
      const start = page * PAGE_BYTES
      page = this.#unmarkRun(page)
      const end = page * PAGE_BYTES + PAGE_OVERHANG
      // A write to the map itself may have erased marks.
      if (end > DIRTY_MAP && start < DIRTY_MAP + this.#map.length) return this.#restoreRange(0, length)
      this.#restoreRange(start, Math.min(end, length))
    }
  }

  /** Erases the marks from a page on, across small gaps. Returns the page after the last of them. */
  #unmarkRun(first: number): number {
    const map = this.#map
    let end = first
    for (let page = first; page <= end + MAX_GAP_PAGES; page++) {
      if (map[page] !== 1) continue
      map[page] = 0
      end = page + 1
    }
    return end
  }

  #restoreRange(start: number, end: number): void {
    const savedEnd = Math.min(end, this.#saved.byteLength)
    if (start < savedEnd) this.memory.set(new Uint8Array(this.#saved, start, savedEnd - start), start)
    const zerosStart = Math.max(start, savedEnd)
    if (zerosStart < end) this.memory.fill(0, zerosStart, end)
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
