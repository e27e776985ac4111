/**
 * Authentication and authorization of API requests. Everything except /healthz needs a token, but a
 * loopback API has a few more public paths, and may have open reads (`private-nodes.ts`). Each token
 * has a role, a rate limit, and the origins of the web pages that may use it (`token-registry.ts`).
 */

import { timingSafeEqual } from 'node:crypto'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { CAPABILITIES_HEADER, VERSION_HEADER } from '../../../protocol/contract/capabilities.js'
import { isCredential, isUserCredential } from '../../../protocol/contract/credentials.js'
import { FAIR_ORDER_HEADER } from '../../../protocol/contract/fair-order-header.js'
import { ECHO_HEADER, QUERY_HEADER } from '../../../protocol/contract/query-header.js'
import type { Role } from '../../../protocol/members/entries.js'
import { type Caller, LOCAL_CALLER, serviceCaller } from '../../../system/caller.js'
import { TokenRateLimiter } from '../admission/token-rate-limiter.js'
import {
  checkHost,
  checkOrigin,
  HttpError,
  REACHED_HEADER,
  READ_METHODS,
  type RequestHead,
} from '../request-validation.js'
import { isEventsRequest } from '../streams/event-stream-channel.js'
import { urlOf } from '../url-parameters.js'
import {
  missingKeyError,
  type ProvedUser,
  UserCredentialCheck,
  type UserSettings,
} from '../users/user-credential-check.js'
import { type AcceptedToken, callerNameOf, type TokenForm } from './accepted-token.js'
import { digestOfToken } from './token-digests.js'
import { DEFAULT_PER_SECOND } from './token-file.js'
import type { TokenRegistry } from './token-registry.js'

/** Decides which requests are allowed. The checks throw a `Refusal` with status 401, 403 or 429. */
export interface Authenticator {
  /** Authenticates every request. Returns a caller with the role `user`, whose limits `Users` keeps. */
  check(request: RequestHead): ProvedUser | undefined
  /**
   * Whether `check` would have to verify a signature: that of an unknown user, or that of a further
   * credential on a connection. The first one on a connection costs less than its handshake.
   */
  isNewCredential?(request: RequestHead): boolean
  /** Names the caller of an authenticated request. Absent if the node cannot tell callers apart. */
  identify?(request: RequestHead): Caller
  /** Whether the caller gets only a share of the state machine, because others may need it too. */
  mustShare?(request: RequestHead): boolean
  /** Authorizes a write request to a resource: `transactions` or `faults`. */
  checkWrite(request: RequestHead, resource: string): void
  /** Authorizes an export of the whole state. Absent if every reader may export. */
  checkExport?(request: RequestHead): void
  /** Authorizes a request for the members' lists. Absent on a node that keeps none. */
  checkLists?(request: RequestHead): void
  /**
   * Repeats the checks for a request that is still open, without counting it against the rate
   * limit. Absent if tokens cannot be revoked.
   */
  recheck?(request: RequestHead): void
  /** Whether the caller cannot lose its access, so that `recheck` is not needed. */
  isPermanent?(request: RequestHead): boolean
  /** Counts the transactions of a request against the rate limit, before any is submitted. */
  count?(request: RequestHead, transactions: number): void
  /** Returns the CORS headers for the response, or none if the page's origin is not allowed. */
  headersFor?(request: RequestHead): Readonly<Record<string, string>>
}

/** The name of an authentication scheme is case-insensitive (RFC 9110, section 11.1). */
const BEARER = /^Bearer +([\x21-\x7e]+)$/i

/** Compares the token of a request with the cluster's token, in constant time. */
export class TokenCheck {
  readonly #digest: Uint8Array
  /** What each connection presented last, so that its signature is verified only once. */
  readonly #latest = new WeakMap<object, { text: Uint8Array; digest: Uint8Array }>()

  /**
   * Credentials for `linkKey` stand for their tokens. Throws `BAD_INPUT` if `token` is too short.
   */
  constructor(
    token: string,
    private readonly linkKey?: Uint8Array,
  ) {
    if (token.length < 32) throw new MusigError('BAD_INPUT', 'the API token must have at least 32 characters')
    this.#digest = digestOfToken(token, linkKey)
  }

  /** Returns the digest of the token that a request has presented as `given`. */
  digestOf({ socket }: RequestHead, given: string): Uint8Array {
    const text = Buffer.from(given)
    const latest = this.#latest.get(socket)
    if (latest && isSameSecret(latest.text, text)) return latest.digest
    const digest = digestOfToken(given, this.linkKey)
    this.#latest.set(socket, { text, digest })
    return digest
  }

  /** Whether the request's connection has presented something other than `given` before. */
  isChange({ socket }: RequestHead, given: string): boolean {
    const latest = this.#latest.get(socket)
    return latest !== undefined && !isSameSecret(latest.text, Buffer.from(given))
  }

  /** Whether this is the digest of the expected token. */
  matches(digest: Uint8Array): boolean {
    return timingSafeEqual(digest, this.#digest)
  }

  /** Throws a `Refusal` with status 401 unless the request carries the token. */
  check(request: RequestHead): void {
    const given = tokenOf(request)
    if (given === undefined || !this.matches(this.digestOf(request, given)))
      throw new HttpError(401, 'write requests need the cluster’s token: Authorization: Bearer TOKEN', {
        'www-authenticate': 'Bearer',
      })
  }
}

function isSameSecret(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && timingSafeEqual(one, other)
}

/**
 * Returns the token in the headers of a request, if any. A web page cannot set headers on a
 * WebSocket, so it sends the token as the subprotocol `bearer.TOKEN`.
 */
export function tokenOf({ headers }: RequestHead): string | undefined {
  const named = /(?:^|,)\s*bearer\.([^,\s]+)/.exec(headers['sec-websocket-protocol'] ?? '')
  return BEARER.exec(headers.authorization ?? '')?.[1] ?? named?.[1]
}

/** Returns the token in the URL of an event stream, because an `EventSource` sets no headers. */
function urlTokenOf(request: RequestHead): string | undefined {
  return isEventsRequest(request) ? (urlOf(request).searchParams.get('access_token') ?? undefined) : undefined
}

export interface LocalApiSettings {
  /** Whether every program on this machine may read without a token (`private-nodes.ts`). */
  hasOpenReads: boolean
  access?: TokenRegistry | undefined
  users?: UserSettings | undefined
}

/**
 * The paths that hold no data of the application, and so need no token on loopback. A node that
 * searches for the current signers reads the manifest at addresses that it cannot trust with a token.
 */
const PUBLIC_LOCAL_PATHS: readonly string[] = ['/', '/healthz', '/metrics', '/api/manifest']

/**
 * Returns the checks for a loopback API, where the holder of `token` may do everything. Whoever
 * presents something else is checked like a remote client, and so is a web page whose origin a token
 * in `access` lists, or a program that works against a local cluster could be refused only once it
 * is deployed. Web pages of other origins are rejected.
 */
export function localAuthenticator(
  token: string,
  linkKey: Uint8Array,
  { hasOpenReads, access, users }: LocalApiSettings,
): Authenticator {
  const clusterToken = new TokenCheck(token, linkKey)
  const local: Authenticator = {
    check: (request) => void checkOrigin(request),
    checkWrite: (request) => clusterToken.check(request),
    checkLists: (request) => clusterToken.check(request),
  }
  const remote = remoteAuthenticator(token, linkKey, access, users)
  const isTrusted = (request: RequestHead) => {
    const given = tokenOf(request)
    if (given !== undefined && isUserCredential(given)) return false
    if (hasOpenReads) return true
    if (given !== undefined && clusterToken.matches(clusterToken.digestOf(request, given))) return true
    return PUBLIC_LOCAL_PATHS.includes(urlOf(request).pathname)
  }
  const isListedPage = ({ headers: { origin } }: RequestHead) => origin !== undefined && access?.allowsOrigin(origin)
  const checksFor = (request: RequestHead) => (!isListedPage(request) && isTrusted(request) ? local : remote)
  const isPermanent = (request: RequestHead) => request.headers.origin === undefined && isTrusted(request)
  const hasUserToken = (request: RequestHead) => {
    const given = tokenOf(request)
    return given !== undefined && access?.find(clusterToken.digestOf(request, given))?.role === 'user'
  }
  return {
    check(request) {
      const checks = checksFor(request)
      if (checks === remote) {
        checkHost(request)
        if (request.headers.origin === undefined && (tokenOf(request) ?? urlTokenOf(request)) === undefined)
          throw new HttpError(401, MISSING_LOCAL_TOKEN, { 'www-authenticate': 'Bearer' })
      }
      const user = checks.check(request)
      if (checks === local && hasUserToken(request)) throw missingKeyError()
      return user
    },
    isNewCredential: (request) => remote.isNewCredential?.(request) === true,
    checkWrite: (request, resource) => checksFor(request).checkWrite(request, resource),
    checkExport: (request) => checksFor(request).checkExport?.(request),
    checkLists: (request) => checksFor(request).checkLists?.(request),
    identify: (request) => checksFor(request).identify?.(request) ?? LOCAL_CALLER,
    mustShare: (request) => checksFor(request) === remote,
    isPermanent,
    recheck(request) {
      if (isPermanent(request)) return
      if (checksFor(request) === remote) remote.recheck?.(request)
      else checkOrigin(request)
    },
    count: (request, transactions) => checksFor(request).count?.(request, transactions),
    headersFor: (request) => remote.headersFor?.(request) ?? {},
  }
}

const MISSING_LOCAL_TOKEN =
  'this node needs its token for reads too; send it as “Authorization: Bearer TOKEN”, or give the client “clusterFile” or “token”, and upgrade a client of 0.10.0. A local cluster’s token is the file “token” in its folder'

/** The resources to which each role may write. */
const WRITABLE_RESOURCES: Readonly<Record<Role, readonly string[]>> = {
  read: [],
  submit: ['transactions'],
  operate: ['transactions', 'faults'],
  user: ['transactions'],
}

type Rights = Omit<AcceptedToken, 'sha256'>

/** The rights of the cluster's token: every operation, with no rate limit. */
const CLUSTER_TOKEN_RIGHTS: Rights = { name: '--token-file', id: '', role: 'operate' }
/**
 * The paths at which a member's link key serves as a token. A member can then revoke a token and add
 * another even if it has none left.
 */
const MEMBER_PATHS = /^\/api\/(members(\/\w+)?|addresses|manifest|reconfigurations)$/
/** The paths that hold no data of the application, which a signer serves while it waits for the members' lists. */
const PATHS_WITHOUT_DATA =
  /^\/(metrics|api\/(members(\/\w+)?|addresses|manifest|reconfigurations|status|signer-set|conduct))$/
const WAITING_FOR_LISTS =
  'this signer has a new store, and serves no data until more signers have told it which tokens were revoked'
/** For this long after a request with the cluster's token, the only listed token is not alone. */
const CLUSTER_TOKEN_IN_USE_MS = 600_000

/**
 * The CORS headers for an allowed origin: what a page may send and read, and how long the browser
 * may cache the preflight response.
 */
const CORS_HEADERS = {
  'access-control-expose-headers': `${REACHED_HEADER}, retry-after, ${VERSION_HEADER}, ${CAPABILITIES_HEADER}, ${FAIR_ORDER_HEADER}, ${ECHO_HEADER}`,
  'access-control-allow-methods': `${READ_METHODS}, POST`,
  'access-control-allow-headers': `authorization, content-type, last-event-id, ${QUERY_HEADER}`,
  'access-control-max-age': '600',
  vary: 'origin',
} as const

/**
 * Returns the checks for an API that other machines reach over TLS. `token` is the cluster's token,
 * which may do everything, and `access` holds all other tokens. `linkKey` is this signer's.
 */
export function remoteAuthenticator(
  token: string,
  linkKey: Uint8Array,
  access?: TokenRegistry,
  users?: UserSettings,
): Authenticator {
  const clusterToken = new TokenCheck(token, linkKey)
  let clusterTokenUsedAt = Number.NEGATIVE_INFINITY
  const rateLimiter = new TokenRateLimiter()
  const userCheck = users && new UserCredentialCheck(linkKey, access, users)
  const userOf = (given = '') => (isUserCredential(given) ? userCheck?.check(given) : undefined)
  const memberRights = new Map<string, Rights>()
  const rightsOfMember = (request: RequestHead, digest: Uint8Array): Rights | undefined => {
    if (!access?.isOfMember(digest) || !MEMBER_PATHS.test(urlOf(request).pathname)) return undefined
    const id = toHex(digest)
    return getOrAdd(memberRights, id, () => ({
      name: `link key ${id}`,
      id: '',
      role: 'operate',
      perSecond: DEFAULT_PER_SECOND,
    }))
  }
  const rightsOf = (request: RequestHead, given: string, form: TokenForm): Rights | undefined => {
    const user = userOf(given)
    if (user) return user.token
    const digest = clusterToken.digestOf(request, given)
    const known = clusterToken.matches(digest)
      ? CLUSTER_TOKEN_RIGHTS
      : (rightsOfMember(request, digest) ?? access?.find(digest, form))
    if (known?.role === 'user') throw missingKeyError()
    if (known && !isCredential(given)) access?.reportExposed(known)
    return known
  }
  const callerOf = (request: RequestHead) => {
    const inHeader = tokenOf(request)
    const given = inHeader ?? urlTokenOf(request)
    const caller = given === undefined ? undefined : rightsOf(request, given, inHeader === undefined ? 'url' : 'header')
    if (caller && inHeader === undefined && caller.role !== 'read')
      throw new HttpError(
        403,
        `this token has the role “${caller.role}”, but URLs end up in logs, so access_token accepts only the role “read”`,
      )
    if (caller) return caller
    // A credential without a valid signature has the digest of a plain token.
    const isForged =
      given !== undefined &&
      isCredential(given) &&
      equalBytes(clusterToken.digestOf(request, given), digestOfToken(given, undefined))
    throw new HttpError(401, explainRefusal(given, isForged), { 'www-authenticate': 'Bearer' })
  }
  /** Returns the caller, or undefined if the request needs no token. */
  const admit = (request: RequestHead) => {
    const origin = pageOriginOf(request)
    if (origin !== undefined && !access?.allowsOrigin(origin))
      throw new HttpError(
        403,
        `requests from web pages at ${excerpt(origin)} are not allowed: no token lists this origin (musig access add --origin)`,
      )
    // Health checks need no token, because load balancers have none and learn only whether the
    // signer can commit. Browsers send no token in a CORS preflight request.
    if (isCorsPreflight(request) || isHealthCheck(request)) return undefined
    const caller = callerOf(request)
    if (
      access?.members?.isWaiting &&
      caller !== CLUSTER_TOKEN_RIGHTS &&
      !PATHS_WITHOUT_DATA.test(urlOf(request).pathname)
    )
      throw waitingError()
    if (origin !== undefined && !caller.origins?.includes(origin))
      throw new HttpError(
        403,
        `this token may not be used by web pages at ${excerpt(origin)}; use a token that lists this origin`,
      )
    return caller
  }
  const checkRole = (request: RequestHead, resource: string) => {
    const { role, readOnly } = callerOf(request)
    if (readOnly) throw new HttpError(403, 'this token only reads; sign in to get a ticket that can write')
    if (!WRITABLE_RESOURCES[role].includes(resource))
      throw new HttpError(403, `this token has the role “${role}”, which does not allow writing to /api/${resource}`)
  }
  const checkOperator = (request: RequestHead, action: string) => {
    const { role } = callerOf(request)
    if (role !== 'operate')
      throw new HttpError(403, `this token has the role “${role}”, but ${action} needs the role “operate”`)
  }
  /** The authorization that each request has passed, so that `recheck` can repeat it. */
  const authorizations = new WeakMap<RequestHead, () => void>()
  const withOwnGrants = new WeakSet<RequestHead>()
  const authorize = (request: RequestHead, check: () => void) => {
    check()
    authorizations.set(request, check)
  }
  return {
    check(request) {
      const caller = admit(request)
      if (caller === CLUSTER_TOKEN_RIGHTS) clusterTokenUsedAt = performance.now()
      if (caller?.id) access?.members?.recordUse(caller.id)
      const user = caller?.role === 'user' ? userOf(tokenOf(request)) : undefined
      // A token that is used without a ticket is taken to be public. A request for the manifest
      // does not count, because operators try a new token that way.
      if (user && !user.hasTicket && request.url !== '/api/manifest') access?.markPublic(user.token)
      if (user && !user.token.readOnly) withOwnGrants.add(request)
      if (caller && !user) rateLimiter.admitRequest(caller)
      return user
    },
    isNewCredential(request) {
      const given = tokenOf(request) ?? urlTokenOf(request)
      if (given === undefined) return false
      return userCheck && isUserCredential(given) ? userCheck.isNew(given) : clusterToken.isChange(request, given)
    },
    identify(request) {
      const caller = callerOf(request)
      return serviceCaller(callerNameOf(caller), caller.share)
    },
    mustShare: (request) =>
      callerOf(request) !== CLUSTER_TOKEN_RIGHTS &&
      (access?.size !== 1 || performance.now() - clusterTokenUsedAt < CLUSTER_TOKEN_IN_USE_MS),
    checkWrite: (request, resource) => authorize(request, () => checkRole(request, resource)),
    checkExport: (request) => authorize(request, () => checkOperator(request, 'exporting the state')),
    checkLists: (request) => authorize(request, () => checkOperator(request, 'reading the members’ lists')),
    recheck(request) {
      if (admit(request)?.readOnly && withOwnGrants.has(request))
        throw new HttpError(403, 'this token has become read-only; sign in to get a ticket')
      authorizations.get(request)?.()
    },
    count: (request, transactions) => rateLimiter.admitTransactions(callerOf(request), transactions),
    headersFor({ headers: { origin } }) {
      return origin !== undefined && access?.allowsOrigin(origin)
        ? { 'access-control-allow-origin': origin, ...CORS_HEADERS }
        : {}
    },
  }
}

/** A client tries another signer after this error. */
function waitingError(): MusigError {
  return new MusigError('UNREACHABLE', WAITING_FOR_LISTS, { isMaybe: false })
}

function explainRefusal(given: string | undefined, isForged: boolean): string {
  if (isForged)
    return 'this credential is not for this signer; check the order of the addresses, or run: musig access credentials'
  const reason =
    given === undefined ? 'a token is needed (Authorization: Bearer TOKEN)' : 'this token is unknown or was revoked'
  return `${reason}; this signer’s operator can create one with: musig access add NAME`
}

/** Whether a request is for /healthz. A proxy may send the target as an absolute URL. */
export function isHealthCheck({ url = '' }: RequestHead): boolean {
  return /^(https?:\/\/[\w.:[\]-]+)?\/healthz(\?|$)/.test(url)
}

/**
 * Returns the origin of the web page that sent a request, if a page sent it. Some WebSocket
 * libraries send the server's own address as their origin. They differ from pages in that a page
 * cannot add an Authorization header to a WebSocket.
 */
export function pageOriginOf({
  headers: { origin, host, upgrade, authorization = '' },
}: RequestHead): string | undefined {
  const isOwn = origin === `https://${host}` || origin === `http://${host}`
  return isOwn && upgrade?.toLowerCase() === 'websocket' && BEARER.test(authorization) ? undefined : origin
}

/** Whether a request is a browser's CORS preflight request. One for a WebSocket would reach its route. */
export function isCorsPreflight({ method, headers }: RequestHead): boolean {
  return method === 'OPTIONS' && headers.origin !== undefined && headers.upgrade === undefined
}
