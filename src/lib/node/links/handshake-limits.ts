/**
 * Limits how long an unauthenticated connection may last and how many bytes it may send. Bytes are
 * counted on the socket, because the WebSocket would buffer a whole message of the maximum size
 * before delivering it.
 */
import type { Socket } from 'node:net'
import type { RawData, WebSocket } from 'ws'
import { HANDSHAKE_BYTES } from './handshake.js'
import { CLOSE_CODES, closeWithReason } from './websocket-link.js'

/**
 * The allowance for WebSocket overhead during a handshake, in bytes: the headers and masks of at
 * most three frames, and pings.
 */
const OVERHEAD_BYTES = 256

/**
 * Selects the unfinished handshake that has to make room: the oldest one of the source that has the
 * most, so that a flood displaces only itself. `pending` lists the oldest first.
 */
export function selectDisplaced<T>(pending: readonly T[], sourceOf: (one: T) => unknown): T | undefined {
  const counts = new Map<unknown, number>()
  for (const source of pending.map(sourceOf)) counts.set(source, (counts.get(source) ?? 0) + 1)
  const most = Math.max(...counts.values())
  return pending.find((one) => counts.get(sourceOf(one)) === most)
}

export interface GuardOptions {
  limitMs: number
  /**
   * Handles a handshake message. If it throws, the connection is closed with the error's message as
   * the reason.
   */
  message(bytes: Uint8Array): void
  /** Called once, with a human-readable reason, if the connection ends before `release`. */
  ended(reason: string): void
}

/** Guards one connection from its opening until its handshake completes. */
export class HandshakeGuard {
  readonly #webSocket: WebSocket
  readonly #socket: Socket
  readonly #options: GuardOptions
  readonly #timer: NodeJS.Timeout
  #bytes: number
  #isFinished = false

  /** `initialBytes` is the number of bytes that arrived together with the upgrade request. */
  constructor(webSocket: WebSocket, socket: Socket, initialBytes: number, options: GuardOptions) {
    this.#webSocket = webSocket
    this.#socket = socket
    this.#options = options
    this.#bytes = initialBytes
    this.#timer = setTimeout(() => this.abort(`no handshake within ${options.limitMs} ms`), options.limitMs)
    socket.on('data', this.#onData)
    webSocket.on('message', this.#onMessage)
    webSocket.on('close', this.#onClose)
  }

  /** Removes the byte limit. Call this once the other side is authenticated. */
  removeByteLimit(): void {
    this.#socket.off('data', this.#onData)
  }

  /** Removes all limits. Call this once the handshake has completed. */
  release(): void {
    this.removeByteLimit()
    this.#finish()
  }

  /** Closes the connection and sends the reason to the other side. The byte limit still applies. */
  reject(reason: string): void {
    if (this.#isFinished) return
    this.#finish()
    closeWithReason(this.#webSocket, CLOSE_CODES.refused, reason)
    this.#options.ended(reason)
  }

  /** Terminates the connection immediately, without sending the reason. */
  abort(reason: string): void {
    this.#webSocket.terminate()
    if (this.#isFinished) return
    this.#finish()
    this.#options.ended(reason)
  }

  #finish(): void {
    this.#isFinished = true
    clearTimeout(this.#timer)
    this.#webSocket.off('message', this.#onMessage)
    this.#webSocket.off('close', this.#onClose)
  }

  readonly #onData = (chunk: Uint8Array): void => {
    this.#bytes += chunk.length
    if (this.#bytes > HANDSHAKE_BYTES + OVERHEAD_BYTES)
      this.abort(`received more than ${HANDSHAKE_BYTES} bytes before the handshake completed`)
  }

  readonly #onMessage = (data: RawData, isBinary: boolean): void => {
    try {
      if (!isBinary || !(data instanceof Uint8Array))
        throw new Error('expected a binary handshake message, but received text')
      this.#options.message(new Uint8Array(data))
    } catch (error) {
      this.reject((error as Error).message)
    }
  }

  readonly #onClose = (code: number, reason: Buffer): void => {
    if (this.#isFinished) return
    this.#finish()
    this.#options.ended(reason.length > 0 ? reason.toString() : `closed with code ${code}`)
  }
}
