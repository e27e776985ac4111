/**
 * Sends a client's calls to one node over a single WebSocket, and over HTTP where that does not
 * work. On a socket, a call costs the node far less, a page needs no preflight request, and neither a
 * probe nor an abandoned call causes a TLS handshake.
 */
import { platform } from '../platform/node.js'
import type { Agent, CallOptions } from '../platform/platform.js'
import { CallSocket } from './call-socket.js'
import { encodeForSocket } from './socket-call.js'
import type { UserCredential } from './user-credential.js'

/** The pause between two attempts to open a socket, while calls use HTTP. */
const RETRY_MS = 60_000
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
  /** Whether calls use HTTP until a socket has been shown to work. */
  #isInDoubt = false
  #retryAt = 0
  #isDestroyed = false

  constructor(private readonly options: CallChannelOptions) {}

  /** Like `Platform.send`. `credential` opens the socket if the call has no token, as a probe has none. */
  send(options: CallOptions, credential: string | UserCredential | undefined): Promise<unknown> {
    const isEligible = !options.isDownload && !options.signal?.aborted && !this.#isDestroyed
    const request = isEligible && encodeForSocket(options)
    const socket = request && this.#socketFor(options.token ?? credential)
    // A client that allows more concurrent requests than a socket carries sends the rest over HTTP.
    if (!socket || (socket.isFull && this.options.connections > MAX_CALLS)) return platform.send(options)
    return socket.send(options, request)
  }

  /** Closes the sockets, and fails the calls on them. */
  destroy(): void {
    this.#isDestroyed = true
    for (const socket of [...this.#retired, this.#socket]) socket?.close('the connection was closed')
  }

  #socketFor(credential: string | UserCredential | undefined): CallSocket | undefined {
    const isInDoubt = this.#isInDoubt || this.options.experience.isBlocked
    if (!this.#socket?.isUsable) {
      if (isInDoubt && performance.now() < this.#retryAt) return undefined
      this.#retryAt = performance.now() + RETRY_MS
      this.#open(credential)
    }
    return this.#socket?.isWorking || !isInDoubt ? this.#socket : undefined
  }

  #open(credential: string | UserCredential | undefined): void {
    const { url, agent, connections, experience } = this.options
    this.#socket?.retire()
    this.#retired = [...this.#retired, this.#socket ?? []].flat().filter(({ isClosed }) => !isClosed)
    this.#socket = new CallSocket({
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
      },
      onDoubt: () => {
        this.#isInDoubt = true
      },
    })
  }
}
