/**
 * The WebSocket of the API: who may subscribe, and what each subscriber is told of a batch that is
 * executed. `placed-subscriber.ts` has those that go on from a place.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import type { Id } from '../../base/bytes.js'
import type { Reached } from '../../core/model/reached.js'
import { answer } from '../links/accepting.js'
import { type OfBatch, type Subject, transactionAnswer } from './answers.js'
import { API_LIMITS, errorAnswer, Refusal } from './http-guard.js'
import { PlacedSubscriber, placeOf, push } from './placed-subscriber.js'

export interface SubscriberOptions {
  subject: Subject
  /** Throws if this caller may not subscribe now. */
  check: (request: IncomingMessage) => void
  /** Called with errors that are no caller's fault. */
  failed: (error: unknown) => void
}

export class Subscribers {
  readonly #webSockets = new WebSocketServer({
    noServer: true,
    maxPayload: 1024,
    perMessageDeflate: false,
    clientTracking: true,
  })
  /** Subscribers that go on from a place. */
  readonly #placed = new WeakMap<WebSocket, PlacedSubscriber>()
  readonly #unsubscribe: () => void

  constructor(private readonly options: SubscriberOptions) {
    this.#unsubscribe = options.subject.executor.subscribe((txIds) => this.#publish(txIds))
  }

  /** Ends all present subscriptions. */
  end(reason: string): void {
    for (const socket of this.#webSockets.clients) socket.close(1001, reason)
  }

  /** Ends them, and takes no more. */
  close(): void {
    this.#unsubscribe()
    this.end('it stops')
    this.#webSockets.close()
  }

  /** Makes a caller a subscriber, or refuses it. */
  take(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { subject, check, failed } = this.options
    const subscribers = this.#webSockets.clients.size
    let after: Reached | undefined
    try {
      check(request)
      if (subscribers >= API_LIMITS.subscribers) throw new Refusal(503, `there are ${subscribers} subscribers already`)
      after = placeOf(subject, new URL(request.url ?? '', 'http://127.0.0.1').searchParams.get('after'))
    } catch (error) {
      const { status } = errorAnswer(error)
      answer(socket, `${status} Refused`)
      return
    }
    this.#webSockets.handleUpgrade(request, socket, head, (subscriber) => {
      // Subscribers only listen. Whatever they do wrong ends their connection alone.
      subscriber.on('error', () => subscriber.terminate())
      if (!after) return
      const placed = new PlacedSubscriber(subscriber, subject, after)
      this.#placed.set(subscriber, placed)
      placed.start().catch((error: unknown) => {
        failed(error)
        subscriber.terminate()
      })
    })
  }

  #publish(txIds: readonly Id[]): void {
    if (this.#webSockets.clients.size === 0) return
    const { subject } = this.options
    const batches = new Map<Id, OfBatch>()
    const batchId = subject.executor.outcome(txIds[0] ?? '')?.batchId
    let lines: string[] | undefined
    for (const subscriber of this.#webSockets.clients) {
      const placed = this.#placed.get(subscriber)
      if (placed && batchId) placed.executed(batchId)
      if (placed) continue
      lines ??= txIds.map((txId) => `${JSON.stringify(transactionAnswer(subject, txId, batches))}\n`)
      for (const line of lines) push(subscriber, line)
    }
  }
}
