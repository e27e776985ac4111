/** Checks the timeouts that callers give, and makes long ones work. */
import { MusigError } from '../base/errors.js'
import { API_LIMITS } from '../protocol/contract/api-constants.js'
import { DEFAULT_TIMEOUT_MS } from './client-options.js'
import { withWholeTimeout } from './connections/retry-policy.js'

/**
 * Ten days. A timer fires at once if its delay exceeds 24 days, and nodes accept at most nine digits
 * in the parameter `timeoutMs`.
 */
const MAX_TIMEOUT_MS = 864_000_000

/** Throws `BAD_INPUT` unless a duration is a whole number from 0 to `max`. JSON would turn `Infinity` into null. */
export function checkDuration(name: string, value: number, max: number): void {
  if (!Number.isInteger(value) || value < 0 || value > max)
    throw new MusigError('BAD_INPUT', `${name} is ${value}; give a whole number from 0 to ${max}`)
}

/** Returns a caller's timeout as whole milliseconds that timers and nodes accept. Throws `BAD_INPUT`. */
export function timeoutOf({ timeoutMs }: { timeoutMs?: number | undefined }, usualMs = DEFAULT_TIMEOUT_MS): number {
  const givenMs = timeoutMs ?? usualMs
  if (typeof givenMs === 'number' && givenMs >= 0) return Math.min(MAX_TIMEOUT_MS, Math.ceil(givenMs))
  const shown = typeof givenMs === 'number' ? givenMs : `of the type ${typeof givenMs}`
  throw new MusigError('BAD_INPUT', `timeoutMs is ${shown}; give a number of milliseconds from 0, or Infinity`)
}

/**
 * Runs a read for which a node waits, such as a linearizable one. A node gives up after
 * `API_LIMITS.waitMs`, so a longer timeout is divided into attempts. Throws like `timeoutOf`.
 */
export async function inAttempts<T>(
  options: { timeoutMs?: number | undefined },
  attempt: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  const timeoutMs = timeoutOf(options)
  if (timeoutMs <= API_LIMITS.waitMs) return await attempt(timeoutMs)
  const startedAt = performance.now()
  const leftMs = () => Math.ceil(startedAt + timeoutMs - performance.now())
  for (;;) {
    const attemptedAt = performance.now()
    try {
      return await attempt(Math.max(1, Math.min(API_LIMITS.waitMs, leftMs())))
    } catch (error) {
      if (!hasRunOut(error, attemptedAt) || leftMs() <= 0) throw withWholeTimeout(error, timeoutMs, startedAt)
    }
  }
}

/**
 * Whether an error has ended an attempt only because its time was over. An earlier error, as when no
 * signer can be reached, would end the call with any timeout.
 */
function hasRunOut(error: unknown, attemptedAt: number): boolean {
  return error instanceof MusigError && error.exitCode === 3 && performance.now() - attemptedAt > API_LIMITS.waitMs / 2
}
