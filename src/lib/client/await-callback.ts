/** Limits the wait for a callback of the program, which may ask a person, a device or a server. */
import { MusigError } from '../base/errors.js'
import { ConnectionFailed, NO_RESPONSE } from './platform/http-response.js'
import { platform } from './platform/node.js'
import type { CallOptions } from './platform/platform.js'

/** After this long, the client gives up a call for a ticket or a credential, and may make another. */
export const CALLBACK_TIMEOUT_MS = 30_000

/**
 * Throws a definite `TIMED_OUT`, whose message starts with `failure`. A wait in the background does
 * not keep a process alive. An aborted one fails like a request that was never sent.
 */
export function awaitCallback<T>(
  result: Promise<T>,
  failure: string,
  { timeoutMs, isBackground, signal }: Pick<CallOptions, 'timeoutMs' | 'isBackground' | 'signal'>,
): Promise<T> {
  let cleanUp = () => {}
  return new Promise<T>((resolve, reject) => {
    const timeOut = () =>
      reject(new MusigError('TIMED_OUT', `${failure} within ${Math.round(timeoutMs)} ms`, { isMaybe: false }))
    const abort = () => reject(new ConnectionFailed(NO_RESPONSE, false))
    const timer = isBackground ? platform.setBackgroundTimeout(timeOut, timeoutMs) : setTimeout(timeOut, timeoutMs)
    if (signal?.aborted) abort()
    signal?.addEventListener('abort', abort)
    cleanUp = () => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    }
    result.then(resolve, reject)
  }).finally(cleanUp)
}

/** Whether `await` would wait for what a callback has returned. */
export function isPromiseLike(result: unknown): result is PromiseLike<unknown> {
  return typeof (result as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}
