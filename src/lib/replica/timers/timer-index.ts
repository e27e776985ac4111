/**
 * The keys of the earliest timers, in the order in which a signer fires them. The state may have
 * more timers than fit in memory, so the index drops the latest ones, and is refilled from the store.
 */

/** The index keeps this many waiting timers when it has twice as many. Tests lower the number. */
export const TIMER_INDEX = { kept: 50_000 }

type Entry = [key: string, atMs: number]

export class TimerIndex {
  #waiting = new Map<string, number>()
  /** The timers that were found to be due, in order. */
  readonly #due = new Map<string, number>()
  /** No waiting timer is earlier. */
  #nextMs = Number.POSITIVE_INFINITY
  /** Timers from this time on may be missing. */
  #horizonMs = Number.NEGATIVE_INFINITY

  get size(): number {
    return this.#waiting.size + this.#due.size
  }

  get needsRefill(): boolean {
    return this.#horizonMs < Number.POSITIVE_INFINITY && this.size <= TIMER_INDEX.kept / 2
  }

  /**
   * Adds all stored timers. The store's view must be taken in the same tick as this call. A timer
   * that is removed or postponed meanwhile can enter with its old time, so read it before firing it.
   */
  async refill(stored: AsyncIterable<Entry[]>): Promise<void> {
    this.#horizonMs = Number.POSITIVE_INFINITY
    for await (const group of stored)
      for (const [key, atMs] of group) if (!this.#waiting.has(key) && !this.#due.has(key)) this.set(key, atMs)
  }

  /** Gives a timer a new place, or removes it. */
  set(key: string, atMs: number | undefined): void {
    this.#due.delete(key)
    if (atMs === undefined || atMs >= this.#horizonMs) return void this.#waiting.delete(key)
    this.#waiting.set(key, atMs)
    this.#nextMs = Math.min(this.#nextMs, atMs)
    if (this.#waiting.size <= 2 * TIMER_INDEX.kept) return
    const entries = [...this.#waiting].sort(byTime)
    this.#horizonMs = entries[TIMER_INDEX.kept]?.[1] ?? this.#horizonMs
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
