/**
 * Disconnects users and unauthenticated clients who flood a connection with input that no rate limit
 * counts (reference/limits.md, *Connections*). Node.js parses up to 2 MiB of each connection in one
 * turn of the event loop. In tiny pieces, that delays every other caller and vote by about 250 ms.
 */
import { IncomingMessage, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { connectionOf } from './connection-limit.js'

/** A body may arrive in `free` pieces, and in one more for each `bytes` of its length. */
const PIECES = { free: 256, bytes: 256 }
const MAX_UNDISPATCHED = 4
/** A watcher needs to send only pings and pongs. */
const FRAMES = { bytes: 4096, periodMs: 30_000 }

/** Node.js itself refuses a request without `Host`, or with an unknown `Expect`. */
const undispatched = new WeakMap<Socket, number>()

/** Its server needs `limitFloods`. */
export class LimitedRequest extends IncomingMessage {
  #piecesLeft = PIECES.free

  constructor(socket: Socket) {
    super(socket)
    const count = (undispatched.get(socket) ?? 0) + 1
    undispatched.set(socket, count)
    if (count > MAX_UNDISPATCHED) socket.destroy()
  }

  override push(piece: Buffer | null): boolean {
    if (piece) this.#piecesLeft += piece.length / PIECES.bytes - 1
    // Services are exempt, because some JSON encoders send each value as a chunk.
    if (this.#piecesLeft >= 0 || connectionOf(this)?.caller.type === 'service') return super.push(piece)
    // A later piece must not complete a body that has a gap.
    this.#piecesLeft = Number.NEGATIVE_INFINITY
    this.socket.destroy()
    return false
  }
}

export function limitFloods(server: Server): void {
  server.on('request', (request, response) => {
    undispatched.set(request.socket, 0)
    if (request.headers['content-length'] === undefined && request.headers['transfer-encoding'] === undefined) return
    // Node.js would discard a body that nobody has begun to read, without calling `push`.
    request.read(0)
    response.once('finish', () => request.resume())
  })
}

/** Call this only once the WebSocket is open, or that would miss the first frames. */
export function limitFrames(socket: Socket): void {
  let [bytes, since] = [0, performance.now()]
  socket.on('data', ({ length }) => {
    if (performance.now() - since > FRAMES.periodMs) [bytes, since] = [0, performance.now()]
    bytes += length
    if (bytes > FRAMES.bytes) socket.destroy()
  })
}
