/** Carries a subscription over a WebSocket (api.md, *WebSocket*). */
import type { WebSocket } from 'ws'
import type { EndReason, SubscriberChannel, SubscriberMessage } from './subscriber-channel.js'

const CLOSE_CODES: Readonly<Record<EndReason, number>> = { unavailable: 1001, revoked: 1008, pruned: 4410 }
/** The longest reason that the WebSocket protocol allows in a close frame. */
const MAX_CLOSE_REASON_BYTES = 123

export class WebSocketChannel implements SubscriberChannel {
  constructor(private readonly socket: WebSocket) {
    socket.on('error', () => socket.terminate())
    // At most one pong is queued, so a subscriber that pings without reading cannot fill memory.
    let isPongQueued = false
    socket.on('ping', (data) => {
      if (isPongQueued) return
      isPongQueued = true
      socket.pong(data, false, () => {
        isPongQueued = false
      })
    })
  }

  get isOpen(): boolean {
    return this.socket.readyState === this.socket.OPEN
  }

  get bufferedBytes(): number {
    return this.socket.bufferedAmount
  }

  send({ type, text }: SubscriberMessage, flushed?: () => void): void {
    this.socket.send(type === 'cursor' ? text : `${text}\n`, flushed)
  }

  ping(): void {
    this.socket.ping()
  }

  onAlive(listener: () => void): void {
    this.socket.on('ping', listener).on('pong', listener)
  }

  close(reason: EndReason, message: string): void {
    const { read } = new TextEncoder().encodeInto(message, new Uint8Array(MAX_CLOSE_REASON_BYTES))
    this.socket.close(CLOSE_CODES[reason], message.slice(0, read))
  }

  terminate(): void {
    this.socket.terminate()
  }
}
