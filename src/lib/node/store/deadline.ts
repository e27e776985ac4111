/** Time limits for what a disk does. */

/** The disk did not answer in time. */
export class NoAnswer extends Error {}

/** How long a write may take, and how long the closing of a file. */
export const WRITE_MS = 30_000
export const CLOSE_MS = 2_000

/** A time limit is waited for in this many steps. */
const STEPS = 5

/**
 * Waits at most `limitMs` for `work`, in steps. After the process was paused, or busy, for a long
 * time, only one step is over, and in the next one it hears that the work was done long ago.
 * Errors: those of the work, `NoAnswer`.
 */
export async function withDeadline(work: Promise<void>, limitMs: number, what: string): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    let left = STEPS
    timer = setInterval(() => {
      if (--left === 0) reject(new NoAnswer(`${what} did not answer within ${limitMs} ms`))
    }, limitMs / STEPS)
  })
  try {
    await Promise.race([work, late])
  } finally {
    clearInterval(timer)
  }
}

/** Waits for work that nothing depends on, for a short time, whether it fails or not. */
export function briefly(work: Promise<void>): Promise<void> {
  return withDeadline(work, CLOSE_MS, 'closing').catch(() => {})
}
