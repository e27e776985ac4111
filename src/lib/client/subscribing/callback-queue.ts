/**
 * Calls a subscriber's callbacks in order, each after the promise of the one before. A subscriber
 * would otherwise save a cursor while an earlier transaction is unfinished, and lose that one.
 */
import { isPromiseLike } from '../await-callback.js'
import { platform } from '../platform/node.js'

export const QUEUE_LIMIT = {
  /** The queue is full when the waiting arguments have this many characters as JSON. */
  characters: 4 * 1024 * 1024,
  /** A promise that takes longer is reported, because it may wait for a callback that is behind it. */
  patienceMs: 30_000,
}

interface QueueEvents {
  /** Called with true when the queue is full, and with false when it has emptied again. */
  setFull(isFull: boolean): void
  /** Called when a promise has rejected. The queue is closed by then. */
  rejected(error: unknown): void
  /** Called once for a promise that takes too long. */
  stuck(): void
}

export class CallbackQueue {
  #waiting: (() => unknown)[] = []
  #characters = 0
  #isFull = false
  #isBusy = false
  #isClosed = false

  constructor(private readonly events: QueueEvents) {}

  /** Returns a function that calls `callback` at once, or when it has its turn. */
  wrap<T>(callback: (value: T) => unknown): (value: T) => void {
    return (value) => {
      if (this.#isClosed) return
      if (this.#isBusy) this.#add(callback, value)
      else this.#call(() => callback(value))
    }
  }

  close(): void {
    this.#isClosed = true
    this.#waiting = []
  }

  #add<T>(callback: (value: T) => unknown, value: T): void {
    const characters = JSON.stringify(value).length
    this.#characters += characters
    this.#waiting.push(() => {
      this.#characters -= characters
      return callback(value)
    })
    if (this.#characters > QUEUE_LIMIT.characters) this.#setFull(true)
  }

  #call(callback: () => unknown): void {
    try {
      const result = callback()
      if (isPromiseLike(result)) void this.#continueAfter(result)
    } catch (error) {
      // An uncaught exception ends a process by default, which must come before the next callback.
      queueMicrotask(() => {
        throw error
      })
      void this.#continueAfter(new Promise((resolve) => setTimeout(resolve)))
    }
  }

  async #continueAfter(promise: PromiseLike<unknown>): Promise<void> {
    this.#isBusy = true
    const timer = platform.setBackgroundTimeout(() => this.#isClosed || this.events.stuck(), QUEUE_LIMIT.patienceMs)
    try {
      await promise
    } catch (error) {
      const wasClosed = this.#isClosed
      this.close()
      if (!wasClosed) this.events.rejected(error)
      // The rejection stays unhandled, as it would be if nothing had waited for the promise.
      throw error
    } finally {
      clearTimeout(timer)
    }
    this.#isBusy = false
    while (!this.#isBusy) {
      const next = this.#waiting.shift()
      if (!next) return this.#setFull(false)
      this.#call(next)
    }
  }

  #setFull(isFull: boolean): void {
    if (isFull === this.#isFull) return
    this.#isFull = isFull
    this.events.setFull(isFull)
  }
}
