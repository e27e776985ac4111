/**
 * Creates the HTTP server for a node's API: plain HTTP for loopback, or TLS with the signer's link
 * key.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { Duplex } from 'node:stream'
import { tlsOptionsFor } from '../../system/tls/link-agent.js'
import { closeLateHandshakes } from '../links/link-tls.js'
import { limitConnections } from './admission/connection-limit.js'
import { LimitedRequest, limitFloods } from './admission/flood-limits.js'
import { preferWebCertificate, type SniCallback } from './browser-tls-certificate.js'
import { errorResponse } from './error-response.js'
import { API_LIMITS, HttpError } from './request-validation.js'

/**
 * A request that counts as an upgrade only if it asks for a WebSocket. Some clients offer other
 * upgrades by default (`h2c`, `TLS/1.2`), and expect a normal response from a server that declines
 * them (RFC 9110, section 7.8). Node.js would instead detach the socket and leave the body
 * unparsed.
 */
class ApiRequest extends LimitedRequest {
  /** Declared without a value, because the base constructor already sets `upgrade`. */
  declare private offersUpgrade: boolean

  get upgrade(): boolean {
    return this.offersUpgrade && (this.method === 'CONNECT' || this.headers.upgrade?.toLowerCase() === 'websocket')
  }

  set upgrade(offersUpgrade: boolean) {
    this.offersUpgrade = offersUpgrade
  }
}

/**
 * Creates the server; the caller must make it listen. `linkSecretKey` is needed only for an
 * `https://` address. `byHost` selects the web certificate for clients that send a server name.
 * `hosts` are the names to put into the link key's own certificate.
 */
export function createApiServer(
  { protocol }: URL,
  linkSecretKey?: Uint8Array,
  byHost?: SniCallback,
  hosts: readonly string[] = [],
): Server {
  const common = {
    IncomingMessage: ApiRequest as typeof IncomingMessage,
    maxHeaderSize: API_LIMITS.headerBytes,
    connectionsCheckingInterval: API_LIMITS.lookMs,
  }
  const server =
    protocol !== 'https:' || !linkSecretKey
      ? createServer(common)
      : createSecureServer({
          ...common,
          // The timeout for headers starts after the TLS handshake, so the handshake needs its own.
          handshakeTimeout: API_LIMITS.headersMs,
          ...tlsOptionsFor(linkSecretKey, hosts),
          ...(byHost && preferWebCertificate(byHost)),
        })
  limitConnections(server)
  limitFloods(server)
  closeLateHandshakes(server)
  return server.on('clientError', rejectUnreadable)
}

/** The status and message for each error of the HTTP parser that stands for a limit. */
const EXCEEDED_LIMITS: Readonly<Record<string, [number, string]>> = {
  HPE_HEADER_OVERFLOW: [
    431,
    `the URL and the headers have more than ${API_LIMITS.headerBytes} bytes; send fewer keys or headers`,
  ],
  HPE_CHUNK_EXTENSIONS_OVERFLOW: [413, 'the chunk extensions of the body are too large; leave them out'],
}

/** Responds as Node.js does to a request that it cannot read, but explains an exceeded limit. */
function rejectUnreadable(
  { code = '' }: NodeJS.ErrnoException,
  socket: Duplex & { _httpMessage?: ServerResponse },
): void {
  const [status, message] = EXCEEDED_LIMITS[code] ?? [code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 408 : 400]
  const body = message === undefined ? '' : JSON.stringify(errorResponse(new HttpError(status, message)).document)
  const headers = body && `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`
  // A response to an earlier request on this connection may be partly sent.
  if (socket.writable && !socket._httpMessage?.headersSent)
    socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n${headers}\r\n${body}`)
  socket.destroy()
}
