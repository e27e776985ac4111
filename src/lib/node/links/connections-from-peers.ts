/**
 * A signer's links to peers. Anyone with an Ed25519 key may connect, up to a maximum number of
 * links. Responsible for admitting peers, numbering them (from n upwards, never reusing a number)
 * and disconnecting slow readers. `rate-limit-requests-from-peers.ts` rate-limits the peers; the
 * core responds to their requests.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { type Id, toHex } from '../../base/bytes.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { TransportHandlers } from '../store-and-transport-interfaces.js'
import { LinkAcceptor } from './accept-incoming-connections.js'
import { PACKED_BYTES, PEER_PACK, packedLength } from './framing.js'
import type { HandshakeContext, Identity } from './handshake.js'
import { inOneStep, PeerScheduler, type ScheduledPeer } from './rate-limit-requests-from-peers.js'
import { LinkTable } from './table-of-open-connections.js'
import type { LinkTiming, TransportLog } from './transport-options.js'
import { CLOSE_CODES, type Connection, newMetrics, type TransportMetrics, WebSocketLink } from './websocket-link.js'

export interface PeerLinksOptions {
  context: HandshakeContext
  timing: LinkTiming
  log: TransportLog | undefined
  /** The maximum number of connected peers. */
  maxPeers?: number
}

/**
 * The send queue limits for one peer and for all peers. They are separate from the signers' queues,
 * so that a peer can never cause a frame for a signer to be dropped.
 */
const PEER_CAPS = { linkQueueBytes: 2 * PACKED_BYTES, totalQueueBytes: 64 * 1024 * 1024 } as const
/**
 * The keep-alive timeout for peers, in milliseconds. It is longer than for signers, because the
 * signer stops reading from a slow peer and then cannot see that peer's pongs.
 */
const DEAD_MS = 30_000
/** The maximum number of peer connections that have not finished the handshake. */
const MAX_UNAUTHENTICATED = 64
/**
 * Messages to peers hold few frames, so that a peer that verifies slowly can respond to pings
 * between messages.
 */
const TO_PEER_PACK = { bytes: PACKED_BYTES, frames: 16 } as const

/** What a signer knows about a connected peer. */
export interface ConnectedPeer {
  /** The peer's link key in hex. */
  key: Id
  /** The IP address from which the peer has connected. */
  address: string
  capabilities: readonly string[]
}

interface Peer extends ScheduledPeer, ConnectedPeer {}

export class PeerLinks {
  /** Counters for the links to peers only. */
  readonly metrics: TransportMetrics = newMetrics()
  readonly #maxPeers: number
  readonly #acceptor: LinkAcceptor
  readonly #links: LinkTable
  readonly #scheduler = new PeerScheduler(() => this.#handlers?.peers?.isBacklogged() ?? false)
  readonly #peers = new Map<number, Peer>()
  #nextPeerNumber: number
  #handlers: TransportHandlers | undefined

  constructor(options: PeerLinksOptions) {
    const { context, timing, log, maxPeers = LIMITS.peers } = options
    this.#maxPeers = maxPeers
    this.#nextPeerNumber = context.manifest.n
    this.#links = new LinkTable({
      end: 'peer',
      caps: PEER_CAPS,
      timing: { pingMs: timing.pingMs, deadMs: Math.max(timing.deadMs, DEAD_MS) },
      metrics: this.metrics,
      log,
      packs: { incoming: PEER_PACK, outgoing: TO_PEER_PACK },
      frame: (end, frame) => this.#scheduleWork(end, this.#serve(end, frame)),
      opened: (end) => this.#handlers?.connected(end),
      closed: (end) => this.#onClosed(end),
    })
    this.#acceptor = new LinkAcceptor({
      context,
      role: 'peer',
      maxBytes: PEER_PACK.bytes,
      handshakeMs: timing.handshakeMs,
      maxPendingHandshakes: MAX_UNAUTHENTICATED,
      metrics: this.metrics,
      log,
      checkAdmission: async (dialler) => this.#checkAdmission(dialler),
      opened: (dialler, connection) => this.#open(dialler, connection),
    })
  }

  /** Starts serving peers. */
  start(handlers: TransportHandlers): void {
    this.#handlers = handlers
    this.#links.start()
  }

  /**
   * Handles a WebSocket upgrade on `/peer`. For any other path it returns false and does not touch
   * the socket.
   */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    return this.#acceptor.handleUpgrade(request, socket, head)
  }

  get count(): number {
    return this.#links.size
  }

  list(): ConnectedPeer[] {
    return [...this.#peers.values()]
  }

  /**
   * Queues a frame for a peer. A peer whose send queue is full is disconnected; it can reconnect
   * and catch up.
   */
  send(to: number, frame: Uint8Array): void {
    const length = packedLength(frame)
    const peer = this.#peers.get(to)
    if (peer && peer.queuedBytes + length > PEER_CAPS.linkQueueBytes) this.#disconnectSlowPeer(to)
    while (this.#links.queuedBytes + length > PEER_CAPS.totalQueueBytes && this.#links.size > 0)
      this.#disconnectSlowPeer(this.#slowest())
    const recipient = this.#peers.get(to)
    if (recipient) this.#scheduler.sent(recipient, length)
    this.#links.send(to, frame)
  }

  async stop(): Promise<void> {
    this.#acceptor.stop()
    this.#scheduler.stop()
    await this.#links.stop()
  }

  #checkAdmission({ key }: Identity): string | undefined {
    const older = this.#numberOf(toHex(key))
    // The newest session of a key wins, so that a restarted peer need not wait for its old session
    // to time out.
    if (older !== undefined) this.#links.get(older)?.close(CLOSE_CODES.replaced, 'replaced by a newer session')
    return this.#links.size >= this.#maxPeers
      ? `this signer serves ${this.#maxPeers} peers already; follow another one`
      : undefined
  }

  #open({ key }: Identity, connection: Connection): boolean {
    const { webSocket, socket, capabilities } = connection
    if (this.#links.size >= this.#maxPeers || this.#numberOf(toHex(key)) !== undefined) return false
    const end = this.#nextPeerNumber++
    const link = () => this.#links.get(end)
    const peer: Peer = {
      key: toHex(key),
      address: socket.remoteAddress ?? '',
      capabilities,
      pause: () => webSocket.pause(),
      resume: () => webSocket.resume(),
      get queuedBytes() {
        return link()?.queuedBytes ?? 0
      },
    }
    this.#peers.set(end, peer)
    socket.on('data', (chunk: Uint8Array) => {
      if (this.#peers.get(end) === peer) this.#scheduler.received(peer, chunk.length)
    })
    webSocket.on('ping', (data) =>
      this.#scheduleWork(
        end,
        inOneStep(() => webSocket.pong(data, undefined, ignore)),
      ),
    )
    return this.#links.open(end, (options) => new WebSocketLink(connection, options))
  }

  #serve(end: number, frame: Uint8Array): Iterator<void> {
    return this.#handlers?.peers?.serve(end, frame) ?? inOneStep(() => this.#handlers?.message(end, frame))
  }

  #scheduleWork(end: number, work: Iterator<void>): void {
    const peer = this.#peers.get(end)
    if (peer) this.#scheduler.enqueue(peer, work)
  }

  #onClosed(end: number): void {
    const peer = this.#peers.get(end)
    this.#peers.delete(end)
    if (peer) this.#scheduler.remove(peer)
    this.#handlers?.disconnected(end)
  }

  #numberOf(key: Id): number | undefined {
    for (const [end, peer] of this.#peers) if (peer.key === key) return end
    return undefined
  }

  #disconnectSlowPeer(end: number): void {
    this.metrics.droppedFull++
    this.#links.get(end)?.close(CLOSE_CODES.slow, 'the peer reads too slowly')
  }

  #slowest(): number {
    const [slowest] = [...this.#peers].sort(([, a], [, b]) => b.queuedBytes - a.queuedBytes)
    return slowest?.[0] ?? -1
  }
}

/** Ignores a failed pong, because the link then closes anyway. */
function ignore(): void {}
