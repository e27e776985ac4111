/** Lets a caller that may read everything see what a given user would get (building/accounts.md). */
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { LOCAL_CALLER } from '../../../system/caller.js'
import type { User } from '../admission/user.js'
import { HttpError } from '../request-validation.js'
import type { Handler } from '../route-handlers.js'
import type { UserGuard } from './route-guards.js'
import { UserGrants } from './user-grants.js'

/** With the parameter `user`, the request passes the same guard and handler as that user's own. */
export function withUserParameter(guard: UserGuard, handler: Handler): Handler {
  return (context) => {
    const publicKey = context.url.searchParams.get('user')
    if (publicKey === null) return handler(context)
    if (context.user) throw new HttpError(403, 'a user can read only as itself; remove the parameter “user”')
    if (!/^[0-9a-f]{64}$/.test(publicKey))
      throw new MusigError(
        'BAD_INPUT',
        `the user “${excerpt(publicKey)}” is not a public key; give 64 lowercase hex digits`,
      )
    // The request has already been counted for its real caller, and must cost the user nothing.
    const user: User = {
      publicKey,
      grants: new UserGrants(context.node.state, publicKey, new Map()),
      caller: LOCAL_CALLER,
      payer: { token: '' },
      quota: { bytes: 0, workMs: 0 },
      charge: () => undefined,
      recentSenders: new Map(),
    }
    return guard(user, { ...context, user }, handler)
  }
}
