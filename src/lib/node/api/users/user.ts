/** The callers with the role `user`, and their shares of their token's limits (reference/users.md). */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import type { Caller } from '../caller.js'
import type { NodeStatusSource } from '../node-status.js'
import { HttpError } from '../request-validation.js'
import { type RateLimit, TokenRateLimiter } from '../token-rate-limiter.js'
import type { ProvedUser } from './user-credential-check.js'
import { UserGrants } from './user-grants.js'

export const USER_LIMITS = {
  /** A user's rate limit is that of its token, divided by this number. */
  sharesOfRate: 10,
  openRequests: 256,
  watchers: 32,
  watchersOfGuests: 128,
  /** How many users' rates, and how many transactions' senders, a signer remembers. */
  remembered: 16_384,
} as const

/** Keys cost nothing to make, so all keys without a grant of their own count as one holder. */
const GUESTS = 'guests'
const RETRY_AFTER_MS = 250

/** The user of one request. */
export interface User {
  /** In hex. */
  publicKey: string
  grants: UserGrants
  caller: Caller
  maxWatchers: number
  /** Counts a request, a transaction or a run, or returns the error if a rate limit is reached. */
  charge(): HttpError | undefined
  /** The senders of users' latest transactions. A node has no other record until one is in a batch. */
  recentSenders: Map<Id, string>
}

export class Users {
  readonly #byRequest = new WeakMap<IncomingMessage, User>()
  readonly #rateLimiter: TokenRateLimiter
  /** For each token, the limit of each holder. */
  readonly #shares = new WeakMap<object, Map<string, RateLimit>>()
  readonly #parsedGrants = new Map<string, readonly string[]>()
  readonly #recentSenders = new Map<Id, string>()
  /** The requests of each caller that await their responses. */
  readonly #open = new Map<string, Set<IncomingMessage>>()

  constructor(
    private readonly state: Pick<NodeStatusSource, 'executor' | 'results' | 'manifest'>,
    now?: () => number,
  ) {
    this.#rateLimiter = new TokenRateLimiter(now)
  }

  /** Returns the user of an admitted request, or undefined if its caller has another role. */
  of(request: IncomingMessage): User | undefined {
    return this.#byRequest.get(request)
  }

  /** Counts a new request of a user. Throws an `HttpError` with status 429. */
  admit(request: IncomingMessage, { publicKey, token }: ProvedUser): void {
    const grants = new UserGrants(this.state, publicKey, this.#parsedGrants)
    const shares = getOrAdd(this.#shares, token, () => new Map())
    const isGuest = !(grants.hasOwn ?? shares.has(publicKey))
    const holder = isGuest ? GUESTS : publicKey
    const share = getOrAdd(shares, holder, () => ({
      perSecond: (token.perSecond ?? 0) / USER_LIMITS.sharesOfRate,
      subject: isGuest ? 'the group of users without a grant of their own' : 'this user',
    }))
    dropOldest(shares, USER_LIMITS.remembered)
    const user: User = {
      publicKey,
      grants,
      caller: [token.name, holder],
      maxWatchers: isGuest ? USER_LIMITS.watchersOfGuests : USER_LIMITS.watchers,
      charge: () => this.#rateLimiter.chargeAll([share, token]),
      recentSenders: this.#recentSenders,
    }
    const refusal = user.charge()
    if (refusal) throw refusal
    this.#byRequest.set(request, user)
  }

  /**
   * Throws an `HttpError` with status 429 if a user has too many open requests. A lookup can wait for
   * minutes, so one user could take all of a signer's connections without exceeding its rate.
   */
  countUntilClosed(request: IncomingMessage, response: ServerResponse): void {
    const name = this.of(request)?.caller.join()
    if (name === undefined) return
    const open = getOrAdd(this.#open, name, () => new Set())
    if (open.size >= USER_LIMITS.openRequests)
      throw new HttpError(
        429,
        `this caller has reached its limit of ${USER_LIMITS.openRequests} open requests; wait for their responses`,
        { 'retry-after': '1' },
        { code: 'BUSY', afterMs: RETRY_AFTER_MS },
      )
    open.add(request)
    const { socket } = request
    const forget = () => {
      socket.off('close', forget)
      if (open.delete(request) && open.size === 0) this.#open.delete(name)
    }
    // A response that waits behind another one is not closed with its connection.
    socket.once('close', forget)
    response.once('close', forget)
  }
}
