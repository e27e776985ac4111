/** The answer or the error of a user's query. A failed query is never an answer or "not found". */
import { shorten } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { jsonCopy } from './receipt-validation.js'
import { messageOf, requireSynchronous } from './untrusted-calls.js'

const MAX_CAUSE_CHARACTERS = 300

/** Returns the error that a client gets if `keysOf` or `query` throws or exceeds a limit. */
export function queryFailure(cause: unknown): MusigError {
  const message = `the state machine failed in a query: ${shorten(messageOf(cause), MAX_CAUSE_CHARACTERS)}`
  return new MusigError('MACHINE_FAILED', message, { isMaybe: false, detail: 'query-failed' })
}

/** Copies what `query` returned. Throws if it is too large, or if JSON would drop its content. */
export function copyAnswer(answer: unknown, maxBytes: number): unknown {
  return jsonCopy(requireSynchronous(answer), 'the answer', maxBytes, rejectCollections)
}

/** JSON writes a `Map`, a `Set` or an iterator as `{}`. */
function rejectCollections(_name: string, value: unknown): unknown {
  const isIterable = typeof value === 'object' && value !== null && Symbol.iterator in value
  if (!isIterable || Array.isArray(value) || ArrayBuffer.isView(value) || Object.keys(value).length > 0) return value
  throw new TypeError('it contains a Map, a Set or an iterator; convert that to an array or an object')
}
