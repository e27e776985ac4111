/**
 * Divides the entries of a table into the parts of a checkpoint. A part is copied and encoded again
 * only if one of its entries has changed.
 */

const ENTRIES_PER_PART = 1024
/** The encoding of a larger part is not kept, because it would double the memory of the table. */
const MAX_KEPT_BYTES = 128 * ENTRIES_PER_PART

export interface PartEntry<V> {
  readonly key: string
  value: V
  part: Part<V> | undefined
}

interface Part<V> {
  readonly entries: PartEntry<V>[]
  /** Undefined if an entry has changed since the last capture. */
  captured: Capture<V> | undefined
}

/** The state of a part at one moment: a copy of its entries, and later their encoding. */
interface Capture<V> {
  content: [string, V][] | Uint8Array
}

/** Copies entries, so that later changes to the table do not affect them. */
export function copyEntries<V extends object>(entries: Iterable<{ key: string; value: V }>): [string, V][] {
  // A shallow copy is enough: callers may replace a value's fields in place, but do not mutate them.
  return Array.from(entries, ({ key, value }) => [key, { ...value }])
}

export class TableParts<V extends object> {
  #parts: Part<V>[] = []

  constructor(private readonly encode: (entries: Map<string, V>) => Uint8Array) {}

  add(entry: PartEntry<V>): void {
    let part = this.#parts.at(-1)
    if (!part || part.entries.length === ENTRIES_PER_PART) {
      part = { entries: [], captured: undefined }
      this.#parts.push(part)
    }
    part.entries.push(entry)
    part.captured = undefined
    entry.part = part
  }

  /** Must be called when an entry's value is replaced or mutated. */
  onChange({ part }: PartEntry<V>): void {
    if (part) part.captured = undefined
  }

  /** Replaces all entries. */
  reset(entries: Iterable<PartEntry<V>>): void {
    this.#parts = []
    for (const entry of entries) this.add(entry)
  }

  /** Returns the current parts, which are encoded lazily. */
  capture(): Iterable<Uint8Array> {
    return this.#encodeLazily(
      this.#parts.map((part) => {
        part.captured ??= { content: copyEntries(part.entries) }
        return { part, capture: part.captured }
      }),
    )
  }

  *#encodeLazily(captures: readonly { part: Part<V>; capture: Capture<V> }[]): Iterable<Uint8Array> {
    for (const { part, capture } of captures) {
      const bytes = capture.content instanceof Uint8Array ? capture.content : this.encode(new Map(capture.content))
      if (bytes.length <= MAX_KEPT_BYTES) capture.content = bytes
      else if (part.captured === capture) part.captured = undefined
      yield bytes.slice()
    }
  }
}
