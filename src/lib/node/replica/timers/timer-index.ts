/**
 * The keys of the timers that are due or will soon be, in the order in which a signer fires them.
 * The others stay in the store, from which the index is refilled as time passes.
 */
import type { DurableValueStore, TimerTime as Entry } from '../../storage/value-store.js'

/** The index keeps this many waiting timers when it has twice as many. Tests lower the number. */
export const TIMER_INDEX = { kept: 50_000 }
/** A refill reads the timers that are due within this time, and the next one follows after half of it. */
const LOOKAHEAD_MS = 10_000

export class TimerIndex {
  #waiting = new Map<string, number>()
  /** The timers that were found to be due, in order. */
  readonly #due = new Map<string, number>()
  /** No waiting timer is earlier. */
  #nextMs = Number.POSITIVE_INFINITY
  /** Timers from this time on may be missing. */
  #horizonMs = Number.NEGATIVE_INFINITY
  /** No missing timer is stored with an earlier time. The store is slow to skip those that have fired. */
  #unreadFromMs = 0

  get size(): number {
    return this.#waiting.size + this.#due.size
  }

  needsRefill(timeMs: number): boolean {
    return this.#horizonMs < timeMs + LOOKAHEAD_MS / 2 && this.size <= TIMER_INDEX.kept / 2
  }

  /**
   * Adds the next stored timers. A timer that is removed or postponed meanwhile can enter with its
   * old time, so read it before firing it.
   */
  async refill(store: Pick<DurableValueStore, 'timersFrom'>, timeMs: number): Promise<void> {
    const fromMs = this.#unreadFromMs
    this.#horizonMs = timeMs + LOOKAHEAD_MS
    this.#unreadFromMs = this.#horizonMs
    let added = 0
    for await (const group of store.timersFrom(fromMs))
      for (const [key, atMs] of group) {
        if (this.#waiting.has(key) || this.#due.has(key)) continue
        if (added++ === TIMER_INDEX.kept) this.#horizonMs = Math.min(this.#horizonMs, atMs)
        this.set(key, atMs)
        if (atMs >= this.#horizonMs) return
      }
  }

  /** Gives a timer a new place, which is not before `earliestMs`, or removes it. */
  set(key: string, storedMs: number | undefined, earliestMs = 0): void {
    this.#due.delete(key)
    if (storedMs === undefined) return void this.#waiting.delete(key)
    const atMs = Math.max(storedMs, earliestMs)
    if (atMs >= this.#horizonMs) {
      this.#unreadFromMs = Math.min(this.#unreadFromMs, storedMs)
      return void this.#waiting.delete(key)
    }
    this.#waiting.set(key, atMs)
    this.#nextMs = Math.min(this.#nextMs, atMs)
    if (this.#waiting.size <= 2 * TIMER_INDEX.kept) return
    const entries = [...this.#waiting].sort(byTime)
    this.#horizonMs = Math.min(this.#horizonMs, entries[TIMER_INDEX.kept]?.[1] ?? this.#horizonMs)
    // A dropped timer may be stored with an earlier time than its place here.
    this.#unreadFromMs = 0
    this.#waiting = new Map(entries.slice(0, TIMER_INDEX.kept))
  }

  isDue(key: string): boolean {
    return this.#due.has(key)
  }

  /** Returns the first `count` timers that are due. They stay in the index. */
  firstDue(count: number, timeMs: number): Entry[] {
    if (this.#due.size < count && this.#nextMs <= timeMs) this.#findDue(timeMs)
    const first: Entry[] = []
    for (const entry of this.#due) if (first.push(entry) === count) break
    return first
  }

  #findDue(timeMs: number): void {
    const found: Entry[] = []
    let nextMs = Number.POSITIVE_INFINITY
    this.#waiting.forEach((atMs, key) => {
      if (atMs <= timeMs) found.push([key, atMs])
      else if (atMs < nextMs) nextMs = atMs
    })
    this.#nextMs = nextMs
    for (const [key, atMs] of found.sort(byTime)) {
      this.#waiting.delete(key)
      this.#due.set(key, atMs)
    }
  }
}

/** Keys break ties, so that all signers choose the same timers. */
function byTime(a: Entry, b: Entry): number {
  return a[1] - b[1] || (a[0] < b[0] ? -1 : 1)
}
