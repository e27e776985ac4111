/** The part of LevelDB that the stores use, in memory. A write is atomic. */

/** Keys and values as Latin-1 text, which sorts like the bytes. */
export class Rows extends Map<string, string> {
  /** The earlier values of the keys that have changed since the last synced write. */
  readonly #synced: Changes = new Map()

  write(changes: Changes, sync = false): void {
    for (const [key, value] of changes) {
      if (!this.#synced.has(key)) this.#synced.set(key, this.get(key))
      if (value === undefined) this.delete(key)
      else this.set(key, value)
    }
    if (sync) this.#synced.clear()
  }

  copy(losesUnsynced: boolean): Rows {
    const copy = new Rows(this)
    if (losesUnsynced) copy.write(this.#synced, true)
    return copy
  }
}

type Changes = Map<string, string | undefined>
type WriteOptions = { sync?: boolean }
type Data = string | Uint8Array

interface Range {
  gt?: Data
  gte?: Data
  lt?: Data
  lte?: Data
  limit?: number
  reverse?: boolean
  snapshot?: { rows: Rows }
}

const encode = (data: Data): string => Buffer.from(data as Uint8Array).toString('latin1')

export class VirtualLevel {
  /** `later` runs an operation after the delay of the disk, and `change` does so for a write. */
  constructor(
    readonly location: string,
    private readonly rows: Rows,
    private readonly isBinary: boolean,
    private readonly later: <T>(operation: () => T) => Promise<T>,
    private readonly change: (write: () => void) => Promise<void>,
  ) {}

  readonly open = () => this.later(() => {})
  readonly close = this.open
  readonly compactRange = this.open
  readonly approximateSize = async () => 0
  readonly get = (key: Data) => this.later(() => this.getSync(key))
  readonly put = (key: Data, value: Data, options?: WriteOptions) =>
    this.#write(new Map([[encode(key), encode(value)]]), options)
  readonly del = (key: Data, options?: WriteOptions) => this.#write(new Map([[encode(key), undefined]]), options)
  readonly clear = (range: Range) => this.#write(new Map(this.#select(range).map(([key]) => [key, undefined])))
  readonly snapshot = () => ({ rows: this.rows.copy(false), close: async () => {} })
  readonly keys = (range: Range) => this.#iterate(this.#select(range).map(([key]) => this.#decode(key)))
  readonly iterator = (range: Range) => this.#iterate(this.#select(range).map((row) => row.map(this.#decode, this)))

  getSync(key: Data, { snapshot }: Pick<Range, 'snapshot'> = {}): Data | undefined {
    const value = (snapshot?.rows ?? this.rows).get(encode(key))
    return value === undefined ? undefined : this.#decode(value)
  }

  batch() {
    const changes = new Map<string, string | undefined>()
    return {
      put: (key: Data, value: Data) => changes.set(encode(key), encode(value)),
      del: (key: Data) => changes.set(encode(key), undefined),
      close: async () => {},
      write: (options?: WriteOptions) => this.#write(changes, options),
    }
  }

  #write(changes: Changes, options?: WriteOptions): Promise<void> {
    return this.change(() => this.rows.write(changes, options?.sync))
  }

  #decode(stored: string): Data {
    const bytes = Buffer.from(stored, 'latin1')
    return this.isBinary ? bytes : bytes.toString()
  }

  #select(range: Range): [string, string][] {
    const [gt, gte, lt, lte] = [range.gt, range.gte, range.lt, range.lte].map((bound) => bound && encode(bound))
    return [...(range.snapshot?.rows ?? this.rows)]
      .filter(([key]) => (!gt || key > gt) && (!gte || key >= gte) && (!lt || key < lt) && (!lte || key <= lte))
      .sort(([a], [b]) => (a < b !== Boolean(range.reverse) ? -1 : 1))
      .slice(0, range.limit)
  }

  #iterate<T>(items: T[]) {
    return {
      all: () => this.later(() => items),
      nextv: (count: number) => this.later(() => items.splice(0, count)),
      close: async () => {},
    }
  }
}
