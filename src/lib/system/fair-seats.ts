/** Lets callers take turns at work that would otherwise be done in the order of arrival. */
import type { Caller, CallerSignal } from './caller.js'
import { RecentUse } from './fair-shares.js'
import { Tally } from './tally.js'

/** Free seats go to the caller who has recently occupied them least. */
export class FairSeats {
  readonly #used = new RecentUse()
  readonly #waiting = new Tally<() => void>()

  /**
   * A task goes on without its seats after `maxMs`. Tasks that wait for something else, such as an
   * undecided batch, could otherwise keep everybody from starting.
   */
  constructor(
    private free: number,
    private readonly maxMs?: number,
  ) {}

  /** Runs a task for the signal's caller. Rejects with the signal's reason if that ends the wait. */
  async run<T>(signal: CallerSignal, task: () => Promise<T>, count = 1): Promise<T> {
    const leave = await this.take(signal, count)
    try {
      return await task()
    } finally {
      leave()
    }
  }

  /** Like `run`, but returns the function that frees the seats. Calling it again does nothing. */
  async take(signal: CallerSignal, count = 1): Promise<() => void> {
    signal.throwIfAborted()
    const { caller } = signal
    if (this.free > 0) return this.#occupy(caller, count)
    return new Promise((resolve, reject) => {
      const stopWaiting = () => {
        signal.removeEventListener('abort', abort)
        this.#waiting.add(caller.names, -1).items.delete(start)
      }
      const abort = () => {
        stopWaiting()
        reject(signal.reason)
      }
      const start = () => {
        stopWaiting()
        resolve(this.#occupy(caller, count))
      }
      this.#waiting.add(caller.names, 1).items.add(start)
      signal.addEventListener('abort', abort)
    })
  }

  /** One free seat is enough to start, or small tasks could keep a large one waiting for ever. */
  #occupy(caller: Caller, count: number): () => void {
    const startedAt = performance.now()
    this.free -= count
    // Charge a little at once. Otherwise the caller would still seem to have used the least, and
    // would get all the seats that become free together.
    this.#used.add(caller, count, startedAt)
    let hasLeft = false
    const leave = () => {
      if (hasLeft) return
      hasLeft = true
      clearTimeout(timer)
      const now = performance.now()
      this.#used.add(caller, count * (now - startedAt), now)
      this.free += count
      while (this.free > 0 && this.#waiting.amount > 0) this.#used.nextIn(this.#waiting)?.()
    }
    const timer = this.maxMs === undefined ? undefined : setTimeout(leave, this.maxMs).unref()
    return leave
  }
}
