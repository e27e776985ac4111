/** Explains connection failures to users. Links, clients and subscriptions share these messages. */
import { safeReason } from '../base/sanitize-output.js'
import { systemCode } from './private-files.js'

const NOT_TLS = 'the server does not speak TLS; check the port, and whether the address should begin with http://'
const NO_ED25519 =
  'the server has no Ed25519 certificate for TLS 1.3; a proxy in front of a signer must pass TLS through'

const BY_CODE: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ETIMEDOUT: 'the connection timed out',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  ERR_SSL_WRONG_VERSION_NUMBER: NOT_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NOT_TLS,
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: NO_ED25519,
  'ERR_SSL_SSL/TLS_ALERT_HANDSHAKE_FAILURE': NO_ED25519,
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: 'the server uses a protocol version older than TLS 1.3',
  ERR_SSL_TLSV1_UNRECOGNIZED_NAME: 'the server or its proxy does not know this host name',
  HPE_INVALID_CONSTANT: 'the server does not speak HTTP; check the port',
}

/** The reason why a connection to `url` failed, with the system's error code if there is one. */
export function describeConnectionFailure(error: unknown, url: URL): string {
  const code = systemCode(error)
  const message = error instanceof Error ? error.message : String(error)
  if (code === undefined) return safeReason(message)
  return safeReason(`${explanationOf(code, error, url) ?? (message.trim() || 'the connection failed')} (${code})`)
}

function explanationOf(code: string, error: unknown, { hostname, protocol }: URL): string | undefined {
  if (error instanceof Error && 'syscall' in error && error.syscall === 'getaddrinfo')
    return `the host name ${hostname} cannot be resolved`
  if (code !== 'ECONNRESET' && code !== 'EPIPE') return BY_CODE[code]
  const cause = protocol === 'wss:' || protocol === 'https:' ? 'a proxy has no route to it' : 'the port expects TLS'
  return `the connection was closed without a response: the node stopped, the port is wrong, or ${cause}`
}
