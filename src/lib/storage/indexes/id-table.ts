/**
 * Assigns consecutive numbers to transaction ids, in order of arrival. A `Map` of strings takes 200
 * bytes per id. Here the latest million ids take about 16 bytes each, and older ones take 4 if
 * there is a spill file. Other tables index their data about transactions by these numbers. Several
 * signers can share one `IdTable`, because ids are never removed and membership has no meaning by
 * itself.
 */
import type { Id } from '../../base/bytes.js'
import { ColdIds } from './cold-ids.js'
import { PagedNumbers } from './paged-numbers.js'
import type { SpillFile } from './spill-file.js'

const WORDS = 8
/**
 * The hash table is split into shards that grow independently. Growing one table with millions of
 * ids would pause a signer for seconds.
 */
const SHARD_BITS = 10
const SHARDS = 2 ** SHARD_BITS
const TAIL_BITS = 32 - SHARD_BITS
/**
 * A shard's ids move from its hash slots to `ColdIds` when there are this many of them, or this
 * fraction of the shard's cold ids if that is more, because each move rewrites all cold ids.
 */
const MIN_IDS_TO_COOL = 1024
const COOLING_FRACTION = 1 / 16
/** The maximum number of ids that one pass sorts into cold shards. */
const MAX_IDS_PER_PASS = 2 ** 22
const NO_SLOTS = new Uint32Array(2)
/** The number of pages of recent ids that stay in memory, enough for about 130,000 ids. */
const IN_MEMORY = 64
const HEX = '0123456789abcdef'

export class IdTable {
  /** All ids in order, each as eight 32-bit words. */
  readonly #words: PagedNumbers
  /**
   * The open-addressing hash table of each shard. A slot holds two numbers: the id's fingerprint,
   * and the id's number + 1 (0 if the slot is free). The fingerprint selects the shard, the first
   * slot and the probe step. Full ids are compared only when fingerprints match, because older ids
   * are on disk. At least a quarter of the slots is free.
   */
  readonly #shards: Uint32Array[] = new Array(SHARDS).fill(NO_SLOTS)
  /** The number of ids in the hash slots of each shard. */
  readonly #counts = new Uint32Array(SHARDS)
  readonly #cold: (ColdIds | undefined)[] = []
  readonly #spill: SpillFile | undefined
  /**
   * During a bulk load, between `open` and `close`, the fingerprints of the ids that are not in a
   * slot yet.
   */
  #open: PagedNumbers | undefined
  /** The id that is being looked up. */
  readonly #wanted = new Uint32Array(WORDS)
  readonly #secret: Uint32Array
  /**
   * The number after the id that was found last. A lookup tries it first, because ids are usually
   * looked up batch by batch in the same order.
   */
  #next = 0
  readonly #lists = new WeakMap<readonly Id[], Uint32Array>()
  /** The argument and result of the last call of `addAll`. */
  #latest: { ids: Uint8Array; numbers: Uint32Array } | undefined

  /**
   * `spill` is the file for older ids. `secret` holds two random numbers, so that an attacker
   * cannot craft many ids with the same fingerprint.
   */
  constructor({ spill, secret = new Uint32Array(2) }: { spill?: SpillFile | undefined; secret?: Uint32Array } = {}) {
    this.#words = new PagedNumbers({ spill, pieces: IN_MEMORY })
    this.#spill = spill
    this.#secret = secret
  }

  get size(): number {
    return this.#words.length / WORDS
  }

  /** Returns the 32-bit fingerprint of the id that starts at index `at` of `words`. */
  #fingerprintOf(words: Uint32Array, at = 0): number {
    const first = (words[at] ?? 0) ^ (this.#secret[0] ?? 0)
    const second = (words[at + 1] ?? 0) ^ (this.#secret[1] ?? 0)
    return (Math.imul(first, 0x9e3779b1) + Math.imul(second, 0x85ebca6b)) >>> 0
  }

  /** Returns the number of an id, or undefined if it is not in the table. */
  get(id: Id): number | undefined {
    this.#want(id)
    if (this.#isNext()) return this.#next++
    const after = this.#find(this.#fingerprintOf(this.#wanted))
    if (after === 0) return undefined
    this.#next = after
    return after - 1
  }

  /** Returns the number of an id, adding the id if it is new. */
  add(id: Id): number {
    this.#want(id)
    return this.#addWanted()
  }

  /**
   * Returns the numbers of a batch's transaction ids, adding new ones. The result is cached per
   * array, which the signers of a process share, so the array must not change.
   */
  of(ids: readonly Id[]): Uint32Array {
    let numbers = this.#lists.get(ids)
    if (!numbers) {
      numbers = new Uint32Array(ids.length)
      for (let i = 0; i < ids.length; i++) numbers[i] = this.add(ids[i] ?? '')
      this.#lists.set(ids, numbers)
    }
    return numbers
  }

  /**
   * Like `of`, for concatenated ids of 32 bytes each. The last result is cached, because signers
   * that restore the same history call this in turn.
   */
  addAll(ids: Uint8Array): Uint32Array {
    if (this.#latest?.ids === ids) return this.#latest.numbers
    const words = new Uint32Array(ids.length / 4)
    const view = new DataView(ids.buffer, ids.byteOffset, ids.length)
    for (let i = 0; i < words.length; i++) words[i] = view.getUint32(4 * i)
    const numbers = this.#open ? this.#addOpen(words, this.#open) : this.#addWords(words)
    this.#latest = { ids, numbers }
    return numbers
  }

  #addWords(words: Uint32Array): Uint32Array {
    const numbers = new Uint32Array(words.length / WORDS)
    for (let i = 0; i < numbers.length; i++) {
      for (let word = 0; word < WORDS; word++) this.#wanted[word] = words[WORDS * i + word] ?? 0
      numbers[i] = this.#addWanted()
    }
    return numbers
  }

  /**
   * Starts a bulk load of an empty table with a history that has no duplicate ids. Until `close`,
   * ids are added without a lookup. Signers that share the table must pass the same arrays.
   */
  open(): void {
    if (this.size === 0) this.#open = new PagedNumbers()
  }

  #addOpen(words: Uint32Array, fingerprints: PagedNumbers): Uint32Array {
    const numbers = new Uint32Array(words.length / WORDS)
    const first = this.size
    this.#words.pushAll(words)
    for (let i = 0; i < numbers.length; i++) {
      fingerprints.push(this.#fingerprintOf(words, WORDS * i))
      numbers[i] = first + i
    }
    return numbers
  }

  /** Ends the bulk load that `open` started, and indexes its ids. */
  close(): void {
    const fingerprints = this.#open
    if (!fingerprints) return
    this.#open = undefined
    if (this.#spill && this.size > MIN_IDS_TO_COOL * SHARDS) return this.#coolAll(fingerprints, this.#spill)
    for (let number = 0; number < this.size; number++)
      put(this.#slotsWithSpace(fingerprints.at(number)), fingerprints.at(number), number + 1)
  }

  /**
   * Builds the cold index of all ids directly, because adding them one by one would rewrite it many
   * times. Each pass handles as many shards as `MAX_IDS_PER_PASS` allows.
   */
  #coolAll(fingerprints: PagedNumbers, spill: SpillFile): void {
    const ends = new Uint32Array(SHARDS)
    for (let number = 0; number < this.size; number++) increase(ends, shardOf(fingerprints.at(number)))
    for (let [first, next] = [0, 0]; first < SHARDS; first = next) {
      let count = 0
      for (; next < SHARDS && (count === 0 || count + (ends[next] ?? 0) <= MAX_IDS_PER_PASS); next++) {
        const begin = count
        count += ends[next] ?? 0
        ends[next] = begin
      }
      const [tails, numbers] = [new Uint32Array(count), new Uint32Array(count)]
      for (let number = 0; number < this.size; number++) {
        const fingerprint = fingerprints.at(number)
        const shard = shardOf(fingerprint)
        if (shard < first || shard >= next) continue
        const at = increase(ends, shard)
        tails[at] = tailOf(fingerprint)
        numbers[at] = number
      }
      for (let [shard, begin] = [first, 0]; shard < next; shard++) {
        const end = ends[shard] ?? 0
        this.#cold[shard] = new ColdIds(spill, TAIL_BITS, tails.subarray(begin, end), numbers.subarray(begin, end))
        begin = end
      }
    }
  }

  #isNext(): boolean {
    return this.#next < this.size && this.#words.isGroupAt(this.#next * WORDS, this.#wanted)
  }

  #addWanted(): number {
    if (this.#isNext()) return this.#next++
    const fingerprint = this.#fingerprintOf(this.#wanted)
    const after = this.#find(fingerprint)
    if (after !== 0) {
      this.#next = after
      return after - 1
    }
    this.#words.pushGroup(this.#wanted)
    const { size } = this
    put(this.#slotsWithSpace(fingerprint), fingerprint, size)
    this.#next = size
    return size - 1
  }

  /** Yields the ids that start with this prefix of lower-case hex digits. */
  *beginningWith(prefix: string): IterableIterator<Id> {
    const digits = Math.min(prefix.length, 8)
    const first = Number.parseInt(prefix.slice(0, 8).padEnd(8, '0'), 16)
    // This uses a power and not a shift, because JavaScript ignores a shift by 32 bits.
    const rest = 2 ** (4 * (8 - digits))
    for (let at = 0; at < this.size; at++) {
      const word = this.#words.at(at * WORDS)
      if (word < first || word >= first + rest) continue
      const id = this.idOf(at)
      if (id.startsWith(prefix)) yield id
    }
  }

  /** Returns the id with this number, which must be in the table. */
  idOf(number: number): Id {
    let id = ''
    for (let word = number * WORDS; word < (number + 1) * WORDS; word++)
      for (let shift = 28; shift >= 0; shift -= 4) id += HEX[(this.#words.at(word) >>> shift) & 15]
    return id
  }

  #want(id: Id): void {
    for (let word = 0; word < WORDS; word++) {
      let value = 0
      for (let i = 8 * word; i < 8 * word + 8; i++) value = (value << 4) | digit(id.charCodeAt(i))
      this.#wanted[word] = value
    }
  }

  #slotsOf(fingerprint: number): Uint32Array {
    return this.#shards[shardOf(fingerprint)] ?? NO_SLOTS
  }

  /**
   * Looks up the id in `#wanted` by its fingerprint. Returns its number + 1, or 0 if it is not in
   * the table.
   */
  #find(fingerprint: number): number {
    this.close()
    const slots = this.#slotsOf(fingerprint)
    const mask = slots.length - 1
    const step = stepOf(fingerprint)
    let slot = (2 * fingerprint) & mask
    let after = slots[slot + 1] ?? 0
    while (after !== 0 && !(slots[slot] === fingerprint && this.#words.isGroupAt((after - 1) * WORDS, this.#wanted))) {
      slot = (slot + step) & mask
      after = slots[slot + 1] ?? 0
    }
    return after || 1 + (this.#cold[shardOf(fingerprint)]?.find(tailOf(fingerprint), this.#isWanted) ?? -1)
  }

  readonly #isWanted = (number: number): boolean => this.#words.isGroupAt(number * WORDS, this.#wanted)

  /** Returns the slots of a fingerprint's shard, after making space for one more id. */
  #slotsWithSpace(fingerprint: number): Uint32Array {
    const shard = shardOf(fingerprint)
    if (
      this.#spill &&
      (this.#counts[shard] ?? 0) >= Math.max(MIN_IDS_TO_COOL, COOLING_FRACTION * (this.#cold[shard]?.count ?? 0))
    )
      this.#cool(shard, this.#spill)
    const old = this.#shards[shard] ?? NO_SLOTS
    const count = (this.#counts[shard] ?? 0) + 1
    this.#counts[shard] = count
    if (8 * count <= 3 * old.length) return old
    const slots = new Uint32Array(2 * old.length)
    // Copying in slot order is cache-friendly, because neighbouring entries land near each other.
    for (let at = 0; at < old.length; at += 2) {
      const after = old[at + 1] ?? 0
      if (after !== 0) put(slots, old[at] ?? 0, after)
    }
    this.#shards[shard] = slots
    return slots
  }

  /** Moves the ids of a shard from its hash slots to `ColdIds`. */
  #cool(shard: number, spill: SpillFile): void {
    const [slots, before] = [this.#shards[shard] ?? NO_SLOTS, this.#cold[shard]]
    let count = before?.count ?? 0
    const tails = new Uint32Array(count + (this.#counts[shard] ?? 0))
    const numbers = new Uint32Array(tails.length)
    before?.copyTo(tails, numbers)
    for (let at = 0; at < slots.length; at += 2) {
      const after = slots[at + 1] ?? 0
      if (after === 0) continue
      tails[count] = tailOf(slots[at] ?? 0)
      numbers[count++] = after - 1
    }
    this.#cold[shard] = new ColdIds(spill, TAIL_BITS, tails, numbers)
    slots.fill(0)
    this.#counts[shard] = 0
  }
}

function shardOf(fingerprint: number): number {
  return fingerprint >>> TAIL_BITS
}

/** Increments the count at an index, and returns its previous value. */
function increase(counts: Uint32Array, at: number): number {
  const before = counts[at] ?? 0
  counts[at] = before + 1
  return before
}

function tailOf(fingerprint: number): number {
  return fingerprint & (2 ** TAIL_BITS - 1)
}

/** Inserts a new id into a free slot. `after` is the id's number + 1. */
function put(slots: Uint32Array, fingerprint: number, after: number): void {
  const mask = slots.length - 1
  const step = stepOf(fingerprint)
  let slot = (2 * fingerprint) & mask
  // The id is new, so it need not be compared with others.
  while (slots[slot + 1] !== 0) slot = (slot + step) & mask
  slots[slot] = fingerprint
  slots[slot + 1] = after
}

/**
 * Returns the probe step, taken from other bits of the fingerprint. It is an odd number of slots,
 * so that probing reaches every slot.
 */
function stepOf(fingerprint: number): number {
  return 2 * ((fingerprint >>> 12) | 1)
}

/**
 * Returns the value of a lower-case hex digit. It avoids branches, because the digits of a hash are
 * random and mispredicted branches would dominate the cost.
 */
function digit(code: number): number {
  return (code & 15) + 9 * (code >> 6)
}
