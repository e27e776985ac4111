/**
 * Puts a lying proxy between the clients and the API of a signer in a test cluster. The honest API
 * runs unchanged on an inner server, which listens on no port and is reached through memory.
 */
import {
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { type Duplex, duplexPair } from 'node:stream'
import { json, text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { WebSocket, WebSocketServer } from 'ws'
import { CALLS_PATH } from '../../../protocol/contract/calls.js'
import { fullTarget, QUERY_HEADER } from '../../../protocol/contract/query-header.js'
import { PARTS_TYPE, REACHED_HEADER } from '../../api/request-validation.js'
import type { JsonResponse } from '../../api/route-handlers.js'
import { isLinkTarget } from '../../links/accept-incoming-connections.js'

/** A JSON object that the honest API sent. */
export type Document = Record<string, unknown>

/** The ways in which a forgery changes what the honest API sends. */
export interface Forgery {
  /** Replaces a response, or a part of a streamed response. `target` is the path with its query. */
  response?(honest: JsonResponse & { document: Document }, target: string): JsonResponse
  /** Replaces a message of a subscription by any number of messages. */
  message?(honest: Document): object[]
  /** Replaces a session token or the watermark of a cursor, wherever it appears. */
  watermark?(honest: string): string
}

/** The close codes that report how a connection ended, and that no end may send. */
const UNSENDABLE_CLOSE_CODES = [1005, 1006]

export class ForgingProxy {
  /** The server to which the honest API must attach. */
  readonly inner: Server = createServer()

  /** `outer` is the server that clients reach. Links between nodes are left to the transport. */
  constructor(
    outer: Server,
    private readonly forgery: Forgery,
  ) {
    outer.on('request', (request: IncomingMessage, response: ServerResponse) => this.#forward(request, response))
    outer.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      // The forgeries apply to HTTP responses, to which a client falls back.
      if (request.url === CALLS_PATH) socket.destroy()
      else if (!isLinkTarget(request.url ?? '')) this.#forwardSubscription(request, socket, head)
    })
  }

  /** Connects to the inner server, which sees the client's address and so checks it as usual. */
  #connect({ socket: { remoteAddress, localPort } }: IncomingMessage): Socket {
    const [near, far] = duplexPair()
    near.once('close', () => far.destroy())
    far.once('close', () => near.push(null))
    this.inner.emit('connection', Object.assign(far, { remoteAddress, localPort }))
    return near as Socket
  }

  #forward(request: IncomingMessage, response: ServerResponse): void {
    const { method, url: path = '/', headers } = request
    const upstream = httpRequest({ method, path, headers, createConnection: () => this.#connect(request) })
    upstream.on('error', () => response.destroy())
    upstream.on('response', (honest) => this.#respond(request, honest, response).catch(() => response.destroy()))
    response.once('close', () => upstream.socket?.destroy())
    request.pipe(upstream)
  }

  async #respond(request: IncomingMessage, honest: IncomingMessage, response: ServerResponse): Promise<void> {
    const { statusCode: status = 200 } = honest
    const headers = this.#headersOf(honest)
    const type = honest.headers['content-type'] ?? ''
    const target = fullTarget(request.url ?? '', request.headers[QUERY_HEADER]) ?? ''
    const forge = (document: Document): JsonResponse =>
      this.forgery.response?.({ status, document }, target) ?? { status, document }
    if (type.startsWith(PARTS_TYPE)) {
      response.writeHead(status, headers)
      for await (const line of createInterface({ input: honest }))
        response.write(this.#lineOf(forge(JSON.parse(line)).document))
      response.end()
    } else if (type.startsWith('application/json') && request.method !== 'HEAD') {
      const forged = forge((await json(honest)) as Document)
      response.writeHead(forged.status, headers).end(this.#lineOf(forged.document))
    } else await pipeline(honest, response.writeHead(status, headers))
  }

  #headersOf({ headers }: IncomingMessage): OutgoingHttpHeaders {
    const { 'content-length': _length, 'transfer-encoding': _encoding, ...kept } = headers
    const reached = kept[REACHED_HEADER]
    if (typeof reached === 'string') kept[REACHED_HEADER] = this.forgery.watermark?.(reached) ?? reached
    return kept
  }

  #lineOf(document: object): string {
    const reached = 'reached' in document && typeof document.reached === 'string' ? document.reached : undefined
    const forged = reached === undefined ? undefined : this.forgery.watermark?.(reached)
    return `${JSON.stringify(forged === undefined ? document : { ...document, reached: forged })}\n`
  }

  #forwardSubscription(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { host, origin, authorization, 'sec-websocket-protocol': protocols } = request.headers
    const upstream = new WebSocket(`ws://inner${request.url}`, protocols?.split(/\s*,\s*/), {
      headers: { ...(host && { host }), ...(origin && { origin }), ...(authorization && { authorization }) },
      createConnection: () => this.#connect(request),
    })
    const server = new WebSocketServer({ noServer: true })
    const end = () => {
      socket.destroy()
      upstream.terminate()
    }
    socket.on('error', end).on('close', end)
    upstream.on('error', end)
    upstream.on('unexpected-response', (_request, honest) => {
      const lines = [`HTTP/1.1 ${honest.statusCode} ${honest.statusMessage}`, ...headerLines(honest, /./)]
      text(honest).then((body) => socket.end([...lines, '', body].join('\r\n')), end)
    })
    upstream.on('upgrade', (honest) => server.on('headers', (lines) => lines.push(...headerLines(honest, /^musig-/))))
    upstream.on('open', () => server.handleUpgrade(request, socket, head, (client) => this.#relay(upstream, client)))
  }

  #relay(upstream: WebSocket, client: WebSocket): void {
    client.on('error', () => client.terminate())
    upstream.on('message', (data) => {
      const honest = JSON.parse(String(data)) as Document
      for (const message of this.forgery.message?.(honest) ?? [honest]) client.send(this.#lineOf(message))
    })
    upstream.on('close', (code, reason) =>
      UNSENDABLE_CLOSE_CODES.includes(code) ? client.terminate() : client.close(code, reason),
    )
  }
}

function headerLines({ headers }: IncomingMessage, names: RegExp): string[] {
  return Object.entries(headers).flatMap(([name, value]) => (names.test(name) ? [`${name}: ${value}`] : []))
}
