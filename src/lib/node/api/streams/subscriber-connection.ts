/**
 * Streams executed batches to one subscriber, in this node's order and as fast as the subscriber
 * reads them. Batches are read from the journal when their turn comes, so a slow subscriber needs
 * no queue. A subscriber that stops responding is dropped.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { Id } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import {
  CURSOR_ID_DIGITS,
  cursorText,
  historyBits,
  historyText,
  MAX_PARTIAL_BATCHES,
} from '../../../protocol/contract/cursor.js'
import type { KeyFilter } from '../../../protocol/contract/key-filter.js'
import type { EndOfBatch } from '../../../protocol/contract/proofs.js'
import { formatWatermark } from '../../../protocol/contract/session-token.js'
import type { Batch } from '../../../protocol/model/transaction.js'
import { OWN_WORK } from '../../../system/caller.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import { type NodeState, type SharedBatchFields, transactionResponse, withContent } from '../reads/response-builders.js'
import { API_LIMITS } from '../request-validation.js'
import { findCoveredDuplicates } from './covered-duplicates.js'
import { type BatchProofs, isAppliedAt } from './prove-batches-for-subscribers.js'
import type { EndReason, SubscriberChannel, SubscriberMessage } from './subscriber-channel.js'
import type { ResumePoint } from './subscription-resume-point.js'

/** How many batches a subscriber reads before it waits for its next turn. */
const BATCHES_PER_TURN = 20
/** For how many batches proofs are requested in advance, so that they share certificates. */
const PROOFS_AHEAD = 32
/** A subscriber is dropped when it has not responded to this many pings in a row. */
const MAX_UNANSWERED_PINGS = 2

/** The cache of results is emptied when it has this many characters. */
const MAX_CACHED_LENGTH = 8 * 1024 * 1024

/** Formats results, and caches those of one batch so that subscribers who keep up share them. */
export class ResultLines {
  #batchId: Id | undefined
  readonly #lines = new Map<Id, string>()
  #length = 0
  readonly #shared = new Map<Id, SharedBatchFields>()

  /** With `isBrief`, results do not say what their transactions were. */
  constructor(
    private readonly state: NodeState,
    private readonly isBrief: boolean,
  ) {}

  /** Returns the message for a transaction. `extra` holds fields for one subscriber only. */
  of(batchId: Id, txId: Id, extra?: object): string {
    if (batchId !== this.#batchId || this.#length > MAX_CACHED_LENGTH) {
      this.#batchId = batchId
      this.#length = 0
      this.#lines.clear()
      this.#shared.clear()
    }
    let line = this.#lines.get(txId)
    if (line === undefined) {
      const result = transactionResponse(this.state, txId, this.#shared)
      line = JSON.stringify(this.isBrief ? result : withContent(this.state, result))
      this.#lines.set(txId, line)
      this.#length += line.length
    }
    return extra ? `${line.slice(0, -1)},${JSON.stringify(extra).slice(1)}` : line
  }
}

/** What a subscriber has asked for, and the parts of the node that supply it. */
export interface SubscriberOptions {
  state: NodeState
  lines: ResultLines
  proofs: BatchProofs | undefined
  filter: KeyFilter | undefined
  /** For each partly received batch of the subscriber's cursor, the last index that it has. */
  partial: Map<string, number>
  /** Called with errors that are not the subscriber's fault. */
  failed: (error: unknown) => void
}

/** The state of one subscription on the node's side. */
export class SubscriberConnection {
  readonly #backlog: Iterator<number, undefined>
  #next: number
  /** The next batches to send, each with its last message if the subscriber asked for proofs. */
  readonly #ahead: { position: number; end: Promise<EndOfBatch | undefined> | undefined }[] = []
  #received: ResumePoint['received']
  /** Runs while the cursor covers batches that the filter skipped since the last message. */
  #cursorTimer: NodeJS.Timeout | undefined
  /** The transactions without keys that the cursor covers in another batch. Found when first needed. */
  #duplicates: ReadonlySet<Id> | undefined
  #isSending = false
  #unansweredPings = 0

  constructor(
    private readonly channel: SubscriberChannel,
    private readonly options: SubscriberOptions,
    private readonly start: ResumePoint,
  ) {
    const { backlog, next, received } = start
    this.#backlog = backlog.values()
    this.#next = next
    this.#received = received
    channel.onAlive(() => {
      this.#unansweredPings = 0
    })
    this.#sendCursor()
    this.wake()
  }

  /** Sends the executed batches that the subscriber lacks, unless that is already in progress. */
  wake(): void {
    if (this.#isSending) return
    this.#isSending = true
    this.#sendBatches().catch((error: unknown) => {
      this.options.failed(error)
      this.channel.terminate()
    })
  }

  /** Pings the subscriber, or drops it if it has not responded to the previous pings. */
  ping(): void {
    if (this.#unansweredPings++ >= MAX_UNANSWERED_PINGS) this.channel.terminate()
    else this.channel.ping()
  }

  /** Ends the subscription and tells the subscriber why. */
  close(reason: EndReason, message: string): void {
    if (this.#cursorTimer) this.#sendCursor()
    this.channel.close(reason, message)
  }

  /** Takes the next batches that the subscriber lacks, and requests their proofs. */
  #lookAhead(): void {
    const { state, proofs, filter, failed } = this.options
    while (this.#ahead.length < (proofs ? PROOFS_AHEAD : 1)) {
      const position =
        this.#backlog.next().value ?? (this.#next < state.executor.executedBatches ? this.#next++ : undefined)
      if (position === undefined) return
      this.#ahead.push({ position, end: proofs?.at(position, filter)?.catch((error: unknown) => void failed(error)) })
    }
  }

  async #sendBatches(): Promise<void> {
    const { channel } = this
    for (let count = 1; channel.isOpen; count++) {
      this.#lookAhead()
      const next = this.#ahead.shift()
      if (!next) break
      if (this.#mayHaveDuplicates(next.position)) {
        const { state, proofs } = this.options
        this.#duplicates ??= await findCoveredDuplicates(state, this.start, () => channel.isOpen)
        if (this.#duplicates.size > 0) next.end = proofs?.at(next.position, undefined, this.#duplicates)
      }
      for (const message of this.#messagesAt(next.position, next.end && (await next.end))) {
        this.#stopCursorTimer()
        if (channel.bufferedBytes + message.text.length <= API_LIMITS.subscriberBytes) channel.send(message)
        else await this.#sendAndDrain(message)
        if (!channel.isOpen) return
      }
      if (count % BATCHES_PER_TURN === 0) await awaitTurn(OWN_WORK)
    }
    this.#isSending = false
  }

  /** Whether a batch has a transaction without keys that the cursor may cover in another batch. */
  #mayHaveDuplicates(position: number): boolean {
    const { state, filter } = this.options
    if (filter || position >= this.start.next || this.#duplicates?.size === 0) return false
    const known = state.journal.get(state.journal.logs.idAt(position) ?? '')
    return known?.batch.transactions.some(({ deps }) => deps.length === 0) === true
  }

  /**
   * Resolves when the message and all earlier ones have left the buffer, or the connection ends.
   */
  async #sendAndDrain(message: SubscriberMessage): Promise<void> {
    await new Promise<void>((resolve) => this.channel.send(message, () => resolve()))
    // On a slow link, pings queue behind the data, so a draining buffer counts as a sign of life.
    this.#unansweredPings = 0
    await yieldToEventLoop()
  }

  /** Yields the messages of the batch at a position, and advances the cursor past that batch. */
  *#messagesAt(position: number, end: EndOfBatch | undefined): Iterable<SubscriberMessage> {
    const { state, lines, proofs, filter, partial } = this.options
    const [batchId] = state.journal.logs.from(position, position + 1)
    const batch = batchId === undefined ? undefined : state.journal.get(batchId)?.batch
    const isSkipped = batch !== undefined && filter !== undefined && !filter(batch.keys)
    if (!batch || (proofs && !end && !isSkipped)) return this.#passPruned(position)
    const wanted = isSkipped ? [] : this.#wantedIn(batch, position)
    const last = end ? undefined : wanted.pop()
    const cursor = end ? undefined : this.#cursorInsideBatch()
    for (const { txId, index } of wanted) {
      // A proof covers its batch as a whole, so a subscriber with proofs never resumes inside one.
      if (!end) dropOldest(partial.set(prefixOf(batch), index), MAX_PARTIAL_BATCHES)
      yield { type: 'transaction', text: lines.of(batch.id, txId), cursor }
    }
    this.#pass(batch, position)
    if (last) yield this.#withCursor('transaction', (fields) => lines.of(batch.id, last.txId, fields))
    else if (end) yield this.#withCursor('proof', (fields) => JSON.stringify({ ...end, ...fields }))
    // Otherwise the cursor of a subscriber to a quiet key would age until it is pruned.
    else if (filter) this.#cursorTimer ??= setTimeout(() => this.#sendCursor(), API_LIMITS.filteredCursorMs).unref()
  }

  /** Returns the transactions of a batch that pass the filter and that the subscriber lacks. */
  #wantedIn(batch: Batch, position: number): { txId: Id; index: number }[] {
    const { state, proofs, filter, partial } = this.options
    const lastReceived = (proofs ? undefined : partial.get(prefixOf(batch))) ?? -1
    const { txIds, transactions } = batch
    const duplicates = position < this.start.next ? this.#duplicates : undefined
    return txIds
      .map((txId, index) => ({ txId, index }))
      .filter(({ index }) => index > lastReceived && (filter?.(transactions[index]?.deps ?? []) ?? true))
      .filter(({ txId, index }) => isAppliedAt(state, batch, index) && !duplicates?.has(txId))
  }

  /** Moves the cursor past a batch. */
  #pass(batch: Batch, position: number): void {
    this.options.partial.delete(prefixOf(batch))
    if (!this.#received) return
    const { executor } = this.options.state
    const { reached, history } = this.#received
    // The node's own watermark also covers skipped batches and the end of an epoch.
    const own = position === executor.executedBatches - 1 && executor.reached
    this.#received = { reached: own || reached.with(batch), history: history ^ historyBits(batch.id) }
  }

  /** Ends the subscription at a pruned batch, unless that batch had nothing to send. */
  #passPruned(position: number): void {
    // The executor does not announce a batch of duplicates, so it may be pruned before its turn.
    const applied = this.options.state.executor.appliedAt(position)
    if (!applied || this.options.proofs || applied.txIds.length + applied.placeless.length > 0)
      this.close('pruned', 'this node pruned a batch before the subscriber had read it')
    else if (this.#received) this.#received.history ^= historyBits(applied.batchId)
  }

  #sendCursor(): void {
    this.#stopCursorTimer()
    if (this.#received && this.channel.isOpen) this.channel.send(this.#withCursor('cursor', JSON.stringify))
  }

  #stopCursorTimer(): void {
    clearTimeout(this.#cursorTimer)
    this.#cursorTimer = undefined
  }

  /** Builds a message that carries the current cursor, if the subscriber asked for cursors. */
  #withCursor(type: SubscriberMessage['type'], textOf: (fields: object | undefined) => string): SubscriberMessage {
    const fields = this.#cursorFields()
    const { partial } = this.options
    return { type, text: textOf(fields), cursor: fields && (() => cursorText({ ...fields, partial })) }
  }

  /**
   * Returns a function that formats the cursor inside the next batch. Only event streams call it.
   */
  #cursorInsideBatch(): () => string {
    let fields: { reached: string; history: string } | undefined
    return () => {
      fields ??= this.#cursorFields()
      return fields ? cursorText({ ...fields, partial: this.options.partial }) : ''
    }
  }

  #cursorFields(): { reached: string; history: string } | undefined {
    const received = this.#received
    return received && { reached: formatWatermark(received.reached), history: historyText(received.history) }
  }
}

function prefixOf({ id }: Batch): string {
  return id.slice(0, CURSOR_ID_DIGITS)
}
