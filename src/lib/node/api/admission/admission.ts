/**
 * Decides when a node works for whom (reference/limits.md, *Shares of tokens*). One caller may use
 * all of a resource, and in a shortage the caller with the most gives way. The pools and queues that
 * do this are in `system/fair-shares.ts` and `system/fair-seats.ts`. A request passes these steps:
 *
 * 1. Its connection gets a place, if need be that of an idle one (`connection-limit.ts`), and is
 *    closed if it floods the parser (`flood-limits.ts`).
 * 2. `Admission.admit` is called, whatever has carried the request. If no rate limit covers the
 *    request yet, it waits for a turn among the strangers.
 * 3. It is authenticated, which names its `Caller`, and counts against the rates of its token
 *    (`token-rate-limiter.ts`) and its user (`user.ts`, `quotas.ts`).
 * 4. It takes a place among the open requests, and a lease on memory for its body and response.
 * 5. Its handler passes the caller's signal to whatever else is shared, such as the state machine.
 *    A stream also needs a place (`stream-places.ts`), and transactions and key searches wait for
 *    room in a line that refuses the excess (`pacing.ts`, `waiting-line.ts`, `work-shares.ts`).
 * 6. If it is refused, `Admission.delayRefusal` is called before the error is sent.
 * 7. When its exchange closes, all that it holds becomes free.
 */
import { setTimeout as sleep, setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { MusigError, present } from '../../../base/errors.js'
import { ByteBudget, type Lease } from '../../../system/byte-budget.js'
import { type Caller, controllerFor, LOCAL_CALLER, strangerAt, withPurpose } from '../../../system/caller.js'
import { FairSeats } from '../../../system/fair-seats.js'
import { sharesOf } from '../../../system/process-limits.js'
import { type Authenticator, isCorsPreflight, isHealthCheck } from '../access/authentication.js'
import { API_LIMITS, HttpError, isRead, type RequestHead } from '../request-validation.js'
import { isEventsRequest } from '../streams/event-stream-channel.js'
import { connectionOf } from './connection-limit.js'
import type { User, Users } from './user.js'

/** How many requests without a known credential a node handles in one turn of its event loop. */
const STRANGERS_PER_TURN = 16
/** A node sends at most this many refusals at a time, and then pauses. */
const REFUSALS = { atOnce: 10, pauseMs: 100 }

/** The lifetime of a request: an HTTP response, the socket of a stream, or one call on a socket. */
export interface Exchange {
  readonly destroyed: boolean
  /** It must emit `close` when the response has been sent or the client is gone. */
  once(event: 'close', listener: () => void): unknown
  /** Ends it without a response. */
  destroy(): unknown
}

export interface AdmittedRequest {
  caller: Caller
  user: User | undefined
  lease: Lease
  /** Gives up the request's place among the open requests before its exchange closes. */
  leave(): void
}

export class Admission {
  readonly #admitted = new WeakMap<RequestHead, AdmittedRequest>()
  readonly #strangers = new FairSeats(STRANGERS_PER_TURN)
  readonly #refusals = new FairSeats(REFUSALS.atOnce)
  readonly #maxBytes = Math.min(API_LIMITS.inFlightBytes, sharesOf().inFlightBytes)
  /** The budgets are separate, so that a client that may only read cannot block submissions. */
  readonly #reads = new ByteBudget(this.#maxBytes, 'reads')
  readonly #writes = new ByteBudget(this.#maxBytes, 'writes')

  constructor(
    private readonly authenticator: Pick<Authenticator, 'check' | 'isNewCredential' | 'identify' | 'mustShare'>,
    private readonly users: Users,
  ) {}

  /** Rejects with the error for the client. `bodyBytes` is the largest size that the body can have. */
  async admit(request: RequestHead, exchange: Exchange, bodyBytes = 0): Promise<AdmittedRequest> {
    // Each purpose has its own turns, so new keys cannot delay the health checks of their address.
    const isOpenToAll = isHealthCheck(request) || isCorsPreflight(request)
    if (isOpenToAll || this.authenticator.isNewCredential?.(request))
      await takeTurn(this.#strangers, request, isOpenToAll ? `${request.method}` : 'credential', yieldToEventLoop)
    // An exchange that has already closed would never give back what it takes below.
    if (exchange.destroyed || request.socket.destroyed) throw disconnectedError()

    const proved = this.authenticator.check(request)
    const user = proved && this.users.identify(request, proved)
    const caller = isOpenToAll
      ? strangerAt(request.socket.remoteAddress)
      : (user?.caller ?? this.authenticator.identify?.(request) ?? LOCAL_CALLER)
    const connection = isOpenToAll ? undefined : connectionOf(request)
    if (connection) connection.caller = caller
    const refusal = user?.charge()
    if (refusal) throw refusal

    // A caller's reads must not lock out its own writes.
    const isKept = connection && (user !== undefined || this.#mustKeep(request))
    const leave = isKept ? connection.keep(withPurpose(caller, `${request.method}`)) : () => {}
    const budget = request.method === 'POST' ? this.#writes : this.#reads
    const lease = budget.lease({ caller, evict: () => exchange.destroy() })
    exchange.once('close', () => {
      leave()
      lease.end()
    })
    lease.take(bodyBytes)
    const admitted = { caller, user, lease, leave }
    this.#admitted.set(request, admitted)
    return admitted
  }

  /** Until a request is admitted, its caller counts as a stranger. */
  callerOf(request: RequestHead): Caller {
    return this.#admitted.get(request)?.caller ?? strangerAt(request.socket.remoteAddress)
  }

  of(request: RequestHead): AdmittedRequest {
    return present(this.#admitted.get(request), 'the admission of a request')
  }

  /**
   * Waits before a refusal that no rate limit counts, because a caller who ignores it would keep the
   * node busy with refusing. Anyone can send such a request, so it keeps no place meanwhile.
   */
  async delayRefusal(request: RequestHead, error: unknown): Promise<void> {
    const uncounted = this.users.of(request) ? [429] : [401, 403]
    if (!(error instanceof HttpError && uncounted.includes(error.status))) return
    this.#admitted.get(request)?.leave()
    await takeTurn(this.#refusals, request, 'refusal', () => sleep(REFUSALS.pauseMs))
  }

  /**
   * Whether a request keeps its connection when there is a shortage. Only the plain reads of a
   * service that is not limited to a share may be displaced, even by its own new connections.
   */
  #mustKeep(request: RequestHead): boolean {
    const isPlainRead = isRead(request) && request.headers.upgrade === undefined && !isEventsRequest(request)
    return !isPlainRead || this.authenticator.mustShare?.(request) === true
  }
}

export function disconnectedError(): MusigError {
  return new MusigError('UNREACHABLE', 'the client has disconnected', { isMaybe: false })
}

/** Waits for a seat, or until the client disconnects. The seat stays occupied during `pause`. */
async function takeTurn(seats: FairSeats, request: RequestHead, purpose: string, pause: () => Promise<unknown>) {
  const { socket } = request
  if (socket.destroyed) return
  const caller = connectionOf(request)?.caller ?? strangerAt(socket.remoteAddress)
  const { signal, abort } = controllerFor(withPurpose(caller, purpose))
  // One socket may carry many requests at once.
  socket.setMaxListeners(0).once('close', abort)
  const leave = await seats.take(signal).catch(() => undefined)
  socket.off('close', abort)
  if (leave) void pause().then(leave)
}
