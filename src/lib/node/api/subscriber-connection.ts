/**
 * Streams executed batches to one subscriber, in this node's order and as fast as the subscriber
 * reads them. Batches are read from the journal when their turn comes, so a slow subscriber needs
 * no queue. A subscriber that stops responding is dropped.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { WebSocket } from 'ws'
import type { Id } from '../../base/bytes.js'
import { formatWatermark } from '../execution/session-token-format.js'
import { historyBits, historyText } from '../execution/subscription-cursor.js'
import type { BatchProofs } from './prove-batches-for-subscribers.js'
import type { EndOfBatch } from './proved-responses.js'
import { API_LIMITS } from './request-validation.js'
import { type NodeState, type SharedBatchFields, transactionResponse } from './response-builders.js'
import type { ResumePoint } from './subscription-resume-point.js'

/** The WebSocket close codes with which a node ends a subscription. */
export const CLOSE_CODES = { goingAway: 1001, revoked: 1008, pruned: 4410 } as const
/** The longest reason that the WebSocket protocol allows in a close frame. */
const MAX_CLOSE_REASON_BYTES = 123
/** How many batches are sent before yielding to the event loop. */
const BATCHES_PER_TURN = 20
/** For how many batches proofs are requested in advance, so that they share certificates. */
const PROOFS_AHEAD = 32
/** A subscriber is dropped when it has not responded to this many pings in a row. */
const MAX_UNANSWERED_PINGS = 2

/** Formats results, and caches those of one batch so that subscribers who keep up share them. */
export class ResultLines {
  #batchId: Id | undefined
  readonly #lines = new Map<Id, string>()
  readonly #shared = new Map<Id, SharedBatchFields>()

  constructor(private readonly state: NodeState) {}

  /** Returns the message for a transaction. `extra` holds fields for one subscriber only. */
  of(batchId: Id, txId: Id, extra?: object): string {
    if (batchId !== this.#batchId) {
      this.#batchId = batchId
      this.#lines.clear()
      this.#shared.clear()
    }
    const cached = extra ? undefined : this.#lines.get(txId)
    if (cached !== undefined) return cached
    const line = `${JSON.stringify({ ...transactionResponse(this.state, txId, this.#shared), ...extra })}\n`
    if (!extra) this.#lines.set(txId, line)
    return line
  }
}

/** The state of one subscription on the node's side. */
export class SubscriberConnection {
  readonly #backlog: Iterator<number, undefined>
  #next: number
  /** The next batches to send, each with its last message if the subscriber asked for proofs. */
  readonly #ahead: { position: number; end: Promise<EndOfBatch | undefined> | undefined }[] = []
  #received: ResumePoint['received']
  #isSending = false
  #unansweredPings = 0

  /** `failed` is called with errors that are not the subscriber's fault. */
  constructor(
    private readonly socket: WebSocket,
    private readonly node: {
      state: NodeState
      lines: ResultLines
      proofs: BatchProofs | undefined
      failed: (error: unknown) => void
    },
    { backlog, next, received }: ResumePoint,
  ) {
    this.#backlog = backlog.values()
    this.#next = next
    this.#received = received
    socket.on('error', () => socket.terminate())
    socket.on('pong', () => {
      this.#unansweredPings = 0
    })
    // At most one pong is queued, so a subscriber that pings without reading cannot fill memory.
    let isPongQueued = false
    socket.on('ping', (data) => {
      this.#unansweredPings = 0
      if (isPongQueued) return
      isPongQueued = true
      socket.pong(data, false, () => {
        isPongQueued = false
      })
    })
    if (received) socket.send(JSON.stringify(this.#cursorFields()))
    this.wake()
  }

  /** Sends the executed batches that the subscriber lacks, unless that is already in progress. */
  wake(): void {
    if (this.#isSending) return
    this.#isSending = true
    this.#sendBatches().catch((error: unknown) => {
      this.node.failed(error)
      this.socket.terminate()
    })
  }

  /** Pings the subscriber, or drops it if it has not responded to the previous pings. */
  ping(): void {
    if (this.#unansweredPings++ >= MAX_UNANSWERED_PINGS) this.socket.terminate()
    else this.socket.ping()
  }

  /** Ends the subscription and tells the subscriber why. */
  close(code: number, reason: string): void {
    const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(MAX_CLOSE_REASON_BYTES))
    this.socket.close(code, reason.slice(0, read))
  }

  get #isOpen(): boolean {
    return this.socket.readyState === this.socket.OPEN
  }

  /** Takes the next batches that the subscriber lacks, and requests their proofs. */
  #lookAhead(): void {
    const { state, proofs, failed } = this.node
    while (this.#ahead.length < (proofs ? PROOFS_AHEAD : 1)) {
      const position =
        this.#backlog.next().value ?? (this.#next < state.executor.executedBatches ? this.#next++ : undefined)
      if (position === undefined) return
      this.#ahead.push({ position, end: proofs?.at(position)?.catch((error: unknown) => void failed(error)) })
    }
  }

  async #sendBatches(): Promise<void> {
    for (let count = 1; this.#isOpen; count++) {
      this.#lookAhead()
      const next = this.#ahead.shift()
      if (!next) break
      for (const line of this.#linesAt(next.position, next.end && (await next.end))) {
        if (this.socket.bufferedAmount + line.length <= API_LIMITS.subscriberBytes) this.socket.send(line)
        else await this.#sendAndDrain(line)
        if (!this.#isOpen) return
      }
      if (count % BATCHES_PER_TURN === 0) await yieldToEventLoop()
    }
    this.#isSending = false
  }

  /** Resolves when the line and all earlier ones have left the buffer, or the connection ends. */
  async #sendAndDrain(line: string): Promise<void> {
    await new Promise((resolve) => this.socket.send(line, resolve))
    // On a slow link, pings queue behind the data, so a draining buffer counts as a sign of life.
    this.#unansweredPings = 0
    await yieldToEventLoop()
  }

  /** Yields the messages of the batch at a position, and advances the cursor past that batch. */
  *#linesAt(position: number, end: EndOfBatch | undefined): Iterable<string> {
    const { journal, executor } = this.node.state
    const [batchId] = journal.logs.from(position, position + 1)
    const batch = batchId === undefined ? undefined : journal.get(batchId)?.batch
    if (batchId === undefined || !batch || (this.node.proofs && !end)) {
      // The executor does not announce a batch of duplicates, so it may be pruned before its turn.
      const applied = executor.appliedAt(position)
      if (!applied || this.node.proofs || applied.txIds.length + applied.placeless.length > 0)
        this.close(CLOSE_CODES.pruned, 'this node pruned a batch before the subscriber had read it')
      else if (this.#received) this.#received.history ^= historyBits(applied.batchId)
      return
    }
    if (this.#received) {
      const { reached, history } = this.#received
      // The node's own watermark also covers skipped batches and the end of an epoch.
      const own = position === executor.executedBatches - 1 && executor.reached
      this.#received = { reached: own || reached.with(batch), history: history ^ historyBits(batchId) }
    }
    const cursor = this.#cursorFields()
    const txIds = batch.txIds.filter((txId) => executor.outcome(txId)?.batchId === batchId)
    for (const [i, txId] of txIds.entries())
      yield this.node.lines.of(batchId, txId, i === txIds.length - 1 && !end ? cursor : undefined)
    if (end) yield `${JSON.stringify({ ...end, ...cursor })}\n`
  }

  #cursorFields(): { reached: string; history: string } | undefined {
    const received = this.#received
    return received && { reached: formatWatermark(received.reached), history: historyText(received.history) }
  }
}
