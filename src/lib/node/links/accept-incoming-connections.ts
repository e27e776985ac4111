/**
 * Accepts incoming links: signers connect on `/link`, peers on `/peer`. Each path has its own
 * instance, so that untrusted peers cannot use up the capacity reserved for signers.
 *
 * Responsible for the checks before and during the acceptor's side of the handshake, and for
 * limiting the number of unfinished handshakes. `transport.ts` and `connections-from-peers.ts`
 * decide which authenticated nodes get a link.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { type WebSocket, WebSocketServer } from 'ws'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { capabilitiesOf, LINK_HEADERS } from '../../protocol/contract/capabilities.js'
import { isLoopback } from '../../system/address-validation.js'
import { provedKey } from '../../system/tls/link-agent.js'
import { ownerOf } from './endorsement.js'
import { MAX_FRAGMENTS } from './framing.js'
import { AcceptorHandshake, checkRelease, HANDSHAKE_BYTES, type HandshakeContext, type Identity } from './handshake.js'
import { HandshakeGuard, selectDisplaced } from './handshake-limits.js'
import { signerOfSocket } from './link-tls.js'
import { hasTokenProof } from './token-proof.js'
import type { TransportLog } from './transport-options.js'
import type { Connection, TransportMetrics } from './websocket-link.js'

/** The paths on which links are opened, by the role of the dialler. */
export const LINK_PATHS: Record<Identity['role'], string> = { signer: '/link', peer: '/peer' }

/** Whether the target of an HTTP request is one of the paths on which links are opened. */
export function isLinkTarget(target: string): boolean {
  const [path] = target.split('?', 1)
  return Object.values(LINK_PATHS).some((known) => known === path)
}

/** An authenticated dialler. */
export interface Dialler extends Identity {
  /** The link key of the node behind the link: the endorser of a temporary key, or else `key`. */
  owner: Id
  /** The IP address from which the node has connected. */
  address: string
  /** Whether the node has proved the token in the acceptor's options. */
  knowsToken: boolean
}

export interface LinkAcceptorOptions {
  context: HandshakeContext
  /** The role that a dialler must have to be accepted. */
  role: Identity['role']
  token?: string | undefined
  /** The maximum size of a WebSocket message on these links, in bytes. */
  maxBytes: number
  handshakeMs: number
  /** The maximum number of connections that have not finished the handshake. */
  maxPendingHandshakes: number
  metrics: TransportMetrics
  log: TransportLog | undefined
  /** Called when a signer sends a dial-back request, which asks this signer to dial it. */
  onDialBackRequest?(signer: number): void
  /** Called when the link handshake fails with a signer that is already authenticated. */
  failed?(signer: number, reason: string): void
  /** Resolves with the reason for rejecting an authenticated dialler, or undefined to admit it. */
  checkAdmission(dialler: Dialler): Promise<string | undefined>
  /**
   * Opens the link. Returns false if the dialler has obtained another link in the meantime. The
   * welcome message is sent in the same event loop turn, before any frame.
   */
  opened(dialler: Dialler, connection: Connection): boolean
}

/** Accepts link connections on one path until `stop` is called. */
export class LinkAcceptor {
  readonly #options: LinkAcceptorOptions
  readonly #server: WebSocketServer
  /** The handshakes in progress, oldest first, each with its signer if TLS proves one, or its address. */
  readonly #pending = new Map<HandshakeGuard, number | string | undefined>()
  #stopped = false

  constructor(options: LinkAcceptorOptions) {
    this.#options = options
    const { role, maxBytes: maxPayload } = options
    // Pings from peers are not answered automatically, because they count against the rate limit.
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload,
      maxFragments: MAX_FRAGMENTS,
      autoPong: role === 'signer',
    })
    this.#server.on('headers', (lines) => {
      for (const [name, value] of Object.entries(LINK_HEADERS)) lines.push(`${name}: ${value}`)
    })
  }

  /**
   * Handles a WebSocket upgrade on this instance's path. For any other path it returns false and
   * does not touch the socket.
   */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    const target = request.url ?? ''
    if (target.split('?')[0] !== LINK_PATHS[this.#options.role]) return false
    const problem = this.#rejectionStatus(request, head)
    if (problem) {
      this.#options.metrics.refused++
      this.#options.log?.debug({ status: problem }, 'rejected a WebSocket upgrade')
      respondAndClose(socket, problem)
      return true
    }
    const dialBackRequest = /\?knock=(\d{1,4})$/.exec(target)
    const { onDialBackRequest: knocked } = this.#options
    if (dialBackRequest && knocked) {
      respondAndClose(socket, '204 No Content')
      // A request can end a slow dial, so no signer may send it in the name of another (LINK-2).
      const signer =
        socket instanceof TLSSocket
          ? signerOfSocket(this.#options.context.manifest, socket)
          : Number(dialBackRequest[1])
      if (signer !== undefined) knocked(signer)
      return true
    }
    this.#server.handleUpgrade(request, socket, head, (webSocket) =>
      this.#runHandshake(webSocket, request, head.length),
    )
    return true
  }

  stop(): void {
    this.#stopped = true
    for (const guard of [...this.#pending.keys()]) guard.abort('stopped')
  }

  /** Returns the HTTP status with which to reject an upgrade, or undefined to accept it. */
  #rejectionStatus(request: IncomingMessage, head: Buffer): string | undefined {
    if (this.#stopped) return '503 Service Unavailable'
    // Reject browsers: they send an `Origin` header, which nodes never do.
    if (request.headers.origin !== undefined) return '403 Forbidden'
    const { socket } = request
    const isAllowed = socket instanceof TLSSocket ? this.#isKeyAllowed(socket) : isLoopback(socket.remoteAddress)
    if (!isAllowed) return '403 Forbidden'
    if (head.length > HANDSHAKE_BYTES) return '413 Content Too Large'
    return undefined
  }

  /** Whether the key that TLS authenticated belongs to the role that this path serves. */
  #isKeyAllowed(socket: TLSSocket): boolean {
    const isSigner = signerOfSocket(this.#options.context.manifest, socket) !== undefined
    return isSigner === (this.#options.role === 'signer')
  }

  #runHandshake(webSocket: WebSocket, { socket, headers }: IncomingMessage, early: number): void {
    const connection = { webSocket, socket, capabilities: capabilitiesOf(headers) }
    const { context, role, token, handshakeMs, maxPendingHandshakes: cap, metrics, log } = this.#options
    const acceptor = new AcceptorHandshake(context, role)
    let signer = socket instanceof TLSSocket ? signerOfSocket(context.manifest, socket) : undefined
    let step: 'hello' | 'proof' | 'done' = 'hello'
    const guard = new HandshakeGuard(webSocket, socket, early, {
      limitMs: handshakeMs,
      ended: (reason) => {
        this.#pending.delete(guard)
        metrics.refused++
        log?.debug({ reason }, 'connection ended before the link handshake completed')
        if (signer !== undefined && step !== 'done') this.#options.failed?.(signer, reason)
      },
      message: (bytes) => {
        if (step === 'hello') {
          webSocket.send(acceptor.answer(bytes))
          step = 'proof'
        } else if (step === 'proof') {
          const dialler = acceptor.dialler(bytes)
          if (socket instanceof TLSSocket && !equalBytes(provedKey(socket) ?? new Uint8Array(), dialler.key))
            throw new Error(`handshake refused: the TLS key does not belong to ${nameOf(dialler)}`)
          signer = dialler.index ?? undefined
          checkRelease(nameOf(dialler), connection.capabilities)
          step = 'done'
          const owner = role === 'peer' ? ownerOf(context, dialler.key, headers) : toHex(dialler.key)
          const knowsToken = token !== undefined && hasTokenProof(token, dialler.key, headers)
          const address = socket.remoteAddress ?? ''
          void this.#admit({ ...dialler, owner, address, knowsToken }, connection, guard, acceptor)
        } else throw new Error('received a message before the handshake completed')
      },
    })
    // `error` reports malformed WebSocket frames. A `close` event follows and does the cleanup.
    webSocket.on('error', (error) => log?.debug({ reason: error.message }, 'connection failed'))
    this.#pending.set(guard, signer ?? socket.remoteAddress)
    if (this.#pending.size > cap)
      selectDisplaced([...this.#pending], ([, source]) => source)?.[0].abort('too many unfinished handshakes')
  }

  async #admit(
    dialler: Dialler,
    connection: Connection,
    guard: HandshakeGuard,
    acceptor: AcceptorHandshake,
  ): Promise<void> {
    const { checkAdmission: objection, opened, log } = this.#options
    const problem = await objection(dialler)
    if (!this.#pending.has(guard)) return
    if (problem || !opened(dialler, connection)) {
      const reason = problem ?? 'another session with the same key connected first'
      // Anyone can dial as a peer at any rate, so rejected peers are logged at debug level only.
      if (dialler.role === 'signer') log?.warn({ signer: dialler.index, reason }, 'link refused')
      else log?.debug({ key: dialler.owner, address: dialler.address, reason }, 'rejected a link from a peer')
      guard.reject(reason)
      return
    }
    this.#pending.delete(guard)
    guard.release()
    connection.webSocket.send(acceptor.welcome())
  }
}

function nameOf({ index }: Identity): string {
  return index === null ? 'the peer' : `signer ${index}`
}

/** Responds to an upgrade request with a plain HTTP status and closes the connection. */
export function respondAndClose(socket: Duplex, status: string): void {
  socket.on('error', () => {})
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
  setTimeout(() => socket.destroy(), 500).unref()
}
