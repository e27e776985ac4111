/** Sends an HTTP request with Node.js, and determines whether a failed one can have arrived. */
import { Agent as HttpAgent, request, STATUS_CODES } from 'node:http'
import { request as secureRequest } from 'node:https'
import type { Socket } from 'node:net'
import { MusigError } from '../../base/errors.js'
import { API_LIMITS, CBOR_TYPE } from '../../contract/api-constants.js'
import { LinkAgent } from '../../crypto/link-agent.js'
import { describeConnectionFailure } from '../../system/connection-failure.js'
import { ConnectionFailed, NO_RESPONSE, readResponse, timedOut } from '../connections/http-response.js'
import type { Agent, Agents, AgentsOptions, CallOptions } from './platform.js'

/** How long a TLS handshake may take. */
const HANDSHAKE_MS = 5_000
/** A connection is not reused after this time, because the node is about to close it. */
const MAX_IDLE_MS = API_LIMITS.idleMs - 1_000

/** When each connection was last used, by the wall clock, which also runs while the host sleeps. */
const lastUsedAt = new WeakMap<Socket, number>()

/** Implements `Platform.createAgents`. A remote node must prove that it holds its link key. */
export function createAgents({ url, name, linkKey, connections }: AgentsOptions): Agents {
  const keepAliveOptions = { keepAlive: true, maxSockets: connections }
  if (url.protocol !== 'https:')
    return {
      agent: new HttpAgent(keepAliveOptions),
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
    agent: agentWith(keepAliveOptions),
    copyAgent: agentWith({ keepAlive: true, isBackground: true }),
    oneShotAgent: agentWith({}),
  }
}

/** Returns an agent from `createAgents` with its real type. */
export function nodeAgent(agent: Agent | false): HttpAgent | false {
  return agent as HttpAgent | false
}

/**
 * A program that has blocked its event loop has not noticed that the node closed these connections.
 * A request on one would fail, and the client could not tell whether it had arrived (CLIENT-10).
 */
function closeIdleConnections({ freeSockets }: HttpAgent): void {
  const oldest = Date.now() - MAX_IDLE_MS
  for (const sockets of Object.values(freeSockets))
    for (const socket of sockets ?? []) if ((lastUsedAt.get(socket) ?? oldest) < oldest) socket.destroy()
}

/** Implements `Platform.send`. */
export function send(options: CallOptions): Promise<unknown> {
  const { url, method, timeoutMs, body, token, onHeaders, isDownload, whenConnected, isBackground, signal } = options
  const agent = nodeAgent(options.agent)
  if (agent) closeIdleConnections(agent)
  const isCbor = body instanceof Uint8Array
  const content = body === undefined || isCbor ? body : Buffer.from(JSON.stringify(body))
  const headers = {
    ...(content && { 'content-type': isCbor ? CBOR_TYPE : 'application/json', 'content-length': content.length }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  return new Promise((resolve, reject) => {
    let mayHaveArrived = false
    const open = url.protocol === 'https:' ? secureRequest : request
    const sent = open(url, { method, agent, headers, ...(signal && { signal }) }, (response) => {
      onHeaders?.(response.headers)
      if (isDownload && response.statusCode === 200) {
        clearTimeout(timer)
        return resolve(response)
      }
      const status = response.statusCode ?? 0
      const contentType = response.headers['content-type']
      readResponse({ status, statusText: STATUS_CODES[status], contentType, body: response }, options).then(
        resolve,
        (error) => reject(asFailure(error, url, mayHaveArrived)),
      )
    })
    const end = () => sent.destroy(timedOut(options))
    // After the event loop was blocked, timers fire before pending responses are read.
    // `setImmediate` lets those responses be read first.
    const timer = setTimeout(() => setImmediate(end), timeoutMs)
    if (isBackground) timer.unref()
    sent.on('socket', (socket) => {
      if (isBackground) socket.unref()
      sent.once('close', () => lastUsedAt.set(socket, Date.now()))
      const begin = () => {
        mayHaveArrived = true
        void whenConnected?.().then(() => sent.end(content))
      }
      // On a keep-alive connection the request is sent immediately.
      if (socket.connecting) socket.once('connect', begin)
      else begin()
    })
    sent.on('error', (error) => reject(asFailure(error, url, mayHaveArrived, sent.reusedSocket)))
    // Node.js would close the request with neither a response nor an error, so the call would never end.
    sent.on('upgrade', (_, socket) => {
      socket.destroy()
      reject(new ConnectionFailed('the node switched to another protocol instead of responding', true))
    })
    sent.on('close', () => clearTimeout(timer))
    if (!whenConnected) sent.end(content)
  })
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
