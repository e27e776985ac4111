/** Keeps frequent requests from repeating a costly measurement. */

/** Returns a function that calls `measure` only if its last result is older than `maxAgeMs`. */
export function reuseResult<T>(maxAgeMs: number, measure: () => T, now = () => performance.now()): () => T {
  let last: { result: T; at: number } | undefined
  return () => {
    if (!last || now() - last.at > maxAgeMs) last = { result: measure(), at: now() }
    return last.result
  }
}
