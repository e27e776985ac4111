/** Sends an HTTP request with Node.js, and determines whether a failed one can have arrived. */
import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingMessage,
  type RequestOptions,
  request,
  STATUS_CODES,
} from 'node:http'
import { request as secureRequest } from 'node:https'
import type { Socket } from 'node:net'
import { MusigError } from '../../base/errors.js'
import { API_LIMITS, CBOR_TYPE } from '../../protocol/contract/api-constants.js'
import { describeConnectionFailure } from '../../system/connection-failure.js'
import { type HandshakeOptions, LinkAgent } from '../../system/tls/link-agent.js'
import { ConnectionPool } from './connection-pool.js'
import {
  ConnectionFailed,
  HANDSHAKE_MS,
  NO_RESPONSE,
  readResponse,
  timedOut,
  unconnectedError,
} from './http-response.js'
import { LocalNodeAgent } from './local-node-agent.js'
import type { Agent, Agents, AgentsOptions, CallOptions, OpenResponse, SocketTarget } from './platform.js'

/** How long a node keeps an idle connection if a response does not say, as behind some proxies. */
const DEFAULT_IDLE_MS = 10_000
/** A connection is not reused if the node will close it within this time. */
const IDLE_MARGIN_MS = 1_000

/** Until when each connection is reused, by the wall clock, which also runs while the host sleeps. */
const usableUntil = new WeakMap<Socket, number>()

/** Implements `Platform.createAgents`. A remote node must prove that it holds its link key. */
export function createAgents({ url, name, linkKey, localToken, connections }: AgentsOptions): Agents {
  const keepAliveOptions = { keepAlive: true, maxSockets: connections }
  if (url.protocol !== 'https:' && localToken)
    return {
      agent: new ConnectionPool(new LocalNodeAgent(localToken, keepAliveOptions)),
      copyAgent: new LocalNodeAgent(localToken, { keepAlive: true }),
      oneShotAgent: new LocalNodeAgent(localToken),
    }
  if (url.protocol !== 'https:')
    return {
      agent: new ConnectionPool(new HttpAgent(keepAliveOptions)),
      copyAgent: new HttpAgent({ keepAlive: true }),
      oneShotAgent: false,
    }
  if (!linkKey)
    throw new MusigError(
      'BAD_INPUT',
      `cannot authenticate the remote ${name} (${url.origin}), because its link key is unknown; give the cluster’s manifest`,
    )
  const agentWith = (options: object) => new LinkAgent(url, undefined, linkKey, HANDSHAKE_MS, options)
  return {
    agent: new ConnectionPool(agentWith(keepAliveOptions)),
    copyAgent: agentWith({ keepAlive: true, isBackground: true }),
    oneShotAgent: agentWith({}),
  }
}

/** Returns an agent from `createAgents` with its real type. */
export function nodeAgent(agent: Agent | false): HttpAgent | false {
  return agent instanceof ConnectionPool ? agent.agent : (agent as HttpAgent | false)
}

/**
 * A program that has blocked its event loop has not noticed that the node closed these connections.
 * A request on one would fail, and the client could not tell whether it had arrived (CLIENT-10).
 */
function closeIdleConnections({ freeSockets }: HttpAgent): void {
  const now = Date.now()
  for (const sockets of Object.values(freeSockets))
    for (const socket of sockets ?? []) if ((usableUntil.get(socket) ?? now) < now) socket.destroy()
}

/** Releases differ in how long their nodes keep an idle connection. */
function idleMsAfter({ headers }: IncomingMessage): number {
  const [, seconds] = /^timeout=(\d+)/.exec(String(headers['keep-alive'])) ?? []
  return seconds === undefined ? DEFAULT_IDLE_MS : Math.min(1000 * Number(seconds), API_LIMITS.idleMs)
}

/** Implements `Platform.send`. */
export function send(options: CallOptions): Promise<unknown> {
  const { url, timeoutMs, isDownload, isBackground, signal } = options
  const pool = options.agent instanceof ConnectionPool ? options.agent : undefined
  return new Promise((resolve, reject) => {
    let sent: ClientRequest | undefined
    let mayHaveArrived = false
    let isFinished = false
    const finish = () => {
      isFinished = true
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
      pool?.remove(waiting)
    }
    const fail = (error: unknown, wasStale = false) => {
      finish()
      reject(asFailure(error, url, mayHaveArrived, wasStale))
    }
    // A request without a socket would report its end only after the handshake.
    const abandon = (error: Error) => {
      // A socket whose response is complete has no listener for the error, which would end the process.
      sent?.destroy(sent.socket ? undefined : error)
      fail(error)
    }
    const abort = () => abandon(new DOMException(NO_RESPONSE, 'AbortError'))
    const expire = () => abandon(sent && !mayHaveArrived ? unconnectedError(options) : timedOut(options))
    const start = () => {
      const started = startRequest(options, { isAwaited: () => !isFinished }, () => {
        mayHaveArrived = true
      })
      sent = started
      started.on('response', (response) => {
        options.onHeaders?.(response.headers)
        if (!isDownload || response.statusCode !== 200) return void read(response, options).then(resolve, fail)
        clearTimeout(timer)
        resolve(response)
      })
      // Node.js would close the request with neither a response nor an error, so the call would never end.
      started.on('upgrade', (_, socket) => {
        socket.destroy()
        fail(new ConnectionFailed('the node switched to another protocol instead of responding', true))
      })
      return started.on('error', (error) => fail(error, started.reusedSocket)).on('close', finish)
    }
    const waiting = { start, fail }
    // After the event loop was blocked, timers fire before pending responses are read.
    // `setImmediate` lets those responses be read first.
    const timer = setTimeout(() => setImmediate(expire), timeoutMs)
    if (isBackground) timer.unref()
    signal?.addEventListener('abort', abort)
    if (signal?.aborted) abort()
    else if (pool) pool.add(waiting)
    else start()
  })
}

/** Implements `Platform.openResponse`. */
export function openResponse({ url, agent, token }: SocketTarget, signal: AbortSignal): Promise<OpenResponse> {
  return new Promise((resolve, reject) => {
    const isAwaited = () => !signal.aborted
    const sent = startRequest({ url, agent, token, method: 'GET' }, { isAwaited }, () => {})
    signal.addEventListener('abort', () => sent.destroy())
    sent.on('response', (body) => resolve({ status: body.statusCode ?? 0, headers: body.headers, body }))
    sent.on('error', (error) => reject(new Error(describeConnectionFailure(error, url))))
    sent.on('close', () => reject(new Error(NO_RESPONSE)))
  })
}

/** Calls `connected` when the request can leave. */
function startRequest(
  options: Omit<CallOptions, 'timeoutMs'>,
  { isAwaited }: Required<HandshakeOptions>,
  connected: () => void,
): ClientRequest {
  const { url, method, body, token, whenConnected, isBackground } = options
  const agent = nodeAgent(options.agent)
  if (agent) closeIdleConnections(agent)
  const isCbor = body instanceof Uint8Array
  const content = body === undefined || isCbor ? body : Buffer.from(JSON.stringify(body))
  const headers = {
    ...(content && { 'content-type': isCbor ? CBOR_TYPE : 'application/json', 'content-length': content.length }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  const settings: RequestOptions & HandshakeOptions = { method, agent, headers, isAwaited }
  const sent = (url.protocol === 'https:' ? secureRequest : request)(url, settings)
  sent.on('socket', (socket) => {
    if (isBackground) socket.unref()
    sent.once('response', (response) =>
      sent.once('close', () => usableUntil.set(socket, Date.now() + idleMsAfter(response) - IDLE_MARGIN_MS)),
    )
    const begin = () => {
      connected()
      void whenConnected?.().then(() => sent.end(content))
    }
    // On a keep-alive connection the request is sent immediately.
    if (socket.connecting) socket.once('connect', begin)
    else begin()
  })
  if (!whenConnected) sent.end(content)
  return sent
}

function read(response: IncomingMessage, options: CallOptions): Promise<unknown> {
  const status = response.statusCode ?? 0
  const contentType = response.headers['content-type']
  return readResponse({ status, statusText: STATUS_CODES[status], contentType, body: response }, options)
}

function asFailure(error: unknown, url: URL, mayHaveArrived: boolean, wasStale = false): Error {
  return error instanceof MusigError || error instanceof ConnectionFailed
    ? error
    : new ConnectionFailed(reasonOf(error, url), mayHaveArrived, wasStale)
}

function reasonOf(error: unknown, url: URL): string {
  // The client aborts a call only after it has given up waiting for the response.
  if (error instanceof Error && error.name === 'AbortError') return NO_RESPONSE
  return describeConnectionFailure(error, url)
}
