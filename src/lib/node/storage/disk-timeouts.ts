/** Timeouts for disk operations. */

/** A disk operation did not finish in time. */
export class DiskTimeoutError extends Error {}

/** The timeouts for a write and for closing a file, in milliseconds. */
export const WRITE_MS = 30_000
export const CLOSE_MS = 2_000

/** A timeout is counted down in this many timer intervals. */
const STEPS = 5

/**
 * Waits at most `limitMs` for `work`. Throws the errors of `work`, or `DiskTimeoutError`.
 *
 * The limit is measured as several ticks of an interval timer. If the process is suspended or busy
 * for a long time, that whole period counts as only one tick. A disk operation that finished
 * meanwhile is therefore not reported as timed out.
 */
export async function withDeadline(work: Promise<void>, limitMs: number, what: string): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    let left = STEPS
    timer = setInterval(() => {
      if (--left === 0) reject(new DiskTimeoutError(`${what} did not respond within ${limitMs} ms`))
    }, limitMs / STEPS)
  })
  try {
    await Promise.race([work, late])
  } finally {
    clearInterval(timer)
  }
}

/** Waits briefly for work that nothing depends on, and ignores its errors. */
export function waitBestEffort(work: Promise<void>): Promise<void> {
  return withDeadline(work, CLOSE_MS, 'closing').catch(() => {})
}
