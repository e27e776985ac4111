/**
 * Sends a client's calls to one node over a single WebSocket, and over HTTP where that does not
 * work. On a socket, a call costs the node far less, a page needs no preflight request, and neither a
 * probe nor an abandoned call causes a TLS handshake.
 *
 * A silent socket may be dead, or its node may be overloaded. To tell which, the channel opens one
 * spare socket, and moves the calls only if that works first. An overloaded node answers the old
 * socket's health check sooner, because a new socket needs several round trips. It therefore gets no
 * call twice, and no connection for each call.
 */
import { backoffMs } from '../../base/backoff.js'
import { platform } from '../platform/node.js'
import type { Agent, CallOptions } from '../platform/platform.js'
import { CallSocket } from './call-socket.js'
import { encodeForSocket } from './socket-call.js'
import type { UserCredential } from './user-credential.js'

/** The pause between two attempts to open a socket, while calls use HTTP. */
const RETRY_MS = 60_000
/** The pause after opening a spare socket. It doubles up to `RETRY_MS` while spares do not help. */
const SPARE_PAUSE_MS = { first: 4_000, max: RETRY_MS }
/** The rest of a socket's places is kept for probes. */
const MAX_CALLS = 64

/** What all channels of a client have found. A proxy near the client affects every node alike. */
export interface SocketExperience {
  /** Whether HTTP has recently worked where a socket did not, and no socket has worked since. */
  isBlocked: boolean
}

export interface CallChannelOptions {
  url: URL
  agent: Agent
  /** The maximum number of concurrent requests. */
  connections: number
  experience: SocketExperience
}

export class CallChannel {
  #socket: CallSocket | undefined
  /** Earlier sockets, which finish their calls. */
  #retired: CallSocket[] = []
  /** A socket without calls, which was opened because another one is silent. */
  #spare: CallSocket | undefined
  #spareOpenedAt = Number.NEGATIVE_INFINITY
  #spareDoublings = 0
  /** What the latest call would have opened a socket with. */
  #credential: string | UserCredential | undefined
  /** Whether calls use HTTP until a socket has been shown to work. */
  #isInDoubt = false
  #retryAt = 0
  #isDestroyed = false

  constructor(private readonly options: CallChannelOptions) {}

  /** Like `Platform.send`. `credential` opens the socket if the call has no token, as a probe has none. */
  send(options: CallOptions, credential: string | UserCredential | undefined): Promise<unknown> {
    const isEligible = !options.isDownload && !options.signal?.aborted && !this.#isDestroyed
    const request = isEligible && encodeForSocket(options)
    this.#credential = options.token ?? credential
    const socket = request && this.#usableSocket()
    // A client that allows more concurrent requests than a socket carries sends the rest over HTTP.
    if (!socket || (socket.isFull && this.options.connections > MAX_CALLS)) return platform.send(options)
    return socket.send(options, request)
  }

  /** Closes the sockets, and fails the calls on them. */
  destroy(): void {
    this.#isDestroyed = true
    for (const socket of [...this.#retired, this.#socket, this.#spare]) socket?.close('the connection was closed')
  }

  #usableSocket(): CallSocket | undefined {
    const isInDoubt = this.#isInDoubt || this.options.experience.isBlocked
    if (!this.#socket?.isUsable) {
      if (isInDoubt && performance.now() < this.#retryAt) return undefined
      this.#retryAt = performance.now() + RETRY_MS
      this.#use(this.#spare?.isUsable ? this.#spare : this.#open())
    }
    return this.#socket?.isWorking || !isInDoubt ? this.#socket : undefined
  }

  #use(socket: CallSocket): void {
    if (socket === this.#spare) this.#spare = undefined
    this.#socket?.retire()
    this.#retired = [...this.#retired, this.#socket ?? []].flat().filter(({ isClosed }) => !isClosed)
    this.#socket = socket
  }

  #openSpare(): void {
    const sinceLastMs = performance.now() - this.#spareOpenedAt
    if (this.#spare?.isUsable || sinceLastMs < backoffMs(SPARE_PAUSE_MS, this.#spareDoublings)) return
    this.#spareDoublings = sinceLastMs > 2 * RETRY_MS ? 0 : this.#spareDoublings + 1
    this.#spareOpenedAt = performance.now()
    this.#spare = this.#open()
  }

  /** The node has answered a new socket, so the earlier ones that are still silent are dead. */
  #replaceSilentWith(socket: CallSocket): void {
    const earlier = [...this.#retired, this.#socket ?? []].flat()
    const dead = earlier.filter(({ isSilent, isClosed }) => isSilent && !isClosed)
    if (socket === this.#spare) {
      if (dead.length === 0) return socket.close('')
      this.#use(socket)
      this.#spareOpenedAt = Number.NEGATIVE_INFINITY
    }
    for (const one of dead) one.handOverTo(socket)
  }

  #open(): CallSocket {
    const { url, agent, connections, experience } = this.options
    const credential = this.#credential
    const socket: CallSocket = new CallSocket({
      url,
      agent,
      token: typeof credential === 'object' ? credential.obtain('background') : Promise.resolve(credential),
      maxCalls: Math.min(connections, MAX_CALLS),
      sendOverHttp: async (options) => {
        const document = await platform.send(options)
        if (this.#isInDoubt) experience.isBlocked = true
        return document
      },
      onWorking: () => {
        this.#isInDoubt = false
        this.#retryAt = 0
        experience.isBlocked = false
        this.#replaceSilentWith(socket)
      },
      onDoubt: () => {
        if (socket !== this.#spare) this.#isInDoubt = true
      },
      onSilent: () => this.#openSpare(),
    })
    return socket
  }
}
