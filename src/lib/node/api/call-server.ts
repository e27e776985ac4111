/**
 * Accepts the WebSockets on which clients make calls (`protocol/contract/calls.ts`). The dispatcher admits and
 * routes each call like an HTTP request, so a socket grants nothing by itself.
 */

import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { API_LIMITS } from '../../protocol/contract/api-constants.js'
import { CALL_LIMITS } from '../../protocol/contract/calls.js'
import { FairPool } from '../../system/fair-shares.js'
import { checkEvery } from '../../system/periodic-check.js'
import { sharesOf } from '../../system/process-limits.js'
import { MAX_FRAGMENTS } from '../links/framing.js'
import { CallSocket, type CallSocketOptions } from './call-socket.js'
import { headerLines } from './reject-upgrade.js'

/** How long a node that is stopping lets the calls whose waits have just ended send their errors. */
const LAST_RESPONSES_MS = 100

export class CallServer {
  readonly #webSockets = new WebSocketServer({
    noServer: true,
    maxPayload: CALL_LIMITS.messageBytes,
    maxFragments: 4 * MAX_FRAGMENTS,
    perMessageDeflate: false,
    clientTracking: false,
  })
  readonly #sockets = new Set<CallSocket>()
  /**
   * Each call has a place from its arrival until its response has left, as an HTTP request has a
   * connection. Admission does not count health checks, or requests that wait for a refusal.
   */
  readonly #places = new FairPool('calls', () => Math.min(API_LIMITS.connections, sharesOf().apiConnections))
  readonly #stopChecks = checkEvery(API_LIMITS.lookMs, () => {
    for (const socket of this.#sockets) socket.closeIfOverdue()
  })

  constructor(private readonly options: Pick<CallSocketOptions, 'handle' | 'headers'>) {
    this.#webSockets.on('headers', (lines) => lines.push(...headerLines(options.headers())))
  }

  /** Completes the handshake of a request that has been admitted. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      const calls = new CallSocket(webSocket, request, { ...this.options, places: this.#places })
      this.#sockets.add(calls)
      webSocket.once('close', () => this.#sockets.delete(calls))
    })
  }

  /** Closes all sockets, and accepts no more. */
  close(): void {
    this.#stopChecks()
    this.#webSockets.close()
    for (const socket of this.#sockets) socket.closeWithin(LAST_RESPONSES_MS)
  }
}
