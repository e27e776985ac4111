/** The leaves of a `SetDigest` in tables. The ids of a leaf are adjacent, so few reads get them. */
import { bytesOfIds, type Id, toHex } from '../../base/bytes.js'
import type { Leaves } from '../../base/set-digest.js'
import type { RowGroup } from './catalog.js'
import { ID_WORDS, readId, writeId } from './id-table.js'
import type { Rows } from './rows.js'

/** Each leaf has its digest, its number of ids, and where they start in units of `MIN_ROOM`. */
const [COUNT, START] = [ID_WORDS, ID_WORDS + 1]
/** The room of a leaf starts with this many ids, and doubles whenever it is full. */
const MIN_ROOM = 4
/** A leaf is stored in order after this many additions, because that makes sorting it cheap. */
const SORT_EVERY = 32

export class StoredLeaves implements Leaves {
  readonly changed: number[]
  /** For each leaf, its row in `#leaves` + 1, or 0 if it is empty. */
  readonly #rowOf: Rows
  readonly #leaves: Rows
  readonly #ids: Rows

  constructor(tables: RowGroup) {
    this.changed = tables.state<number[]>([])
    this.#rowOf = tables.hotRows('rows')
    this.#leaves = tables.hotRows('leaves', ID_WORDS + 2)
    this.#ids = tables.rows('ids', ID_WORDS, 128)
  }

  add(leaf: number, id: Id): void {
    if (this.#rowOf.at(leaf) === 0) this.#rowOf.put(leaf, 0, this.#leaves.length + 1)
    const row = this.#rowOf.at(leaf) - 1
    const count = this.#leaves.at(row, COUNT)
    const isFull = count % MIN_ROOM === 0 && (count & (count - 1)) === 0
    const start = isFull ? this.#ids.length : MIN_ROOM * this.#leaves.at(row, START)
    if (isFull) this.#ids.length += Math.max(MIN_ROOM, 2 * count)
    if (count > 0 && (isFull || count % SORT_EVERY === 0))
      this.#ids.write(start, new Uint32Array(bytesOfIds(this.idsOf(leaf).sort()).buffer))
    writeId(this.#ids, start + count, id)
    this.#leaves.put(row, START, start / MIN_ROOM)
    this.#leaves.put(row, COUNT, count + 1)
  }

  idsOf(leaf: number): Id[] {
    const row = this.#rowOf.at(leaf) - 1
    const words = new Uint32Array(ID_WORDS * this.#leaves.at(row, COUNT))
    const digits = toHex(new Uint8Array(this.#ids.read(MIN_ROOM * this.#leaves.at(row, START), words).buffer))
    const ids: Id[] = []
    for (let at = 0; at < digits.length; at += 8 * ID_WORDS) ids.push(digits.slice(at, at + 8 * ID_WORDS))
    return ids
  }

  digestOf(leaf: number): Id | undefined {
    const row = this.#rowOf.at(leaf) - 1
    return row < 0 ? undefined : readId(this.#leaves, row)
  }

  setDigest(leaf: number, digest: Id): void {
    writeId(this.#leaves, this.#rowOf.at(leaf) - 1, digest)
  }
}
