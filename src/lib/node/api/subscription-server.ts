/**
 * The API's WebSocket server: admits or rejects subscribers, wakes them when a batch is executed,
 * and pings them. `subscription-resume-point.ts` checks cursors, and `subscriber-connection.ts`
 * sends the transactions.
 */
import { type IncomingMessage, STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { MusigError } from '../../base/errors.js'
import { readCursor } from '../execution/subscription-cursor.js'
import { type Certifier, wantsProof } from './add-proofs.js'
import { BatchProofs } from './prove-batches-for-subscribers.js'
import type { AwaitCaughtUp } from './read-consistency.js'
import { API_LIMITS, errorResponse, HttpError } from './request-validation.js'
import type { NodeState } from './response-builders.js'
import { CLOSE_CODES, ResultLines, SubscriberConnection } from './subscriber-connection.js'
import { CursorGone, findResumePoint, type ResumePoint } from './subscription-resume-point.js'
import type { Revocations } from './token-revocation.js'
import { urlOf } from './url-parameters.js'

/** How long a rejected caller has to read the response, in milliseconds. */
const LINGER_MS = 500

/** What the subscription server needs from its node. */
export interface SubscriptionServerOptions {
  state: NodeState
  awaitCaughtUp: AwaitCaughtUp
  certifier: Certifier
  revocations: Revocations
  /** Headers for every response to a handshake. */
  headers: Readonly<Record<string, string>>
  /** Throws if this caller may not subscribe now. */
  check: (request: IncomingMessage) => void
  /** Called with internal errors, which the client did not cause. */
  failed: (error: unknown) => void
  /** The time between two pings; `API_LIMITS.subscriberPingMs` by default. */
  pingMs?: number
}

/** All subscribers of a node. */
export class SubscriptionServer {
  readonly #webSockets = new WebSocketServer({
    noServer: true,
    maxPayload: 1024,
    perMessageDeflate: false,
    clientTracking: false,
    autoPong: false,
  })
  readonly #subscribers = new Set<SubscriberConnection>()
  /** The number of handshakes whose cursor is being checked. They count as subscribers. */
  #pending = 0
  readonly #lines: ResultLines
  readonly #proofs: BatchProofs
  readonly #pings: NodeJS.Timeout
  readonly #unsubscribes: (() => void)[]

  constructor(private readonly options: SubscriptionServerOptions) {
    const { state, headers, pingMs = API_LIMITS.subscriberPingMs } = options
    this.#lines = new ResultLines(state)
    this.#proofs = new BatchProofs(state, options.certifier)
    this.#webSockets.on('headers', (lines) => lines.push(...headerLines(headers)))
    const wake = () => {
      for (const subscriber of this.#subscribers) subscriber.wake()
    }
    // The executor announces only batches with outcomes, but proofs cover the others too.
    const { executor } = state
    this.#unsubscribes = [executor.subscribe(wake), executor.queue.onCommit((_, { length }) => length === 0 && wake())]
    this.#pings = setInterval(() => {
      for (const subscriber of this.#subscribers) subscriber.ping()
    }, pingMs).unref()
  }

  /** Ends all current subscriptions. */
  end(reason: string): void {
    for (const subscriber of this.#subscribers) subscriber.close(CLOSE_CODES.goingAway, reason)
  }

  /** Ends all subscriptions and accepts no more. */
  close(): void {
    for (const unsubscribe of this.#unsubscribes) unsubscribe()
    clearInterval(this.#pings)
    this.end('the node is stopping')
    this.#webSockets.close()
  }

  /** Accepts a WebSocket handshake, or rejects it with the reason in the response body. */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy())
    this.#admit(request)
      .then((point) => this.#accept(request, socket, head, point))
      .catch((error: unknown) => this.#reject(socket, error))
  }

  async #admit(request: IncomingMessage): Promise<ResumePoint> {
    const { state, awaitCaughtUp, check } = this.options
    check(request)
    if (this.#subscribers.size + this.#pending >= API_LIMITS.subscribers)
      throw new HttpError(
        503,
        `this node has reached its limit of ${API_LIMITS.subscribers} subscribers; use another node`,
      )
    const query = new URL(request.url ?? '', 'http://127.0.0.1').searchParams
    const [after, history] = [query.get('after'), query.get('history')]
    if (history && !after)
      throw new MusigError('BAD_INPUT', 'the parameter “history” needs the parameter “after” of the same cursor')
    if (after === null) return { backlog: [], next: state.executor.executedBatches }
    const cursor = after === '' ? undefined : readCursor(history ? `${after}~${history}` : after)
    this.#pending++
    try {
      return await findResumePoint(state, cursor, awaitCaughtUp)
    } finally {
      this.#pending--
    }
  }

  #accept(request: IncomingMessage, socket: Duplex, head: Buffer, point: ResumePoint): void {
    const { state, revocations, failed } = this.options
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      const proofs = wantsProof(urlOf(request)) ? this.#proofs : undefined
      const subscriber = new SubscriberConnection(webSocket, { state, lines: this.#lines, proofs, failed }, point)
      this.#subscribers.add(subscriber)
      const unwatch = revocations.watch(request, ({ message }) => subscriber.close(CLOSE_CODES.revoked, message))
      webSocket.once('close', () => {
        this.#subscribers.delete(subscriber)
        unwatch()
      })
    })
  }

  #reject(socket: Duplex, error: unknown): void {
    if (!(error instanceof MusigError) || error.code === 'INTERNAL') this.options.failed(error)
    const { status, document } = errorResponse(error, error instanceof CursorGone ? { reason: error.reason } : {})
    const body = `${JSON.stringify(document)}\n`
    const headers = headerLines({
      ...this.options.headers,
      ...(error instanceof HttpError && error.headers),
      connection: 'close',
      'content-type': 'application/json; charset=utf-8',
      'content-length': String(Buffer.byteLength(body)),
    })
    socket.end([`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, ...headers, '', body].join('\r\n'))
    setTimeout(() => socket.destroy(), LINGER_MS).unref()
  }
}

function headerLines(headers: Readonly<Record<string, string>>): string[] {
  return Object.entries(headers).map(([name, value]) => `${name}: ${value}`)
}
