/**
 * Carries the connections of watches to one node: over a WebSocket, and as Server-Sent Events where a
 * proxy drops, refuses or swallows the upgrade (reference/connections.md, *WebSockets*).
 */
import { VERSION_HEADER } from '../../protocol/contract/capabilities.js'
import { platform } from '../platform/node.js'
import type { Socket, SocketEvents, SocketTarget, Timer } from '../platform/platform.js'
import { openEventStream } from './event-stream.js'

/** How long a socket may stay without a message before an event stream is opened beside it. */
const PATIENCE_MS = 3_000
/** After an event stream has worked where a socket did not, no socket is tried for this long. */
const RETRY_MS = 60_000

type Kind = 'socket' | 'stream'

export class WatchTransport {
  #socketRetryAt = 0

  /** Like `Platform.openSocket`. Of two attempts, the one that delivers a message first is kept. */
  readonly open = (target: SocketTarget, events: SocketEvents): Socket => {
    /** The attempts whose events count, each with the function that ends it. */
    const attempts = new Map<Kind, () => void>()
    const triesSocket = performance.now() >= this.#socketRetryAt
    let state: 'connecting' | 'open' | 'working' = 'connecting'
    const end = (kind: Kind) => {
      const close = attempts.get(kind)
      attempts.delete(kind)
      close?.()
    }
    const startStream = () => {
      clearTimeout(timer)
      if (!attempts.has('stream')) attempts.set('stream', openEventStream(target, eventsOf('stream')))
    }
    const fail = (kind: Kind, isFromNode: boolean, report: () => void) => {
      if (!attempts.has(kind)) return
      if (kind === 'socket' && state !== 'working' && !isFromNode && !socket?.isConnecting?.()) {
        end(kind)
        return startStream()
      }
      // A slow node may refuse the second connection of a watch, and still serve the first.
      if (kind === 'stream' && state === 'open' && attempts.has('socket')) return end(kind)
      clearTimeout(timer)
      report()
    }
    const eventsOf = (kind: Kind): SocketEvents => ({
      opened: (headers) => {
        if (!attempts.has(kind) || state !== 'connecting') return
        state = 'open'
        events.opened(headers)
      },
      received: (message) => {
        if (!attempts.has(kind)) return
        if (state !== 'working') {
          state = 'working'
          clearTimeout(timer)
          end(kind === 'socket' ? 'stream' : 'socket')
          if (kind === 'stream' && triesSocket) this.#socketRetryAt = performance.now() + RETRY_MS
        }
        events.received(message)
      },
      // Without the upgrade, a node takes the handshake for a request of events, and responds with 200.
      rejected: (status, body, headers) =>
        fail(kind, !headers || (status !== 200 && VERSION_HEADER in headers), () => events.rejected(status, body)),
      closed: (reason, afterMs) => fail(kind, state === 'open' && reason !== '', () => events.closed(reason, afterMs)),
      ponged() {},
    })
    // A node that is slow to connect is busy, and a stream beside each socket would double its load.
    const waitForSocket = (wasConnecting: boolean): Timer =>
      setTimeout(() => {
        const isConnecting = socket?.isConnecting?.() ?? false
        if (isConnecting || wasConnecting) timer = waitForSocket(isConnecting)
        else startStream()
      }, PATIENCE_MS)
    let timer = triesSocket ? waitForSocket(false) : undefined
    const socket = triesSocket ? platform.openSocket(target, eventsOf('socket')) : undefined
    if (socket) attempts.set('socket', socket.terminate)
    else startStream()
    return {
      ping() {},
      setPaused() {},
      terminate() {
        clearTimeout(timer)
        end('socket')
        end('stream')
      },
    }
  }
}
