/** Carries a subscription as Server-Sent Events (api.md, *Server-Sent Events*). */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { RequestHead } from '../request-validation.js'
import type { EndReason, SubscriberChannel, SubscriberMessage } from './subscriber-channel.js'

const EVENT_STREAM_TYPE = 'text/event-stream'
/** How long an `EventSource` waits before it reconnects, in milliseconds. */
const RETRY_MS = 1_000

/** Whether a request asks for Server-Sent Events by its path. */
export function isEventsRequest({ url = '' }: RequestHead): boolean {
  return /^(https?:\/\/[\w.:[\]-]+)?\/api\/(events|watch)(\?|$)/.test(url)
}

/** Returns the id of the last event that a reconnecting subscriber has received. */
export function lastEventIdOf({ headers }: IncomingMessage): string | undefined {
  return String(headers['last-event-id'] ?? '') || undefined
}

/**
 * Sends a temporary refusal as a stream that ends at once, if the caller is an `EventSource`. It
 * would never reconnect after an error status. Returns whether the refusal was sent.
 */
export function refuseWithEvent(response: ServerResponse, status: number, message: string): boolean {
  const { req: request } = response
  const isEventSource = isEventsRequest(request) && request.headers.accept?.includes(EVENT_STREAM_TYPE)
  if (!isEventSource || (status !== 503 && status !== 429) || response.headersSent) return false
  new EventStreamChannel(response).close('unavailable', message)
  return true
}

/** A response that stays open. Its headers are sent when it is constructed. */
export class EventStreamChannel implements SubscriberChannel {
  /** Resolves when nothing more will be sent. */
  readonly ended: Promise<void>
  #onEnded = () => {}
  #onAlive = () => {}

  constructor(private readonly response: ServerResponse) {
    this.ended = new Promise((resolve) => {
      this.#onEnded = resolve
    })
    response.once('close', this.#onEnded)
    response.writeHead(200, {
      'content-type': `${EVENT_STREAM_TYPE}; charset=utf-8`,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      // Keeps nginx from holding events back.
      'x-accel-buffering': 'no',
      connection: 'close',
    })
    // Every stream repeats the subscriber's id first, or some clients would forget it.
    const id = lastEventIdOf(response.req)
    response.write(`retry: ${RETRY_MS}\n${id === undefined ? '' : `id: ${id}\n`}`)
  }

  get isOpen(): boolean {
    return !this.response.writableEnded && !this.response.destroyed
  }

  get bufferedBytes(): number {
    return this.response.writableLength
  }

  send({ type, text, cursor }: SubscriberMessage, flushed?: () => void): void {
    const name = type === 'transaction' || type === 'value' ? '' : `event: ${type}\n`
    this.#write(`${name}${cursor ? `id: ${cursor()}\n` : ''}data: ${text}\n\n`, flushed)
  }

  /** The subscriber cannot respond, so a ping counts as answered once it has left the buffer. */
  ping(): void {
    this.#write(': ping\n\n', this.#onAlive)
  }

  onAlive(listener: () => void): void {
    this.#onAlive = listener
  }

  close(reason: EndReason, message: string): void {
    if (this.isOpen) this.response.end(`event: end\ndata: ${JSON.stringify({ reason, message })}\n\n`)
    this.#onEnded()
  }

  terminate(): void {
    this.response.destroy()
  }

  #write(text: string, flushed?: () => void): void {
    if (this.isOpen) this.response.write(text, flushed)
    else flushed?.()
  }
}
