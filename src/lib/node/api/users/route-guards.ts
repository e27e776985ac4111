/** The checks under which `routes.ts` opens a route to users (api.md, *Routes for users*). */
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { ID_DIGITS, idPrefix } from '../../../base/normalize-user-input.js'
import type { User } from '../admission/user.js'
import { MIN_QUERY_MS } from '../reads/read-consistency.js'
import { findTransaction, type NodeState } from '../reads/response-builders.js'
import { API_LIMITS, HttpError } from '../request-validation.js'
import type { Handler, RequestContext } from '../route-handlers.js'
import { unescaped, wholeNumber } from '../url-parameters.js'
import { unknownGrantsError } from './user-grants.js'

/** Runs the handler of a route for a user, or throws. */
export type UserGuard = (user: User, context: RequestContext, handler: Handler) => ReturnType<Handler>

/** Throws an `HttpError` with status 403 unless the route has been opened to users. */
export function guardOf({ method, path, forUsers }: { method: string; path: string; forUsers?: UserGuard }): UserGuard {
  if (forUsers) return forUsers
  throw new HttpError(
    403,
    `this token has the role “user”, which does not allow ${method} ${path}; a user can submit, look up its own transactions, and read or watch what it was granted`,
  )
}

/** For a route that shows no client's data. */
export const isPublic: UserGuard = (_user, context, handler) => handler(context)

/** For a route whose handler checks the user itself, because that needs the body or the stream. */
export const checkedByHandler: UserGuard = (_user, context, handler) => handler(context)

/** For a route that reads the paths which `pathsIn` finds in the URL. */
export function ifGranted(pathsIn: (url: URL) => readonly string[]): UserGuard {
  return async ({ grants }, context, handler) => {
    const paths = pathsIn(context.url)
    const limitMs = Math.max(MIN_QUERY_MS, wholeNumber(context.url, 'timeoutMs', API_LIMITS.readMs, API_LIMITS.waitMs))
    if (grants.check(paths) !== 'granted') {
      // A new customer's grant may have been executed only at other signers so far.
      await context.reads.awaitLinearizable(grants.keys, limitMs, context.caller()).catch((error: unknown) => {
        throw error instanceof MusigError && error.code === 'TIMED_OUT' ? unknownGrantsError() : error
      })
      await grants.require(paths, limitMs)
    }
    try {
      return await handler(context)
    } finally {
      // The handler may have read what was written together with a revocation. Even its error, such
      // as `NOT_FOUND`, would say something about that state.
      await grants.require(paths, limitMs)
    }
  }
}

/** For a route about the transaction whose id is the parameter of the path. */
export const ifOwnTransaction: UserGuard = async (user, context, handler) => {
  const txId = idPrefix(unescaped(context.parameter), 'transaction')
  if (txId.length < ID_DIGITS)
    throw new HttpError(
      403,
      `a user cannot search for the transaction “${txId}”; give all ${ID_DIGITS} digits of its id`,
    )
  const { state } = context.node
  requireOwn(user, state, txId)
  try {
    return await handler(context)
  } finally {
    // The transaction may have arrived while the handler waited.
    requireOwn(user, state, txId)
  }
}

/** A transaction that is unknown or only queued passes, because its result has no content. */
function requireOwn({ publicKey, recentSenders }: User, state: NodeState, txId: Id): void {
  const { executor, journal } = state
  const found = findTransaction(state, txId)
  if (executor.isExecuted(txId) && !(found && journal.get(found.batch.id)?.committed))
    throw new HttpError(
      403,
      `this node has pruned transaction ${txId}, so it cannot check that this user sent it; read its effect from the state instead`,
    )
  const sender = found ? found.transaction.client && toHex(found.transaction.client) : recentSenders.get(txId)
  if (sender === publicKey) return
  if (sender !== undefined) throw new HttpError(403, `transaction ${txId} was not sent by this user`)
  if (executor.waiting.rejectionReason(txId) !== undefined)
    throw new HttpError(
      403,
      `this node cannot check that this user sent transaction ${txId}; submit it again to learn its outcome`,
    )
}
