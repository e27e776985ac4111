/** Wakes the callers that wait for some state to change, like a condition variable. */
export class ChangeSignal {
  /** The number of changes so far. A caller compares it to see whether it has missed one. */
  count = 0
  readonly #waiters = new Set<() => void>()

  notify(): void {
    this.count++
    for (const wake of this.#waiters) wake()
  }

  /** Resolves at the next change, or after `limitMs`. */
  next(limitMs?: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer)
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = limitMs === undefined ? undefined : setTimeout(wake, limitMs)
      this.#waiters.add(wake)
    })
  }
}
