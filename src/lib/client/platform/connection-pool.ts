/**
 * Makes requests wait for a connection to a node. The limit of Node's agent is not enough: it counts
 * a TLS connection only once the link key is proved, so each request of a burst would open its own.
 */
import type { ClientRequest, Agent as HttpAgent } from 'node:http'
import { MusigError } from '../../base/errors.js'
import { ConnectionFailed } from './http-response.js'
import type { Agent } from './platform.js'

/** More handshakes at once would only delay each other, until all of them time out. */
const MAX_HANDSHAKES = 8

export interface WaitingRequest {
  /** Creates the request with the pool's agent. */
  start(): ClientRequest
  /** Nothing was sent. */
  fail(error: unknown): void
}

export class ConnectionPool implements Agent {
  readonly #waiting = new Set<WaitingRequest>()
  readonly #running = new Set<ClientRequest>()
  /** The running requests that have no socket yet. */
  readonly #connecting = new Set<ClientRequest>()

  constructor(readonly agent: HttpAgent) {}

  add(request: WaitingRequest): void {
    this.#waiting.add(request)
    // A caller gets a streamed result just before its connection is free. Its next request would
    // otherwise open a second one.
    if (this.#running.size === 1 && !this.#hasFreeSocket) setImmediate(() => this.#startWaiting())
    else this.#startWaiting()
  }

  remove(request: WaitingRequest): void {
    this.#waiting.delete(request)
  }

  destroy(): void {
    this.#failWaiting(new Error('the connection was closed'))
    this.agent.destroy()
  }

  #startWaiting(): void {
    for (const request of this.#waiting) {
      if (this.#running.size >= this.agent.maxSockets) return
      if (this.#connecting.size >= MAX_HANDSHAKES && !this.#hasFreeSocket) return
      this.#waiting.delete(request)
      try {
        this.#track(request.start())
      } catch (error) {
        request.fail(error)
      }
    }
  }

  get #hasFreeSocket(): boolean {
    return Object.values(this.agent.freeSockets).some((sockets) => sockets?.some(({ destroyed }) => !destroyed))
  }

  #track(request: ClientRequest): void {
    this.#running.add(request)
    this.#connecting.add(request)
    request.once('socket', () => {
      this.#connecting.delete(request)
      this.#startWaiting()
    })
    request.once('error', (error) => {
      const wasAbandoned =
        error instanceof MusigError || error instanceof ConnectionFailed || error.name === 'AbortError'
      // Each waiting request would otherwise find out by itself that the node cannot be reached,
      // a few at a time, before it turns to another node.
      if (!wasAbandoned && this.#connecting.size === this.#running.size) this.#failWaiting(error)
    })
    request.once('close', () => {
      this.#running.delete(request)
      this.#connecting.delete(request)
      // The agent gets the socket back only after this event.
      if (this.#waiting.size > 0) process.nextTick(() => this.#startWaiting())
    })
  }

  #failWaiting(error: Error): void {
    for (const request of this.#waiting) request.fail(error)
    this.#waiting.clear()
  }
}
