/** Files and folders in memory, each with its current and its synced content. */
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { Rows } from './virtual-level.js'

const PAGE_BYTES = 4096
const EMPTY_PAGE = new Uint8Array(PAGE_BYTES)

/** A write replaces a page and never changes one, so copies of a file share their pages. */
export class File {
  constructor(
    private readonly pages: (Uint8Array | undefined)[] = [],
    public size = 0,
    private synced = { pages: [...pages], size },
  ) {}

  sync(): void {
    this.synced = { pages: [...this.pages], size: this.size }
  }

  read(into: Uint8Array, position: number): number {
    const length = Math.max(0, Math.min(into.length, this.size - position))
    forEachPage(position, length, (page, offset, done, count) =>
      into.set((this.pages[page] ?? EMPTY_PAGE).subarray(offset, offset + count), done),
    )
    return length
  }

  write(bytes: Uint8Array, position: number): number {
    forEachPage(position, bytes.length, (page, offset, done, count) => {
      const changed = (this.pages[page] ?? EMPTY_PAGE).slice()
      changed.set(bytes.subarray(done, done + count), offset)
      this.pages[page] = changed
    })
    this.size = Math.max(this.size, position + bytes.length)
    return bytes.length
  }

  resize(size: number): void {
    if (size < this.size) this.write(EMPTY_PAGE.subarray(size % PAGE_BYTES), size)
    this.pages.length = Math.ceil(size / PAGE_BYTES)
    this.size = size
  }

  copy(): File {
    return new File([...this.pages], this.size, this.synced)
  }

  afterPowerLoss(losesUnsynced: () => boolean): File {
    return losesUnsynced() ? new File([...this.synced.pages], this.synced.size) : new File([...this.pages], this.size)
  }
}

function forEachPage(
  position: number,
  length: number,
  visit: (page: number, offset: number, done: number, count: number) => void,
): void {
  for (let done = 0; done < length; ) {
    const offset = (position + done) % PAGE_BYTES
    const count = Math.min(PAGE_BYTES - offset, length - done)
    visit(Math.floor((position + done) / PAGE_BYTES), offset, done, count)
    done += count
  }
}

type Item = File | Folder

export class Folder {
  /** `rows` are the content of the database in this folder. */
  constructor(
    readonly entries = new Map<string, Item>(),
    readonly rows = new Rows(),
    public synced = new Map(entries),
  ) {}

  sync(): void {
    this.synced = new Map(this.entries)
  }

  /** What a crashed process had not synced can still be lost in a later power loss. */
  copy(copies = new Map<Item, Item>()): Folder {
    const copyAll = (items: Map<string, Item>) =>
      new Map([...items].map(([name, item]) => [name, getOrAdd(copies, item, () => item.copy(copies))]))
    return new Folder(copyAll(this.entries), this.rows.copy(false), copyAll(this.synced))
  }

  /** Returns a copy. `losesUnsynced` is asked for each file, folder and database. */
  afterPowerLoss(losesUnsynced: () => boolean): Folder {
    const entries = [...(losesUnsynced() ? this.synced : this.entries)]
    return new Folder(
      new Map(entries.map(([name, item]) => [name, item.afterPowerLoss(losesUnsynced)])),
      this.rows.copy(losesUnsynced()),
    )
  }
}
