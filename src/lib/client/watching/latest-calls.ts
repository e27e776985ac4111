/**
 * Keeps the calls of a watch's `async` callback from overlapping. The call for an old value could
 * otherwise finish last, and leave that value on the page or in a cache.
 */
import { isPromiseLike } from '../await-callback.js'

export class LatestCalls {
  /** The keys whose callback is running, each with the call that comes next, if any. */
  readonly #running = new Map<string, (() => unknown) | undefined>()

  /** Makes the call at once, or after the running one of this key unless a later call replaces it. */
  run(key: string, call: () => unknown): void {
    if (this.#running.has(key)) {
      this.#running.set(key, call)
      return
    }
    const result = call()
    if (!isPromiseLike(result)) return
    this.#running.set(key, undefined)
    // A rejection stays unhandled. The watch goes on, because the next value replaces this one.
    void Promise.resolve(result).finally(() => {
      const next = this.#running.get(key)
      this.#running.delete(key)
      if (next) this.run(key, next)
    })
  }
}
