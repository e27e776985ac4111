/**
 * One WebSocket connection of a subscription: the handshake, the check that the node's process
 * still responds, and the reason why the connection ended.
 */
import type { IncomingMessage } from 'node:http'
import type { WebSocket } from 'ws'
import type { Cursor } from '../execution/subscription-cursor.js'
import { capabilitiesOf } from '../supported-api-features.js'
import { describeConnectionFailure, safeReason } from '../system/connection-failure.js'
import type { Endpoint } from './endpoints.js'

const HANDSHAKE_MS = 5_000
/**
 * The time between pings, in milliseconds. The client disconnects from a node that sends nothing in
 * that time, because its process may be frozen with all connections open.
 */
const PING_MS = 5_000
/** The size limit of a message. It exceeds the largest result, with its receipt and heights. */
const MAX_LINE_BYTES = 16 * 1024 * 1024
/** The most bytes that are read from the body of a rejection. */
const MAX_REJECTION_BYTES = 4096

/** Why a connection ended. */
export interface Disconnection {
  /**
   * - `ended`: the node had accepted the subscription.
   * - `pruned`, `diverged`: the node says that it can never serve the cursor.
   * - `denied`: the node does not admit the caller.
   * - `unverified`: the node is too old to check the history of the cursor.
   * - `rejected`: the node rejects the subscription for another reason.
   * - `unavailable`: the node did not respond to the handshake.
   * - `unconfirmed`: the node sent something that is false, or that the client cannot verify.
   */
  type: 'ended' | 'pruned' | 'diverged' | 'denied' | 'unverified' | 'rejected' | 'unavailable' | 'unconfirmed'
  reason: string
}

/** The options of a connection, and the callbacks through which it reports events. */
export interface SocketOptions {
  cursor: Cursor | undefined
  /** Whether to accept a node that cannot check the history of the cursor. */
  allowUnverified: boolean
  /** Whether to ask for a proof of each batch. */
  prove?: boolean
  opened: (isUnverified: boolean) => void
  received: (message: string) => void
  /** Called exactly once, and nothing is reported afterwards. */
  closed: (disconnection: Disconnection) => void
}

/** A connection to one node. It starts to connect when it is constructed. */
export class SubscriptionSocket {
  #socket: WebSocket | undefined
  #timer: NodeJS.Timeout | undefined
  #isOpen = false
  #isClosed = false

  constructor(
    endpoint: Endpoint,
    private readonly options: SocketOptions,
  ) {
    this.#connect(endpoint).catch((error: unknown) => this.close(String(error)))
  }

  /** Ends the connection, and reports this reason. */
  close(reason: string, type: Disconnection['type'] = this.#isOpen ? 'ended' : 'unavailable'): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#socket?.terminate()
    this.options.closed({ type, reason: safeReason(reason) })
  }

  /** Stops or resumes reading, so that a fast node cannot fill the client's memory. */
  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket?.pause()
    else if (this.#socket?.isPaused) this.#socket.resume()
  }

  async #connect(endpoint: Endpoint): Promise<void> {
    // Loaded only when needed, so that other commands start faster.
    const { WebSocket } = await import('ws')
    if (this.#isClosed) return
    const { cursor, allowUnverified, prove } = this.options
    // The history is a separate parameter, because older nodes reject it as a part of `after`.
    const history = cursor?.history === undefined ? '' : `&history=${cursor.history}`
    const url = new URL(`/api/subscribe?after=${cursor?.reached ?? ''}${history}${prove ? '&prove' : ''}`, endpoint.url)
    url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:'
    const socket = new WebSocket(url, {
      ...(endpoint.oneShotAgent && { agent: endpoint.oneShotAgent }),
      ...(endpoint.readToken !== undefined && { headers: { authorization: `Bearer ${endpoint.readToken}` } }),
      maxPayload: MAX_LINE_BYTES,
      perMessageDeflate: false,
    })
    this.#socket = socket
    this.#timer = setTimeout(() => this.close(`no response within ${HANDSHAKE_MS} ms`), HANDSHAKE_MS)
    let isUnverified = false
    socket.on('upgrade', ({ headers }) => {
      isUnverified = history !== '' && !capabilitiesOf(headers).includes('subscribe-history')
    })
    socket.on('open', () => {
      if (isUnverified && !allowUnverified) return this.close('the node cannot check the cursor', 'unverified')
      this.#isOpen = true
      this.#startPings(socket)
      this.options.opened(isUnverified)
    })
    socket.on('message', (data) => this.#isClosed || this.options.received(String(data)))
    socket.on('unexpected-response', async (_, response) => {
      const { reason, type } = await readRejection(response)
      this.close(reason, type)
    })
    socket.on('error', (error) => this.close(describeConnectionFailure(error, endpoint.url)))
    socket.on('close', (_, reason) => this.close(String(reason) || 'the connection was closed'))
  }

  #startPings(socket: WebSocket): void {
    let hasResponded = true
    // Messages count too, because a pong waits behind them on a slow link.
    for (const event of ['pong', 'message'])
      socket.on(event, () => {
        hasResponded = true
      })
    clearTimeout(this.#timer)
    this.#timer = setInterval(() => {
      if (!hasResponded && !socket.isPaused) return this.close(`no response to a ping within ${PING_MS} ms`)
      hasResponded = false
      socket.ping()
    }, PING_MS)
  }
}

/** Reads why a handshake was rejected. Older nodes and proxies send only a status. */
async function readRejection(response: IncomingMessage): Promise<Disconnection> {
  const status = response.statusCode ?? 0
  const { message, reason } = await readError(response)
  const text = typeof message === 'string' ? message : (STATUS_REASONS[status] ?? 'the subscription was rejected')
  const rejection = (type: Disconnection['type']) => ({ type, reason: `${text} (HTTP ${status})` })
  if (status === 410) return rejection(reason === 'diverged' ? 'diverged' : 'pruned')
  // The cursor is too long for a request, so it can never be served either.
  if (status === 414) return rejection('diverged')
  return rejection(status === 401 || status === 403 ? 'denied' : 'rejected')
}

const STATUS_REASONS: Readonly<Record<number, string>> = {
  401: 'the token is missing or not known to this node',
  403: 'this caller is not allowed to subscribe',
  410: 'this node has pruned batches after the cursor',
  429: 'the token has exceeded its rate limit',
  503: 'this node is not ready, or has too many subscribers',
}

async function readError(response: IncomingMessage): Promise<{ message?: unknown; reason?: unknown }> {
  try {
    let body = ''
    for await (const chunk of response.setEncoding('utf8')) {
      body += chunk
      if (body.length > MAX_REJECTION_BYTES) return {}
    }
    return JSON.parse(body).error ?? {}
  } catch {
    return {}
  }
}
