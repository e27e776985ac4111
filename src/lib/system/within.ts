/** Limits how long a caller waits for work that it cannot cancel. */

/** Settles like `work`, or resolves with undefined after `limitMs`. */
export function within<T>(work: Promise<T>, limitMs: number): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), limitMs)
    void work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
