/**
 * Counts how often the rows of an input have taken effect. The input's fingerprints go into a hash table, and those of
 * earlier imports stream past it. A large input is compared in parts, by fingerprint, so that the table stays small.
 */
import { FINGERPRINT_WORDS, type Fingerprint, type Fingerprints, wordsOf } from './row-fingerprints.js'

/** The table for this many rows takes 32 MiB. */
const ROWS_PER_PART = 600_000
/** The word of a fingerprint that has its key mask. */
const KEY_MASK = FINGERPRINT_WORDS - 1

/**
 * One step in the history of some imports.
 *
 * - `applied`: each of the rows has taken effect once more.
 * - `skipped`: the rows had taken effect at least this often, by imports whose records may be gone.
 * - `forgotten`: the user has asked for the rows again, so what they did before no longer counts.
 * - `removed`: each of the rows counts once less.
 */
export interface HistoryStep {
  type: 'applied' | 'skipped' | 'forgotten' | 'removed'
  rows: Fingerprints
}

export interface ComparedInput {
  count: number
  fingerprints: Fingerprints
}

/** Which rows of an input are not new. Of equal rows, those are the first ones. */
export interface KnownRows {
  appliedCount: number
  isApplied(turn: number): boolean
  /** For each row that equals an uncertain one, by turn: the index of that one. */
  uncertain: Map<number, number>
}

/** Returns for each history how many rows of the input it has applied. */
export function countApplied(
  input: ComparedInput,
  histories: readonly (readonly HistoryStep[])[],
  rowsPerPart = ROWS_PER_PART,
): number[] {
  let counts = histories.map(() => 0)
  for (const table of tablesOf(input, rowsPerPart))
    counts = histories.map((history, i) => (counts[i] as number) + table.replay(history))
  return counts
}

export function countDistinct(input: ComparedInput): number {
  let count = 0
  for (const table of tablesOf(input, ROWS_PER_PART)) {
    table.replay([{ type: 'applied', rows: input.fingerprints }])
    count += table.applied.usedSlots().length
  }
  return count
}

/**
 * Whether a row of the input equals an earlier one, but each of the two lists a key that the other lacks. That is no
 * correction of a row that took effect, because the row had all the keys that it needed.
 */
export function listsOtherKeys(input: ComparedInput, earlier: readonly Fingerprints[]): boolean {
  let isFound = false
  for (const table of tablesOf(input, ROWS_PER_PART))
    for (const rows of earlier)
      table.visit(rows, (slot, _, keyMask) => {
        const own = table.keyMaskAt(slot)
        isFound ||= (own & ~keyMask) !== 0 && (keyMask & ~own) !== 0
      })
  return isFound
}

export function findKnownRows(
  input: ComparedInput,
  history: readonly HistoryStep[],
  uncertainRows: readonly Fingerprint[],
  rowsPerPart = ROWS_PER_PART,
): KnownRows {
  const bits = new Uint8Array(Math.ceil(input.count / 8))
  const uncertain = new Map<number, number>()
  let appliedCount = 0
  for (const table of tablesOf(input, rowsPerPart)) {
    appliedCount += table.replay(history)
    const waiting = new Map<number, number[]>()
    table.visit(
      () => [wordsOf(uncertainRows)],
      (slot, index) => waiting.set(slot, [...(waiting.get(slot) ?? []), index]),
    )
    table.visit(input.fingerprints, (slot, turn) => {
      if (table.applied.get(slot) > 0) {
        table.applied.set(slot, table.applied.get(slot) - 1)
        bits[turn >>> 3] = (bits[turn >>> 3] as number) | (1 << (turn & 7))
        return
      }
      const index = waiting.get(slot)?.shift()
      if (index !== undefined) uncertain.set(turn, index)
    })
  }
  return { appliedCount, uncertain, isApplied: (turn) => (((bits[turn >>> 3] ?? 0) >>> (turn & 7)) & 1) === 1 }
}

function* tablesOf(input: ComparedInput, rowsPerPart: number): Generator<RowTable> {
  const parts = Math.ceil(input.count / rowsPerPart)
  const table = new RowTable(Math.ceil(input.count / Math.max(1, parts)), parts)
  for (let part = 0; part < parts; part++) {
    table.fill(input.fingerprints, part)
    yield table
  }
}

/** The distinct rows of one part of the input, with open addressing. */
class RowTable {
  readonly applied: Counters
  readonly #skipped: Counters
  readonly #words: Uint32Array
  /** How often the input has each row. A slot with 0 is free. */
  readonly #occurrences: Uint32Array
  #part = 0

  constructor(
    rows: number,
    private readonly parts: number,
  ) {
    // Fingerprints are random, so no part exceeds its share by nearly as much as this.
    const slots = 1024 + Math.ceil(1.5 * rows)
    this.#words = new Uint32Array(slots * FINGERPRINT_WORDS)
    this.#occurrences = new Uint32Array(slots)
    this.applied = new Counters(slots)
    this.#skipped = new Counters(slots)
  }

  fill(rows: Fingerprints, part: number): void {
    this.#part = part
    this.#occurrences.fill(0)
    for (const chunk of rows())
      for (let at = 0; at < chunk.length; at += FINGERPRINT_WORDS) {
        const slot = this.#slotOf(chunk, at)
        if (slot < 0) continue
        const keyMask = (chunk[at + KEY_MASK] as number) | (this.#occurrences[slot] === 0 ? 0 : this.keyMaskAt(slot))
        for (let i = 0; i < KEY_MASK; i++) this.#words[slot * FINGERPRINT_WORDS + i] = chunk[at + i] as number
        this.#words[slot * FINGERPRINT_WORDS + KEY_MASK] = keyMask
        this.#occurrences[slot] = (this.#occurrences[slot] as number) + 1
      }
  }

  /** Returns the mask of all keys that the input lists for a row. */
  keyMaskAt(slot: number): number {
    return this.#words[slot * FINGERPRINT_WORDS + KEY_MASK] as number
  }

  /** Calls `onFound` for each of the rows that this part of the input has. */
  visit(rows: Fingerprints, onFound: (slot: number, index: number, keyMask: number) => void): void {
    let index = 0
    for (const chunk of rows())
      for (let at = 0; at < chunk.length; at += FINGERPRINT_WORDS, index++) {
        const slot = this.#slotOf(chunk, at)
        if (slot >= 0 && this.#occurrences[slot] !== 0) onFound(slot, index, chunk[at + KEY_MASK] as number)
      }
  }

  /** Sets `applied`, and returns how many of the input's rows it covers. */
  replay(history: readonly HistoryStep[]): number {
    const [applied, skipped] = [this.applied, this.#skipped]
    applied.clear()
    for (const { type, rows } of history) {
      skipped.clear()
      this.visit(rows, (slot) => {
        if (type === 'applied') return applied.set(slot, applied.get(slot) + 1)
        if (type === 'forgotten') return applied.set(slot, 0)
        if (type === 'removed') return applied.set(slot, Math.max(0, applied.get(slot) - 1))
        skipped.set(slot, skipped.get(slot) + 1)
        applied.set(slot, Math.max(applied.get(slot), skipped.get(slot)))
      })
    }
    let count = 0
    for (const slot of applied.usedSlots()) count += Math.min(applied.get(slot), this.#occurrences[slot] as number)
    return count
  }

  /** Returns the slot that has the row or would take it, or −1 for a row of another part or without a fingerprint. */
  #slotOf(chunk: Uint32Array, at: number): number {
    const a = chunk[at] as number
    const b = chunk[at + 1] as number
    const c = chunk[at + 2] as number
    if ((c >>> 1) % this.parts !== this.#part || (a | b | c) === 0) return -1
    const words = this.#words
    const slots = this.#occurrences.length
    for (let slot = (a >>> 1) % slots; ; slot = (slot + 1) % slots) {
      const start = slot * FINGERPRINT_WORDS
      if (this.#occurrences[slot] === 0) return slot
      if (words[start] === a && words[start + 1] === b && words[start + 2] === c) return slot
    }
  }
}

/** A number for each slot. Clearing costs only as much as was set, because most imports have no row of the input. */
class Counters {
  /** One more than each number, or 0 if it was never set. */
  readonly #values: Uint32Array
  readonly #used: Uint32Array
  #usedCount = 0

  constructor(slots: number) {
    this.#values = new Uint32Array(slots)
    this.#used = new Uint32Array(slots)
  }

  get(slot: number): number {
    return Math.max(0, (this.#values[slot] as number) - 1)
  }

  set(slot: number, value: number): void {
    if (this.#values[slot] === 0) this.#used[this.#usedCount++] = slot
    this.#values[slot] = value + 1
  }

  usedSlots(): Uint32Array {
    return this.#used.subarray(0, this.#usedCount)
  }

  clear(): void {
    for (const slot of this.usedSlots()) this.#values[slot] = 0
    this.#usedCount = 0
  }
}
