/**
 * The names of a node's tables. A name is a path, so that a group of tables can be saved or dropped
 * as a whole. Saving writes only the changed pages, and yields a directory of where all pages are.
 */
import { concatAll, fromUtf8, utf8 } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import { parseJson } from '../../base/json-depth.js'
import { PAGE_WORDS, type PageFile } from './page-file.js'
import { type PageCache, Rows } from './rows.js'

/**
 * The version of the layout of all tables and states. Raise it with any change to one of them: a
 * node then rebuilds its indexes once. It is stored in the machine's byte order, as pages are.
 */
const FORMAT = 4
/** A start checks this many pages of each table. The others are checked when they are read. */
const PAGES_CHECKED_AT_START = 64
/** The cached pages of a table that is mostly used near its end. */
const RECENT_PAGES = 16

interface DirectoryHeader {
  states: [path: string, json: string][]
  tables: { path: string; width: number; length: number; words: number }[]
}

export class Catalog {
  readonly tables = new Map<string, Rows>()
  readonly states = new Map<string, object>()

  /** `secret` holds two random numbers, so that a client cannot choose colliding keys or ids. */
  constructor(
    readonly cache: PageCache,
    readonly secret: Uint32Array,
  ) {}

  /** Opens the tables of a directory. Returns false, and changes nothing, if they are unusable. */
  load(directory: Uint8Array): boolean {
    const saved = this.cache.file && readDirectory(directory, this.cache.file)
    if (!saved) return false
    for (const { path, width, length, pages } of saved.tables)
      this.tables.set(path, new Rows(this.cache, width).adopt(length, pages))
    for (const { path, state } of saved.states) this.states.set(path, state)
    return true
  }
}

/** The tables whose names begin with a path. Asking for a table that does not exist creates it. */
export class RowGroup {
  constructor(
    readonly catalog: Catalog,
    readonly path: string,
  ) {}

  group(name: string): RowGroup {
    return new RowGroup(this.catalog, `${this.path}${name}/`)
  }

  rows(name: string, width = 1, maxPages = RECENT_PAGES): Rows {
    const rows = getOrAdd(this.catalog.tables, this.path + name, () => new Rows(this.catalog.cache, width))
    rows.maxPages = maxPages
    return rows
  }

  /** Like `rows`, for a table that is used in random order and may fill the whole cache. */
  hotRows(name: string, width = 1): Rows {
    return this.rows(name, width, Number.POSITIVE_INFINITY)
  }

  state<T extends object>(initial: T): T {
    return getOrAdd(this.catalog.states, this.path, () => initial) as T
  }

  drop(): void {
    const { tables, states } = this.catalog
    for (const [path, rows] of tables) if (path.startsWith(this.path) && tables.delete(path)) rows.release()
    for (const path of states.keys()) if (path.startsWith(this.path)) states.delete(path)
  }
}

/** A checkpoint in progress. Each group is saved as it is at the moment when it is added. */
export class Capture {
  readonly #header: DirectoryHeader = { states: [], tables: [] }
  readonly #pages: Uint8Array[] = []
  readonly #file: PageFile
  #failure: unknown

  constructor(private readonly catalog: Catalog) {
    invariant(catalog.cache.file, 'only indexes with a file are saved')
    this.#file = catalog.cache.file
    this.#file.beginCapture()
  }

  add(group: RowGroup): void {
    for (const [path, state] of this.catalog.states)
      if (path.startsWith(group.path)) this.#header.states.push([path, JSON.stringify(state)])
    try {
      for (const [path, rows] of this.catalog.tables) {
        if (!path.startsWith(group.path)) continue
        const pages = rows.capture(this.#file)
        this.#header.tables.push({ path, width: rows.width, length: rows.length, words: pages.length })
        this.#pages.push(new Uint8Array(pages.buffer))
      }
    } catch (error) {
      this.#failure ??= error
    }
  }

  /** Returns the directory once all pages are durable. Rejects if one could not be written. */
  async finish(): Promise<Uint8Array> {
    if (this.#failure) throw this.#failure
    await this.#file.sync()
    const header = utf8(JSON.stringify(this.#header))
    return concatAll([new Uint8Array(Uint32Array.of(FORMAT, header.length).buffer), header, ...this.#pages])
  }

  /** Frees the pages of the previous checkpoint. Call it once the directory is durable. */
  commit(): void {
    this.#file.commit()
  }
}

/** The checkpoint's digest protects a directory against damage, but not the pages that it lists. */
function readDirectory(directory: Uint8Array, file: PageFile) {
  const wordsAt = (at: number, count: number) =>
    new Uint32Array(new Uint8Array(directory.subarray(at, at + 4 * count)).buffer, 0, count)
  try {
    const [format, headerBytes = 0] = wordsAt(0, 2)
    if (format !== FORMAT) return undefined
    let at = 8 + headerBytes
    const header = parseJson(fromUtf8(directory.subarray(8, at)) ?? '') as unknown as DirectoryHeader
    const page = new Uint32Array(PAGE_WORDS)
    const tables = header.tables.map((table) => {
      const pages = wordsAt(at, table.words)
      at += pages.byteLength
      for (let i = Math.max(0, pages.length - 2 * PAGES_CHECKED_AT_START); i < pages.length; i += 2)
        if (pages[i]) file.read(pages[i] as number, page, pages[i + 1])
      return { ...table, pages }
    })
    return { tables, states: header.states.map(([path, json]) => ({ path, state: parseJson(json) as object })) }
  } catch {
    return undefined
  }
}
