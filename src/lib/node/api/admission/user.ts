/** The callers with the role `user`, and their shares of their token's limits (building/accounts.md). */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { type Caller, networkOf, userCaller } from '../../../system/caller.js'
import { callerNameOf } from '../access/accepted-token.js'
import type { KnownToken } from '../access/token-file.js'
import type { HttpError, RequestHead } from '../request-validation.js'
import type { NodeStatusSource } from '../status/node-status.js'
import type { ProvedUser } from '../users/user-credential-check.js'
import { UserGrants } from '../users/user-grants.js'
import { type Quota, quotasOf } from './quotas.js'
import { type Charge, type RateLimit, TokenRateLimiter } from './token-rate-limiter.js'
import type { Payer } from './work-shares.js'

export const USER_LIMITS = {
  /** A user's rate limit is that of its token, divided by this number. */
  sharesOfRate: 10,
  /** A quota of bytes can be saved up for this long, and at least for the largest transaction. */
  savedMs: 20_000,
  savedBytes: 320 * 1024,
  /** This much of each transaction does not count for its address, which many customers may share. */
  ordinaryBytes: 4 * 1024,
  /** How many users' rates, and how many transactions' senders, a signer remembers. */
  remembered: 16_384,
} as const

/** Keys cost nothing to make, so all keys without a grant of their own count as one holder. */
const GUESTS = 'guests'
const ALL_GUESTS = 'the group of users without a grant of their own'

/** The user of one request. */
export interface User {
  /** In hex. */
  publicKey: string
  grants: UserGrants
  caller: Caller
  payer: Payer
  quota: Quota
  /** Counts a request, a run, or a transaction with its size. Returns the error at a limit. */
  charge(count?: number, storedBytes?: number): HttpError | undefined
  /** The senders of users' latest transactions. A node has no other record until one is in a batch. */
  recentSenders: Map<Id, string>
}

interface Limits {
  rate: RateLimit
  disk: RateLimit
}

/**
 * The guests' limits are not in `accounts`, which forgets its oldest entries. Many customers could
 * otherwise make a signer forget what the guests have spent.
 */
interface TokenLimits {
  total: RateLimit
  guests: Limits
  accounts: Map<string, Limits>
  addresses: Map<string, RateLimit>
}

export class Users {
  readonly #byRequest = new WeakMap<RequestHead, User>()
  readonly #rateLimiter: TokenRateLimiter
  readonly #limits = new WeakMap<KnownToken, TokenLimits>()
  readonly #parsedGrants = new Map<string, readonly string[]>()
  readonly #recentSenders = new Map<Id, string>()

  constructor(
    private readonly state: Pick<NodeStatusSource, 'executor' | 'results' | 'manifest'>,
    now?: () => number,
  ) {
    this.#rateLimiter = new TokenRateLimiter(now)
  }

  /** Returns the user of an authenticated request, or undefined if its caller has another role. */
  of(request: RequestHead): User | undefined {
    return this.#byRequest.get(request)
  }

  /** Names the user of a new request, and finds its limits. */
  identify(request: RequestHead, { publicKey, token, account }: ProvedUser): User {
    const quotas = quotasOf(token)
    const { total, guests, accounts, addresses } = getOrAdd(this.#limits, token, () => ({
      total: { perSecond: token.perSecond ?? 0, isShared: true },
      guests: limitsOf(token, quotas.guests, ALL_GUESTS, true),
      accounts: new Map(),
      addresses: new Map(),
    }))
    const grants = new UserGrants(this.state, token.readOnly ? undefined : publicKey, this.#parsedGrants)
    const isGuest = account === undefined && !(grants.hasOwn ?? accounts.has(publicKey))
    const holder = isGuest ? GUESTS : (account ?? publicKey)
    const { rate, disk } = isGuest
      ? guests
      : remember(accounts, holder, () => limitsOf(token, quotas.account, 'this user', false))
    const visitor = account ?? networkOf(request.socket.remoteAddress)
    const caller = userCaller(callerNameOf(token), isGuest ? 'guests' : 'customers', visitor, publicKey, token.share)
    const charge = (count = 1, bytes = 0) => {
      const charges: Charge[] = [
        [rate, count],
        [total, count],
        [disk, bytes],
      ]
      // With open sign-up, each new key would otherwise bring its own quota for large transactions.
      if (!isGuest && account === undefined && bytes > USER_LIMITS.ordinaryBytes) {
        const create = () => diskLimit(quotas.account, 'the group of users without a ticket at this address', true)
        charges.push([remember(addresses, visitor, create), bytes - USER_LIMITS.ordinaryBytes])
      }
      return this.#rateLimiter.chargeAll(caller, charges)
    }
    const user: User = {
      publicKey,
      grants,
      caller,
      payer: { token: caller.token, share: caller.share, holder },
      quota: isGuest ? quotas.guests : quotas.account,
      charge,
      recentSenders: this.#recentSenders,
    }
    this.#byRequest.set(request, user)
    return user
  }
}

function limitsOf({ perSecond = 0 }: KnownToken, quota: Quota, subject: string, isShared: boolean): Limits {
  return {
    rate: { perSecond: perSecond / USER_LIMITS.sharesOfRate, subject, isShared },
    disk: diskLimit(quota, subject, isShared),
  }
}

function diskLimit({ bytes }: Quota, subject: string, isShared: boolean): RateLimit {
  const burstMs = Math.max(USER_LIMITS.savedMs, (1000 * USER_LIMITS.savedBytes) / bytes)
  return { perSecond: bytes, unit: 'bytes of transactions', burstMs, subject, isShared }
}

function remember<T>(known: Map<string, T>, name: string, create: () => T): T {
  const found = getOrAdd(known, name, create)
  dropOldest(known, USER_LIMITS.remembered)
  return found
}
