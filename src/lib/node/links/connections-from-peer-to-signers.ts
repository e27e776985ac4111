/**
 * The transport of a peer. It keeps one link to each signer that the peer follows, by dialling
 * them; it accepts no incoming connections.
 */

import type { WebSocket } from 'ws'
import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { linkUrl } from '../../system/address-validation.js'
import type { Transport, TransportHandlers } from '../storage/interfaces.js'
import { endorse } from './endorsement.js'
import { PEER_PACK } from './framing.js'
import { type HandshakeContext, peerIdentity } from './handshake.js'
import { LinkDialler, type LinkDiallerOptions } from './link-dialler.js'
import { LinkProblems } from './link-failure-reasons.js'
import { REPLACED_REASON, SharedKeyWarning } from './shared-key-warning.js'
import { LinkTable } from './table-of-open-connections.js'
import { proveToken } from './token-proof.js'
import { LINK_LIMITS, LINK_TIMING, type LinkTiming, type TransportLog } from './transport-options.js'
import { newMetrics, PEER_PINGS, type TransportMetrics, WebSocketLink } from './websocket-link.js'

export interface PeerTransportOptions {
  manifest: Manifest
  crypto: { ed25519: Ed25519 }
  /** The secret seed (32 bytes) of the peer's link key. */
  linkSecretKey: Uint8Array
  /** If that key is temporary: the secret of the node's own link key, which endorses it. */
  ownerSecretKey?: Uint8Array
  /** The node's own token, which it proves to signers on this machine. */
  token?: string | undefined
  /**
   * The address of each signer by index, as for a signer's transport: `http://127.0.0.1:port` or
   * `wss://host:port`.
   */
  addresses: readonly string[]
  /** The indexes of the signers to dial. */
  follow: readonly number[]
  log?: TransportLog | undefined
  timing?: Partial<LinkTiming>
}

export class PeerTransport implements Transport {
  /** Live counters for this transport's links. */
  readonly metrics: TransportMetrics = newMetrics()
  /** The reasons why links to signers are missing. */
  readonly problems: LinkProblems
  readonly #links: LinkTable
  readonly #diallers = new Map<number, LinkDialler>()
  readonly #webSockets = new Map<number, WebSocket>()
  readonly #addDialler: (signer: number, address: string) => LinkDialler
  #hasAnnouncedHalt = false
  #handlers: TransportHandlers | undefined
  #stopped = false

  /**
   * Throws `BAD_INPUT` if an address is not allowed for links, or if the link key belongs to a
   * signer.
   */
  constructor(options: PeerTransportOptions) {
    const { manifest, crypto, linkSecretKey, ownerSecretKey, token, addresses, follow, log, timing: given } = options
    const { metrics } = this
    const self = peerIdentity(crypto.ed25519.publicKey(linkSecretKey))
    if (manifest.signers.some(({ linkKey }) => equalBytes(linkKey, self.key)))
      throw new MusigError('BAD_INPUT', 'the peer’s link key belongs to a signer; a peer needs its own link key')
    const context: HandshakeContext = { self, manifest, ed25519: crypto.ed25519, linkSecretKey }
    const endorsement = ownerSecretKey && endorse(context, ownerSecretKey)
    const timing = { ...LINK_TIMING, ...given }
    const problems = new LinkProblems(log)
    this.problems = problems
    const sharedKey = new Map<number, SharedKeyWarning>()
    this.#links = new LinkTable({
      end: 'signer',
      caps: LINK_LIMITS,
      timing,
      metrics,
      log,
      packs: { outgoing: PEER_PACK },
      frame: (signer, frame) => {
        if (!this.#stopped) this.#handlers?.message(signer, frame)
      },
      opened: (signer) => {
        problems.clear(signer)
        this.#handlers?.connected(signer)
      },
      closed: (signer, wasHealthy, reason) => {
        if (reason === REPLACED_REASON) sharedKey.get(signer)?.onReplaced(toHex(self.key), { signer })
        this.#webSockets.delete(signer)
        this.#diallers.get(signer)?.onLinkClosed(wasHealthy)
        if (!this.#stopped) this.#handlers?.disconnected(signer)
      },
    })
    this.#addDialler = (signer, address) => {
      sharedKey.set(signer, new SharedKeyWarning(log))
      const url = linkUrl(address, `the address of signer ${signer}`)
      const isLocal = url.protocol !== 'wss:'
      const headers = { ...endorsement, ...(isLocal && token !== undefined && proveToken(token, self.key)) }
      const opened: LinkDiallerOptions['opened'] = (connection) =>
        this.#links.open(signer, (link) => {
          this.#webSockets.set(signer, connection.webSocket)
          return new WebSocketLink(connection, link)
        })
      const dialler = new LinkDialler({ signer, url, context, timing, metrics, problems, headers, opened })
      this.#diallers.set(signer, dialler)
      return dialler
    }
    for (const signer of follow) this.#addDialler(signer, addresses[signer] ?? '')
  }

  /** Follows a signer that has joined or moved, at this address. Does nothing unless the transport runs. */
  setAddress(signer: number, address: string): void {
    if (!this.#handlers || this.#stopped) return
    const dialler = this.#diallers.get(signer)
    if (dialler) dialler.moveTo(linkUrl(address))
    else this.#addDialler(signer, address).dial()
  }

  async start(handlers: TransportHandlers): Promise<void> {
    this.#handlers = handlers
    this.#links.start()
    for (const dialler of this.#diallers.values()) dialler.dial()
  }

  send(to: number, frame: Uint8Array): void {
    this.#links.send(to, frame)
  }

  /** Tells the signers whether the peer is halted (LINK-26). Call this regularly, because new links do not know. */
  announceHalt(isHalted: boolean): void {
    if (!isHalted && !this.#hasAnnouncedHalt) return
    this.#hasAnnouncedHalt = isHalted
    const payload = isHalted ? PEER_PINGS.halted : PEER_PINGS.executing
    // A link on which a ping fails closes or times out anyway.
    for (const webSocket of this.#webSockets.values()) webSocket.ping(payload, undefined, () => {})
  }

  /** Returns the indexes of the connected signers, in ascending order. */
  connected(): number[] {
    return this.#links.nodeNumbers()
  }

  /** Returns the capabilities of a signer, or undefined if there is no link to it. */
  capabilitiesOf(signer: number): readonly string[] | undefined {
    return this.#links.get(signer)?.capabilities
  }

  /** The number of bytes in all send queues. */
  get queuedBytes(): number {
    return this.#links.queuedBytes
  }

  async stop(): Promise<void> {
    this.#stopped = true
    const gone = this.#links.stop()
    for (const dialler of this.#diallers.values()) dialler.stop()
    await gone
  }
}
