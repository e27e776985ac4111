/**
 * Turns an error into what its caller may read (api.md, *Routes for users*). This is the only place
 * that sends the operators' part of an error, and it sends that part only to a service.
 */
import { activeCode, type ErrorDetail, MusigError, messageForOperators } from '../../base/errors.js'
import { HTTP_STATUS } from '../../protocol/contract/api-constants.js'
import { Rejection } from '../../protocol/contract/rejection.js'
import type { Caller } from '../../system/caller.js'
import { HttpError } from './request-validation.js'

/** The failures whose messages are written for users. */
const PUBLIC_FAILURES: readonly (ErrorDetail | undefined)[] = ['halted', 'query-failed']
const FAILURE_CODES = ['STORE_FAILED', 'MACHINE_FAILED', 'INTERNAL']
const SEE_OPERATORS = 'the operators can see why'

/** Returns the text of an error for a caller. Without a caller, it is a text that anyone may read. */
export function messageFor(caller: Caller | undefined, error: MusigError | string): string {
  if (typeof error === 'string') return error
  if (caller?.type === 'service') return messageForOperators(error)
  if (mayQuoteAnything(error)) return `this node has failed to complete the request; ${SEE_OPERATORS}`
  return error.forOperators === undefined ? error.message : `${error.message}; ${SEE_OPERATORS}`
}

/**
 * A failure of the store, of the state machine or of musig may quote any key, value or output of the
 * application, and so may an error that it has caused. All of such a message is for operators.
 */
function mayQuoteAnything({ code, detail, cause }: MusigError): boolean {
  // An error takes over the detail of its cause, so that detail says nothing about its own words.
  if (FAILURE_CODES.includes(code)) return cause !== undefined || !PUBLIC_FAILURES.includes(detail)
  return cause instanceof MusigError && mayQuoteAnything(cause)
}

/** The HTTP status with which a server reports an error. */
export function httpStatusOf(error: MusigError): number {
  return error instanceof HttpError ? error.status : HTTP_STATUS[activeCode(error.code)]
}

/**
 * Returns the HTTP status and JSON body for an error. The details of an unexpected error are not
 * sent to the client; they appear only in the log.
 */
export function errorResponse(
  error: unknown,
  caller?: Caller,
  extra: object = {},
): { status: number; document: object } {
  const known =
    error instanceof MusigError ? error : new MusigError('INTERNAL', 'internal error; see the node’s log for details')
  return {
    status: httpStatusOf(known),
    document: {
      error: {
        code: known.code,
        ...(known.detail !== undefined && { detail: known.detail }),
        message: messageFor(caller, known),
        definite: known.definite,
        ...(known.afterMs !== undefined && { afterMs: Math.ceil(known.afterMs) }),
        ...(known instanceof HttpError && known.fields),
        ...(known instanceof Rejection && { rejection: known.kind }),
        ...extra,
      },
    },
  }
}
