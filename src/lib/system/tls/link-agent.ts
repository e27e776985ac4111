/** TLS connections that are authenticated by link keys, for links and for clients of the API. */
import { constants, type X509Certificate } from 'node:crypto'
import type { ClientRequestArgs } from 'node:http'
import { Agent, type AgentOptions } from 'node:https'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { connect, createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { equalBytes } from '../../base/bytes.js'
import { hostOf } from '../address-validation.js'
import { rawPublicKey } from '../crypto/openssl-ed25519.js'
import { firstConnection } from './first-connection.js'
import { awaitHandshakeTurn } from './handshake-pacing.js'
import { AddressFinder } from './known-addresses.js'
import { linkCertificate } from './link-certificate.js'

/** A connection, and the certificate whose key the server has proved on it. */
interface ProvedConnection {
  socket: TLSSocket
  /** Kept here, because a client socket of Node 20 returns its peer's certificate only once. */
  certificate: X509Certificate
}

/** A further option of a request that uses a `LinkAgent`. */
export interface HandshakeOptions {
  /**
   * Whether the request still waits for its connection. The agent's time limit does not end such a
   * request, because a crowd of new clients can keep a healthy signer busy for longer than that.
   */
  isAwaited?: () => boolean
}

/** A handshake that fails after this part of the time limit has met the limit of either side. */
const LATE_FAILURE = 0.8
const CLOSED = 'closed during the TLS handshake'

/** The error for a server that authenticated with a key other than the one in the manifest. */
export class WrongKeyError extends Error {
  constructor() {
    super(
      'TLS refused: the key does not belong to the signer that was dialled; the address leads to another signer, another cluster, or a proxy that ends TLS',
    )
  }
}

/**
 * An HTTP agent for TLS connections to one signer. It returns only sockets on which that signer has
 * proved its link key.
 */
export class LinkAgent extends Agent {
  readonly #url: URL
  readonly #secure: SecureContextOptions
  readonly #isApiClient: boolean
  readonly #linkKey: Uint8Array
  readonly #limitMs: number
  readonly #isBackground: boolean
  #context: SecureContext | undefined
  #isDestroyed = false
  /** For each handshake that waits for its turn, whether it is still wanted. */
  readonly #queued = new Set<() => boolean>()
  /** Each of these functions ends a handshake in progress. */
  readonly #handshakes = new Set<(error: Error) => void>()

  /**
   * `linkSecretKey` is the caller's own key; it is undefined for API clients, which present none.
   * With `isBackground`, a handshake does not keep the process alive.
   */
  constructor(
    url: URL,
    linkSecretKey: Uint8Array | undefined,
    linkKey: Uint8Array,
    limitMs: number,
    { isBackground = false, ...options }: AgentOptions & { isBackground?: boolean } = {},
  ) {
    super(options)
    this.#url = url
    // Offering only Ed25519 makes an API that also has a web certificate present its link key.
    this.#secure = { ...(linkSecretKey ? tlsOptionsFor(linkSecretKey) : COMMON_TLS_OPTIONS), sigalgs: 'ed25519' }
    this.#isApiClient = linkSecretKey === undefined
    this.#linkKey = linkKey
    this.#limitMs = limitMs
    this.#isBackground = isBackground
  }

  /** Whether a connection waits behind other handshakes of this process, so that the signer knows nothing of it. */
  get isQueued(): boolean {
    return [...this.#queued].some((isWanted) => isWanted())
  }

  override createConnection(
    { isAwaited = () => false }: ClientRequestArgs & HandshakeOptions,
    done: (error: Error | null, socket: Duplex) => void = () => {},
  ): undefined {
    // The agent reads no socket after an error, although its types require one.
    this.#connectWhile(isAwaited).then(({ socket }) => done(null, socket), done as (error: Error) => void)
  }

  override destroy(): void {
    this.#isDestroyed = true
    for (const fail of this.#handshakes) fail(new Error(CLOSED))
    super.destroy()
  }

  async #connectWhile(isAwaited: () => boolean): Promise<ProvedConnection> {
    // Nobody ever waits for a spare connection, so only a request that stops waiting gives up its turn.
    const isSpare = !isAwaited()
    for (;;) {
      const isWanted = !this.#isApiClient || (await this.#awaitTurn(() => isSpare || isAwaited()))
      if (!isWanted || (this.#isApiClient && this.#isDestroyed)) throw new Error(CLOSED)
      const startedAt = performance.now()
      try {
        return await this.connect(isAwaited)
      } catch (error) {
        const isLate = performance.now() - startedAt >= LATE_FAILURE * this.#limitMs
        if (!isLate || error instanceof WrongKeyError || this.#isDestroyed || !isAwaited()) throw error
      }
    }
  }

  #awaitTurn(isWanted: () => boolean): Promise<boolean> {
    this.#queued.add(isWanted)
    return awaitHandshakeTurn(isWanted).finally(() => this.#queued.delete(isWanted))
  }

  /** Opens a connection on which the signer has proved its key. */
  async connect(isAwaited = () => false): Promise<ProvedConnection> {
    const host = hostOf(this.#url)
    // Proxies route by the server name. RFC 6066 forbids an IP address and a trailing dot in it.
    const servername = isIP(host) === 0 ? host.replace(/\.$/, '') : undefined
    try {
      return await this.#handshake(host, servername, isAwaited)
    } catch (error) {
      if (!(error instanceof WrongKeyError) || !this.#isApiClient || servername === undefined) throw error
      // A web certificate with an Ed25519 key hides the link key from callers that send a name.
      return this.#handshake(host, undefined, isAwaited).catch(() => Promise.reject(error))
    }
  }

  #handshake(host: string, servername: string | undefined, isAwaited: () => boolean): Promise<ProvedConnection> {
    const port = Number(this.#url.port || 443)
    const finder = new AddressFinder(host, port)
    return new Promise((resolve, reject) => {
      this.#context ??= createSecureContext(this.#secure)
      const options = { ...this.#secure, secureContext: this.#context, port, ...(servername && { servername }) }
      const attempts = new AbortController()
      /** Undefined until an address has answered. */
      let connected: TLSSocket | undefined
      const settled = () => {
        this.#handshakes.delete(failed)
        clearTimeout(timer)
        connected?.off('error', failed).off('close', closed)
      }
      const failed = (error: Error) => {
        settled()
        attempts.abort()
        connected?.on('error', () => {}).destroy()
        reject(finder.failure ?? error)
      }
      const closed = () => failed(new Error(CLOSED))
      const timedOut = () => {
        // Starting again would waste the work that a busy signer is about to do for this handshake.
        if (connected && isAwaited()) return void timer.refresh()
        failed(new Error(`timeout: no ${connected ? 'TLS handshake' : 'connection'} within ${this.#limitMs} ms`))
      }
      const timer = setTimeout(timedOut, this.#limitMs)
      if (this.#isBackground) timer.unref()
      this.#handshakes.add(failed)
      const open = (address: string): TLSSocket => {
        // The first request would otherwise wait until the end of the handshake is acknowledged.
        const socket = connect({ ...options, host: address }).setNoDelay()
        return this.#isBackground ? socket.unref() : socket
      }
      const awaitProof = (socket: TLSSocket) => {
        connected = socket.on('error', failed).on('close', closed)
        if (attempts.signal.aborted) return closed()
        socket.once('secureConnect', () => {
          const proved = provedCertificate(socket)
          if (!proved || !equalBytes(proved.key, this.#linkKey)) return failed(new WrongKeyError())
          settled()
          if (isIP(host) === 0 && socket.remoteAddress) finder.remember(socket.remoteAddress)
          resolve({ socket, certificate: proved.certificate })
        })
      }
      finder
        .find()
        .then((addresses) => firstConnection(addresses, open, attempts.signal))
        .then(awaitProof, failed)
    })
  }
}

/**
 * Returns the Ed25519 key in the other side's certificate. The TLS handshake has proved that the
 * other side holds its private key.
 */
export function provedKey(socket: TLSSocket): Uint8Array | undefined {
  return provedCertificate(socket)?.key
}

function provedCertificate(socket: TLSSocket): { certificate: X509Certificate; key: Uint8Array } | undefined {
  try {
    const certificate = socket.getPeerX509Certificate()
    const key = certificate && rawPublicKey(certificate.publicKey)
    return key && { certificate, key }
  } catch {
    // The certificate has an unsupported key type.
    return undefined
  }
}

/**
 * The options of all TLS connections in this file. Certificates are checked by their key, not
 * against authorities. Session tickets are disabled, so that each connection proves the key again.
 */
const COMMON_TLS_OPTIONS = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  rejectUnauthorized: false,
  secureOptions: constants.SSL_OP_NO_TICKET,
} as const

/**
 * Returns the TLS options for authenticating with a link key. `hosts` are the names to put into its
 * certificate.
 */
export function tlsOptionsFor(linkSecretKey: Uint8Array, hosts: readonly string[] = []) {
  return { ...linkCertificate(linkSecretKey, hosts), ...COMMON_TLS_OPTIONS }
}
