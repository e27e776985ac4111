/** The part of LevelDB that the stores use, in memory. A write is atomic, and durable once done. */

/** Keys and values as Latin-1 text, which sorts like the bytes. */
export type Rows = Map<string, string>
type Data = string | Uint8Array

interface Range {
  gt?: Data
  gte?: Data
  lt?: Data
  lte?: Data
  limit?: number
  snapshot?: { rows: Rows }
}

const encode = (data: Data): string => Buffer.from(data as Uint8Array).toString('latin1')

export class VirtualLevel {
  /** `later` runs an operation after the delay of the disk. */
  constructor(
    readonly location: string,
    private readonly rows: Rows,
    private readonly isBinary: boolean,
    private readonly later: <T>(operation: () => T) => Promise<T>,
  ) {}

  readonly open = () => this.later(() => {})
  readonly close = this.open
  readonly compactRange = this.open
  readonly approximateSize = async () => 0
  readonly get = (key: Data) => this.later(() => this.getSync(key))
  readonly put = (key: Data, value: Data) => this.later(() => this.rows.set(encode(key), encode(value)))
  readonly del = (key: Data) => this.later(() => this.rows.delete(encode(key)))
  readonly clear = (range: Range) => this.later(() => this.#select(range).map(([key]) => this.rows.delete(key)))
  readonly snapshot = () => ({ rows: new Map(this.rows), close: async () => {} })
  readonly keys = (range: Range) => this.#iterate(this.#select(range).map(([key]) => this.#decode(key)))
  readonly iterator = (range: Range) => this.#iterate(this.#select(range).map((row) => row.map(this.#decode, this)))

  getSync(key: Data): Data | undefined {
    const value = this.rows.get(encode(key))
    return value === undefined ? undefined : this.#decode(value)
  }

  batch() {
    const changes = new Map<string, string | undefined>()
    return {
      put: (key: Data, value: Data) => changes.set(encode(key), encode(value)),
      del: (key: Data) => changes.set(encode(key), undefined),
      close: async () => {},
      write: () =>
        this.later(() => {
          for (const [key, value] of changes) value === undefined ? this.rows.delete(key) : this.rows.set(key, value)
        }),
    }
  }

  #decode(stored: string): Data {
    const bytes = Buffer.from(stored, 'latin1')
    return this.isBinary ? bytes : bytes.toString()
  }

  #select(range: Range): [string, string][] {
    const [gt, gte, lt, lte] = [range.gt, range.gte, range.lt, range.lte].map((bound) => bound && encode(bound))
    return [...(range.snapshot?.rows ?? this.rows)]
      .filter(([key]) => (!gt || key > gt) && (!gte || key >= gte) && (!lt || key < lt) && (!lte || key <= lte))
      .sort(([a], [b]) => (a < b ? -1 : 1))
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
