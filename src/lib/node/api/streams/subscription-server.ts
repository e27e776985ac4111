/**
 * Admits or rejects the subscribers of both transports, wakes them when a batch is executed, and
 * pings them. `subscription-resume-point.ts` checks cursors, and `subscriber-connection.ts` sends
 * the transactions.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { MusigError } from '../../../base/errors.js'
import { readCursor } from '../../../protocol/contract/cursor.js'
import { keyFilter } from '../../../protocol/contract/key-filter.js'
import type { Caller } from '../../../system/caller.js'
import { FairPool } from '../../../system/fair-shares.js'
import { sharesOf } from '../../../system/process-limits.js'
import { MAX_FRAGMENTS } from '../../links/framing.js'
import type { Revocations } from '../access/token-revocation.js'
import { reserve } from '../admission/stream-places.js'
import { messageFor } from '../error-response.js'
import type { AwaitCaughtUp } from '../reads/read-consistency.js'
import type { NodeState } from '../reads/response-builders.js'
import { headerLines, rejectUpgrade } from '../reject-upgrade.js'
import { API_LIMITS } from '../request-validation.js'
import { urlOf } from '../url-parameters.js'
import { type Certifier, wantsProof } from '../writes/add-proofs.js'
import { EventStreamChannel, lastEventIdOf } from './event-stream-channel.js'
import { BatchProofs } from './prove-batches-for-subscribers.js'
import type { StartStream, SubscriberChannel } from './subscriber-channel.js'
import { ResultLines, SubscriberConnection, type SubscriberOptions } from './subscriber-connection.js'
import { findResumePoint, type ResumePoint } from './subscription-resume-point.js'
import { WebSocketChannel } from './websocket-channel.js'

const STOPPING = 'the node is stopping'

/** What the subscription server needs from its node. */
export interface SubscriptionServerOptions {
  state: NodeState
  awaitCaughtUp: AwaitCaughtUp
  certifier: Certifier
  revocations: Revocations
  callerOf: (request: IncomingMessage) => Caller
  /** Headers for every response to a handshake. */
  headers: Readonly<Record<string, string>>
  /** Throws if this caller may not open a WebSocket now. */
  check: (request: IncomingMessage) => void | Promise<void>
  /** Admits a WebSocket that is no subscription. Returns undefined for a subscription. */
  admitOther?: (request: IncomingMessage) => Promise<StartStream> | undefined
  /** Called with internal errors, which the client did not cause. */
  failed: (error: unknown) => void
  /** The time between two pings; `API_LIMITS.subscriberPingMs` by default. */
  pingMs?: number
}

/** A request that this node can serve. */
interface Admitted {
  caller: Caller
  options: SubscriberOptions
  point: ResumePoint
}

/** All subscribers of a node. */
export class SubscriptionServer {
  readonly #webSockets = new WebSocketServer({
    noServer: true,
    maxPayload: 1024,
    maxFragments: MAX_FRAGMENTS,
    perMessageDeflate: false,
    clientTracking: false,
    autoPong: false,
  })
  readonly #subscribers = new Map<SubscriberConnection, Caller>()
  readonly #places = new FairPool('subscribers', () =>
    Math.min(API_LIMITS.subscribers, Math.floor(sharesOf().apiConnections / 2)),
  )
  #isClosed = false
  readonly #lines: ResultLines
  readonly #briefLines: ResultLines
  readonly #proofs: BatchProofs
  readonly #pings: NodeJS.Timeout
  readonly #unsubscribes: (() => void)[]

  constructor(private readonly options: SubscriptionServerOptions) {
    const { state, headers, pingMs = API_LIMITS.subscriberPingMs } = options
    this.#lines = new ResultLines(state, false)
    this.#briefLines = new ResultLines(state, true)
    this.#proofs = new BatchProofs(state, options.certifier)
    this.#webSockets.on('headers', (lines) => lines.push(...headerLines(headers)))
    const wake = () => {
      for (const subscriber of this.#subscribers.keys()) subscriber.wake()
    }
    // The executor announces only batches with outcomes, but proofs cover the others too.
    const { executor } = state
    this.#unsubscribes = [executor.subscribe(wake), executor.queue.onCommit((_, { length }) => length === 0 && wake())]
    this.#pings = setInterval(() => {
      for (const subscriber of this.#subscribers.keys()) subscriber.ping()
    }, pingMs).unref()
  }

  /** Ends all current subscriptions. */
  end(reason: MusigError | string): void {
    for (const [subscriber, caller] of this.#subscribers) subscriber.close('unavailable', messageFor(caller, reason))
  }

  /** Ends all subscriptions and accepts no more. */
  close(): void {
    for (const unsubscribe of this.#unsubscribes) unsubscribe()
    clearInterval(this.#pings)
    this.#isClosed = true
    this.end(STOPPING)
    this.#webSockets.close()
  }

  /** Accepts a WebSocket handshake, or rejects it with the reason in the response body. */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy())
    this.#upgrade(request, socket, head).catch((error: unknown) => this.#reject(request, socket, error))
  }

  /**
   * Responds with Server-Sent Events, and resolves when they end. The caller must have checked the
   * request, and must send an error that this method throws.
   */
  async sendEvents(response: ServerResponse): Promise<void> {
    const { req: request } = response
    const admitted = await this.#admit(request, lastEventIdOf(request) ?? cursorIn(urlOf(request)) ?? '')
    if (response.headersSent || response.destroyed) return
    const channel = new EventStreamChannel(response)
    if (request.method === 'HEAD') return void response.end()
    if (this.#isClosed) return channel.close('unavailable', STOPPING)
    response.once('close', this.#add(request, channel, admitted))
    await channel.ended
  }

  async #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    await this.options.check(request)
    const start = await (this.options.admitOther?.(request) ?? this.#admitWebSocket(request))
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) =>
      webSocket.once('close', start(new WebSocketChannel(webSocket))),
    )
  }

  async #admitWebSocket(request: IncomingMessage): Promise<StartStream> {
    const admitted = await this.#admit(request, cursorIn(urlOf(request)))
    return (channel) => this.#add(request, channel, admitted)
  }

  /** `after` is empty for a start at the present, and undefined if no cursors are wanted. */
  async #admit(request: IncomingMessage, after: string | undefined): Promise<Admitted> {
    const { state, awaitCaughtUp, failed } = this.options
    const caller = this.options.callerOf(request)
    const url = urlOf(request)
    const cursor = after ? readCursor(after) : undefined
    const options: SubscriberOptions = {
      state,
      lines: url.searchParams.has('brief') ? this.#briefLines : this.#lines,
      proofs: wantsProof(url) ? this.#proofs : undefined,
      filter: keyFilter(url.searchParams.getAll('key'), url.searchParams.getAll('prefix')),
      partial: cursor?.partial ?? new Map(),
      failed,
    }
    const point = await reserve(this.#places, caller, async () =>
      after === undefined
        ? { backlog: [], next: state.executor.executedBatches }
        : findResumePoint(state, cursor, awaitCaughtUp),
    )
    return { caller, options, point }
  }

  /** Starts a subscription, and returns the function to call when its connection has closed. */
  #add(request: IncomingMessage, channel: SubscriberChannel, { caller, options, point }: Admitted): () => void {
    const subscriber = new SubscriberConnection(channel, options, point)
    this.#subscribers.set(subscriber, caller)
    const unwatch = this.options.revocations.watch(request, ({ message }) => subscriber.close('revoked', message))
    const leave = this.#places
      .open({ caller, evict: ({ message }) => subscriber.close('unavailable', message) })
      .add(1).end
    return () => {
      leave()
      this.#subscribers.delete(subscriber)
      unwatch()
    }
  }

  #reject(request: IncomingMessage, socket: Duplex, error: unknown): void {
    if (!(error instanceof MusigError) || error.code === 'INTERNAL') this.options.failed(error)
    rejectUpgrade(socket, error, this.options.callerOf(request), this.options.headers)
  }
}

/** Returns the cursor that the parameters `after` and `history` give, if any. */
function cursorIn({ searchParams }: URL): string | undefined {
  const [after, history] = [searchParams.get('after'), searchParams.get('history')]
  if (history && !after)
    throw new MusigError('BAD_INPUT', 'the parameter “history” needs the parameter “after” of the same cursor')
  return history ? `${after}~${history}` : (after ?? undefined)
}
