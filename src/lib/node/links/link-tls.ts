/**
 * Mutual TLS 1.3 for links between hosts. Each side presents a certificate for its link key, and
 * compares the other side's key with the manifest before it reads or sends anything.
 *
 * Certificate authorities, names and dates are ignored: TLS proves that the other side holds the
 * private key, and the manifest says whose key it is. The link handshake (`handshake.ts`) follows.
 */

import type { IncomingMessage, RequestListener } from 'node:http'
import { createServer } from 'node:https'
import type { Server as NetServer, Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { equalBytes } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { sharesOf } from '../../system/process-limits.js'
import { provedKey, tlsOptionsFor } from '../../system/tls/link-agent.js'
import { selectDisplaced } from './handshake-limits.js'
import { LINK_LIMITS, LINK_TIMING, type LinkServer } from './transport-options.js'

export interface LinkServerOptions {
  /** `self` and `manifest` are read for each connection, because they change with the epoch. */
  readonly self: number
  readonly manifest: Manifest
  linkSecretKey: Uint8Array
  /** Answers the requests that open no link. */
  readonly onRequest?: RequestListener | undefined
  /** The timeout in milliseconds for the TLS handshake, and then again for the HTTP request. */
  handshakeMs?: number
  /**
   * The maximum number of connections that have not yet requested a link. A further connection
   * evicts the oldest of the address that has the most.
   */
  handshakes?: number
}

/** The maximum size of a request's headers. */
const MAX_HEADER_BYTES = 8 * 1024
/** How often the server checks its timeouts, in milliseconds. */
const TIMEOUT_CHECK_MS = 1000

/**
 * Creates the TLS server for the links of signer `self`; the caller makes it listen. The server
 * accepts any client that proves an Ed25519 key other than the signer's own, whether signer or
 * peer. `accept-incoming-connections.ts` then checks the path. Every rejected connection is
 * reported as a `tlsClientError` event.
 */
export function createLinkServer(options: LinkServerOptions): LinkServer {
  const { linkSecretKey, handshakeMs = LINK_TIMING.handshakeMs } = options
  const [{ linkConnections, linksOfAKind }, ofSigners] = [sharesOf(), 2 * options.manifest.n]
  const handshakes = options.handshakes ?? Math.max(Math.min(LINK_LIMITS.unauthenticated, linksOfAKind), ofSigners)
  const server = createServer({
    ...tlsOptionsFor(linkSecretKey),
    requestCert: true,
    handshakeTimeout: handshakeMs,
    headersTimeout: handshakeMs,
    requestTimeout: handshakeMs,
    maxHeaderSize: MAX_HEADER_BYTES,
    connectionsCheckingInterval: TIMEOUT_CHECK_MS,
  })
  server.maxConnections = linkConnections + 2 * ofSigners
  const pending = new Map<string, Socket>()
  server.on('connection', (socket: Socket) => {
    const name = remoteEndpointOf(socket)
    pending.set(name, socket)
    socket.once('close', () => {
      if (pending.get(name) === socket) pending.delete(name)
    })
    if (pending.size <= handshakes) return
    const displaced = selectDisplaced([...pending], ([, { remoteAddress }]) => remoteAddress)
    if (!displaced) return
    pending.delete(displaced[0])
    displaced[1].destroy()
  })
  // Run before the HTTP listener, so that nothing is read from a rejected socket.
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    if (provedKey(socket) && signerOfSocket(options.manifest, socket) !== options.self) return
    socket.on('error', () => {})
    socket.destroy()
    server.emit(
      'tlsClientError',
      new MusigError(
        'CHECK_FAILED',
        'TLS refused: the client presented no Ed25519 key, or presented this signer’s own key',
      ),
      socket,
    )
  })
  server.prependListener('upgrade', ({ socket }: IncomingMessage) => {
    // After the upgrade, `accept-incoming-connections.ts` counts the connection against its own limit.
    pending.delete(remoteEndpointOf(socket))
    // Once the transport has stopped, nothing else would close the socket, not even a restart.
    if (server.listenerCount('upgrade') === 1) socket.destroy()
  })
  server.on('request', (request, response) => {
    if (options.onRequest) options.onRequest(request, response)
    else response.writeHead(404, { connection: 'close' }).end()
  })
  closeLateHandshakes(server)
  return server
}

/**
 * Closes each connection whose TLS handshake ends after the server has stopped. Nothing else would:
 * `closeAllConnections` misses it, and a stopped server checks no timeouts for requests.
 */
export function closeLateHandshakes(server: NetServer): void {
  server.on('secureConnection', (socket: TLSSocket) => {
    if (!server.listening) socket.destroy()
  })
}

/** Returns the index of the signer that TLS authenticated on this socket, or undefined if none. */
export function signerOfSocket(manifest: Manifest, socket: TLSSocket): number | undefined {
  const key = provedKey(socket)
  const signer = key ? manifest.signers.findIndex(({ linkKey }) => equalBytes(linkKey, key)) : -1
  return signer < 0 ? undefined : signer
}

/** Identifies a connection among those of one server. */
export function remoteEndpointOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
