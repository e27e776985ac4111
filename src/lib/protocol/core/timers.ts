/**
 * Named timers. They use the time that arrives with each event instead of a real clock. Setting an
 * existing timer again reschedules it.
 */

import TinyQueue from 'tinyqueue'
import { THRESHOLDS } from '../model/thresholds.js'

interface Timer {
  at: number
  name: string
  ring: () => void
}

export class Timers {
  readonly #timers = new Map<string, Timer>()
  /** A priority queue by due time. Rescheduled or cleared entries are removed lazily. */
  #queue = queueOf([])

  set(name: string, at: number, ring: () => void): void {
    const timer = { at, name, ring }
    this.clear(name)
    this.#timers.set(name, timer)
    this.#queue.push(timer)
    if (this.#queue.length > 2 * this.#timers.size + THRESHOLDS.staleTimers)
      this.#queue = queueOf([...this.#timers.values()])
  }

  /** Sets a timer unless it is already set to fire no later than `at`. */
  setIfEarlier(name: string, at: number, ring: () => void): void {
    if ((this.#timers.get(name)?.at ?? Number.POSITIVE_INFINITY) > at) this.set(name, at, ring)
  }

  has(name: string): boolean {
    return this.#timers.has(name)
  }

  clear(name: string): void {
    const timer = this.#timers.get(name)
    // The entry stays in the queue for a while, and must not retain what its callback refers to.
    if (timer) timer.ring = doNothing
    this.#timers.delete(name)
  }

  /** The due time of the earliest timer, or undefined if none is set. */
  get next(): number | undefined {
    for (let timer = this.#queue.peek(); timer; timer = this.#queue.peek()) {
      if (this.#timers.get(timer.name) === timer) return timer.at
      this.#queue.pop()
    }
    return undefined
  }

  /** Runs all timers that are due, earliest first. */
  run(now: number): void {
    for (let next = this.next; next !== undefined && next <= now; next = this.next) this.runNext()
  }

  /** Runs the earliest timer, if one is set. */
  runNext(): void {
    const timer = this.next === undefined ? undefined : this.#queue.pop()
    if (!timer) return
    this.#timers.delete(timer.name)
    timer.ring()
  }
}

function doNothing(): void {}

function queueOf(timers: Timer[]): TinyQueue<Timer> {
  return new TinyQueue(timers, (a, b) => a.at - b.at)
}
