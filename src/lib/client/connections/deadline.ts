/**
 * Ends a call soon after its timeout (CLIENT-21). Each request has a grace period, in which a node
 * can explain a timeout. A call of several requests would collect one such period after another.
 */
import { MusigError } from '../../base/errors.js'
import { withWholeTimeout } from './retry-policy.js'

/** How long after its timeout a call is overdue. This is more than one grace period. */
export const OVERDUE_MS = 1_250
/**
 * The further wait before an overdue call is ended. If the program has blocked its event loop, the
 * response may have arrived long ago, and is read in this time.
 */
export const LAST_WAIT_MS = 250

export function overdueError(timeoutMs: number, isMaybe = true): MusigError {
  const message = `the nodes did not respond within ${Math.round(timeoutMs)} ms; try again, or raise the timeout`
  return new MusigError('TIMED_OUT', message, { isMaybe })
}

/** Limits a read that has just started, and applies `withWholeTimeout` to its error. */
export function withDeadline<T>(timeoutMs: number, read: Promise<T>): Promise<T> {
  const startedAt = performance.now()
  return new Promise((resolve, reject) => {
    const onOverdue = () => {
      timer = setTimeout(() => reject(overdueError(timeoutMs)), LAST_WAIT_MS)
    }
    let timer = setTimeout(onOverdue, timeoutMs + OVERDUE_MS)
    const onError = (error: unknown) => reject(withWholeTimeout(error, timeoutMs, startedAt))
    void read.then(resolve, onError).then(() => clearTimeout(timer))
  })
}
