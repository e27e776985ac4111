/** Protects the arguments and results of calls into a user's state machine. */
import type { Transaction } from '../model/transaction.js'

/** Copies a transaction, because a state machine may modify its argument. */
export function copyTransaction({ deps, payload, client, nonce, expiry, signature }: Transaction): Transaction {
  return {
    deps: [...deps],
    payload: new Uint8Array(payload),
    client: client && new Uint8Array(client),
    nonce: new Uint8Array(nonce),
    expiry,
    signature: signature && new Uint8Array(signature),
  }
}

/**
 * Returns the result of a state machine call. Throws if the result is a promise, because state
 * machines must be synchronous. The promise gets a handler, so that a later rejection does not
 * terminate the process or thread.
 */
export function requireSynchronous<T>(given: T): T {
  if (typeof (given as PromiseLike<unknown> | undefined)?.then !== 'function') return given
  Promise.resolve(given).catch(() => {})
  throw new TypeError('the method returned a promise, but state machines must be synchronous')
}

/** The message of anything that the user's code may have thrown. */
export function messageOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error)
  } catch {
    return 'a value that cannot be converted to text'
  }
}

/** The error of a call that has left asynchronous work unfinished. It is in no receipt. */
export const UNFINISHED_WORK =
  'the call left asynchronous work unfinished, but state machines must be synchronous; remove its async functions, promises and timers'
