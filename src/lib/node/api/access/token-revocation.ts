/**
 * Checks the callers of long requests again while the requests are open, so that a token that is
 * removed or restricted loses its subscriptions and waits.
 */

import type { CancelTimer } from '../../../system/clock.js'
import { checkEvery } from '../../../system/periodic-check.js'
import { API_LIMITS, HttpError, type RequestHead } from '../request-validation.js'

/** The open requests of a node, and the timer that checks them. */
export class Revocations {
  readonly #open = new Map<RequestHead, (rejection: HttpError) => void>()
  readonly #stopChecks: CancelTimer

  /** `recheck` throws a `Refusal` if the caller of a request is no longer allowed to make it. */
  constructor(
    private readonly recheck: (request: RequestHead) => void,
    everyMs: number = API_LIMITS.lookMs,
  ) {
    this.#stopChecks = checkEvery(everyMs, () => this.#checkAll())
  }

  /** Calls `revoked` once if the caller loses its access. Returns a function that cancels. */
  watch(request: RequestHead, revoked: (rejection: HttpError) => void): () => void {
    this.#open.set(request, revoked)
    return () => this.#open.delete(request)
  }

  /** Stops all checks. */
  close(): void {
    this.#stopChecks()
  }

  #checkAll(): void {
    for (const [request, revoked] of this.#open) {
      try {
        this.recheck(request)
      } catch (error) {
        this.#open.delete(request)
        // If the token file cannot be checked, deny access, as for a new request.
        revoked(error instanceof HttpError ? error : new HttpError(401, 'this node can no longer check the token'))
      }
    }
  }
}
