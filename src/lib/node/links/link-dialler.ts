/**
 * Dials one signer repeatedly, with exponential back-off and jitter, until a link is open. A signer
 * dials the signers with larger public keys; a peer dials the signers that it follows.
 *
 * Responsible for the dialler's side of the handshake. The owner of the link (`transport.ts` or
 * `connections-from-peer-to-signers.ts`) reports when the link closes.
 */
import { STATUS_CODES } from 'node:http'
import { WebSocket } from 'ws'
import { backoffMs, withJitter } from '../../base/backoff.js'
import { capabilitiesOf, LINK_HEADERS } from '../../protocol/contract/capabilities.js'
import { describeConnectionFailure } from '../../system/connection-failure.js'
import { LinkAgent } from '../../system/tls/link-agent.js'
import { LINK_PATHS } from './accept-incoming-connections.js'
import { largePackedBytes, MAX_FRAGMENTS } from './framing.js'
import { checkRelease, DiallerHandshake, type HandshakeContext, signerIdentity } from './handshake.js'
import { HandshakeGuard } from './handshake-limits.js'
import type { LinkProblems } from './link-failure-reasons.js'
import { Semaphore } from './semaphore.js'
import type { LinkTiming } from './transport-options.js'
import type { Connection, TransportMetrics } from './websocket-link.js'

export interface LinkDiallerOptions {
  signer: number
  url: URL
  context: HandshakeContext
  timing: LinkTiming
  metrics: TransportMetrics
  problems: LinkProblems
  /** Additional headers of the upgrade request. */
  headers?: Record<string, string> | undefined
  /** Called when the handshake has completed, at most once for each dial. */
  opened(connection: Connection): void
}

/** The minimum time between two dials that dial-back requests trigger, in milliseconds. */
const MIN_REDIAL_MS = 50

/**
 * A dial that has had no response for this many milliseconds counts as stalled: the other signer
 * was listening, but not yet accepting links.
 */
const STALLED_DIAL_MS = 500

/** Limits this process to 16 concurrent dials. */
const dialSlots = new Semaphore(16)

export class LinkDialler {
  #options: LinkDiallerOptions
  #agent: LinkAgent | undefined
  #attempts = 0
  #timer: NodeJS.Timeout | undefined
  #dialledAt = Number.NEGATIVE_INFINITY
  /** The WebSocket of the dial in progress. */
  #webSocket: WebSocket | undefined
  /** Whether the other side of that dial has proved its key. */
  #isAuthenticated = false
  /** Releases this dialler's slot in `dialSlots`, or cancels its wait for a slot. */
  #releaseSlot: (() => void) | undefined
  #linked = false
  #stopped = false

  constructor(options: LinkDiallerOptions) {
    this.#options = options
    this.#agent = linkAgent(options.url, options.signer, options.context, options.timing.handshakeMs)
  }

  /** Dials another address from now on. An open link stays. */
  moveTo(url: URL): void {
    const { signer, context, timing } = this.#options
    if (url.href === this.#options.url.href) return
    this.#options = { ...this.#options, url }
    this.#agent = linkAgent(url, signer, context, timing.handshakeMs)
    const hanging = this.#webSocket
    if (hanging) this.#endDial()
    hanging?.terminate()
    this.#attempts = 0
    this.dial()
  }

  /** Dials as soon as a slot is free, unless a dial is in progress or the link is open. */
  dial(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#stopped || this.#releaseSlot || this.#linked) return
    // Set `#releaseSlot` first, because the semaphore may call `#startDial` synchronously.
    let release: (() => void) | undefined
    this.#releaseSlot = () => release?.()
    release = dialSlots.acquire(() => this.#startDial())
  }

  #startDial(): void {
    const { url, context, timing, metrics } = this.#options
    metrics.dials++
    this.#dialledAt = performance.now()
    const address = new URL(LINK_PATHS[context.self.role], url)
    const webSocket = new WebSocket(address, {
      agent: this.#agent,
      headers: { ...LINK_HEADERS, ...this.#options.headers },
      perMessageDeflate: false,
      maxPayload: largePackedBytes(context.manifest.n),
      maxFragments: MAX_FRAGMENTS,
      // Use a zero mask. Masking protects HTTP proxies that could mistake a message for a request.
      // No such proxy reads these links, and masking would process each byte twice.
      generateMask: (mask) => mask.fill(0),
    })
    this.#webSocket = webSocket
    this.#isAuthenticated = false
    let connection: Connection | undefined
    let problem = 'the connection closed before the WebSocket opened'
    // The library would limit only pauses, so a trickling response could keep the slot (LINK-22).
    const limitMs = (this.#agent ? 2 : 1) * timing.handshakeMs
    const deadline = setTimeout(() => {
      this.#failed(webSocket, `timeout: no response to the WebSocket upgrade within ${limitMs} ms`)
      webSocket.terminate()
    }, limitMs).unref()
    for (const event of ['open', 'close']) webSocket.once(event, () => clearTimeout(deadline))
    // The `upgrade` event provides the socket; `open` follows once the WebSocket reads from it.
    webSocket.on('upgrade', ({ socket, headers }) => {
      connection = { webSocket, socket, capabilities: capabilitiesOf(headers) }
    })
    webSocket.on('unexpected-response', (_request, { statusCode = 0 }) => {
      this.#failed(webSocket, describeUpgradeStatus(statusCode))
      webSocket.terminate()
    })
    webSocket.on('error', (error) => {
      problem = describeConnectionFailure(error, url)
    })
    // This listener runs before the handshake guard's. If the guard ended the connection, the guard
    // has already reported the reason.
    webSocket.on('close', (_code, reason) => this.#failed(webSocket, reason.length > 0 ? reason.toString() : problem))
    webSocket.on('open', () => {
      if (connection) this.#runHandshake(connection)
    })
  }

  #runHandshake(connection: Connection): void {
    const { webSocket, socket } = connection
    const { signer, context, timing } = this.#options
    const dialler = new DiallerHandshake(context, signer)
    let proved = false
    const guard = new HandshakeGuard(webSocket, socket, 0, {
      limitMs: timing.handshakeMs,
      ended: (reason) => this.#failed(webSocket, reason),
      message: (bytes) => {
        if (!proved) {
          const proof = dialler.proof(bytes)
          checkRelease(`signer ${signer}`, connection.capabilities)
          webSocket.send(proof)
          proved = true
          if (this.#webSocket === webSocket) this.#isAuthenticated = true
          guard.removeByteLimit()
          return
        }
        dialler.checkWelcome(bytes)
        guard.release()
        this.#endDial()
        this.#linked = true
        this.#options.opened(connection)
      },
    })
    webSocket.send(dialler.hello())
  }

  /** Schedules a new dial after the link has closed. A healthy link resets the back-off. */
  onLinkClosed(wasHealthy: boolean): void {
    this.#linked = false
    if (wasHealthy) this.#attempts = 0
    this.#dialLater()
  }

  /**
   * Handles a dial-back request, which shows that the other signer is up: ends the back-off, or
   * restarts a stalled dial.
   */
  onDialBackRequest(): void {
    const isStalled =
      this.#webSocket?.readyState === WebSocket.CONNECTING && performance.now() - this.#dialledAt > STALLED_DIAL_MS
    if (!this.#timer && !isStalled) return
    const hanging = this.#webSocket
    if (hanging) this.#endDial()
    hanging?.terminate()
    this.#attempts = 0
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.dial(), Math.max(0, this.#dialledAt + MIN_REDIAL_MS - performance.now()))
  }

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
    this.#webSocket?.terminate()
    this.#endDial()
  }

  #failed(webSocket: WebSocket, reason: string): void {
    if (this.#webSocket !== webSocket || this.#stopped) return
    this.#endDial()
    const { signer, url, problems } = this.#options
    problems.record(signer, url, reason, this.#isAuthenticated)
    this.#dialLater()
  }

  /** Ends the current dial and releases its slot, so that the next dial can start. */
  #endDial(): void {
    this.#webSocket = undefined
    this.#releaseSlot?.()
    this.#releaseSlot = undefined
  }

  #dialLater(): void {
    if (this.#stopped) return
    const { backOffFirstMs, backOffLastMs } = this.#options.timing
    const longest = backoffMs({ first: backOffFirstMs, max: backOffLastMs }, this.#attempts++)
    this.#timer = setTimeout(() => this.dial(), withJitter(longest)).unref()
  }
}

/** Explains why a link is missing, given the HTTP status with which its upgrade was rejected. */
export function describeUpgradeStatus(status: number): string {
  const cause =
    status === 403
      ? 'the signer does not accept this key: it belongs to another cluster or epoch, or a proxy denies access'
      : 'the address leads to a proxy or another server, not to the links of a signer'
  return `HTTP status ${`${status} ${STATUS_CODES[status] ?? ''}`.trim()}: ${cause}`
}

/** The agent for connections to a signer's address; undefined if the address does not use TLS. */
export function linkAgent(
  url: URL,
  signer: number,
  { manifest, linkSecretKey }: HandshakeContext,
  limitMs: number,
): LinkAgent | undefined {
  return url.protocol === 'wss:'
    ? new LinkAgent(url, linkSecretKey, signerIdentity(manifest, signer).key, limitMs)
    : undefined
}
