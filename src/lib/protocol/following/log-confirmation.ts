/**
 * Log confirmation for peers (protocol/peers.md). A peer delivers a batch to its state machine only
 * after enough signers report the same log head for each of the batch's keys. This file tracks the
 * unconfirmed batches, requests log heads from signers, and counts their reports.
 */

import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { ExecutedBatch } from '../core/events-and-effects.js'
import type { NodeContext } from '../core/node-context.js'
import type { LogSegment } from '../core/ordering/key-log-segment.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The number of messages in which a signer is asked for log heads at one time. */
const REQUESTS_PER_ROUND = 8

export interface ConfirmationEvents {
  /** Returns the signers from which the peer may request log heads. */
  signers(): Iterable<number>
  /** Returns how many of the signers that the peer follows can be Byzantine. */
  byzantineBound(): number
  /** Called when a batch is confirmed. Batches that share a key are confirmed in log order. */
  confirmed(executed: ExecutedBatch): void
  /** Called when more signers than can be Byzantine report a log that conflicts with the peer's. */
  contradicted(signers: readonly number[]): void
}

/**
 * Whether a batch must wait for an earlier one, whatever their keys. A reconfiguration conflicts
 * with every batch, which the heights of keys do not show (PEER-9).
 */
function mustWaitFor({ batch }: ExecutedBatch, earlier: ExecutedBatch): boolean {
  return isReconfiguration(batch.keys) || batch.epoch > earlier.batch.epoch
}

export class Confirmations {
  readonly #ctx: NodeContext
  readonly #needed: number
  readonly #events: ConfirmationEvents
  readonly #deliversInOrder: boolean
  /** Batches that the peer has ordered but not yet delivered, in local log order. */
  #waiting: ExecutedBatch[] = []
  /** While the log is rebuilt, the delivered batches that it has not ordered again yet. */
  #delivered = new Set<Id>()
  /**
   * The height of the last delivered batch, for each key whose log may end elsewhere: the keys of
   * waiting batches, and those of a discarded log, for which the head is kept as well.
   */
  #deliveredTips = new Map<string, { height: number; head?: string }>()
  /** Whether a batch was delivered since the last request for log heads. */
  #hasProgressed = false
  /** For each key and signer, the height up to which the signer's log matches the local log. */
  #matchingReports = new Map<string, Map<number, number>>()
  /**
   * For each key and signer, the lowest height at which the signer reported a different log head.
   */
  #conflictingReports = new Map<string, Map<number, number>>()
  /** The last key of the previous request for log heads. The next request starts after it. */
  #lastRequestedKey = ''

  constructor(ctx: NodeContext, needed: number, events: ConfirmationEvents, deliversInOrder = false) {
    this.#ctx = ctx
    this.#needed = needed
    this.#events = events
    this.#deliversInOrder = deliversInOrder
  }

  /**
   * Continues the work of the previous epoch, and forgets what concerns only pruned batches. The
   * reports are not taken over, because the indexes of the signers may have changed.
   */
  takeOver(previous: Confirmations): void {
    const { logs } = this.#ctx.journal
    this.#waiting = previous.#waiting
    this.#delivered = previous.#delivered
    this.#deliveredTips = previous.#deliveredTips
    // Without its tip, a key would count as delivered up to the end of its log.
    const awaited = new Set(this.#waiting.flatMap(({ heights }) => [...heights.keys()]))
    for (const [key, { height }] of this.#deliveredTips)
      if (!awaited.has(key) && logs.acrossRestarts.isDiscarded(height)) this.#deliveredTips.delete(key)
  }

  /** The number of batches that are ordered but not yet confirmed. */
  get waiting(): number {
    return this.#waiting.length
  }

  /** The number of delivered batches that a rebuild has yet to order again. */
  get discarded(): number {
    return this.#delivered.size
  }

  isDelivered(batchId: Id): boolean {
    return this.#ctx.journal.isExecuted(batchId) && !this.#waiting.some(({ batch }) => batch.id === batchId)
  }

  /** The height up to which the batches of a key are delivered. */
  heightOf(key: string): number {
    const { offset, store } = this.#segmentOf(this.#waiting[0])
    return Math.max(offset, this.#deliveredTips.get(key)?.height ?? offset + store.heightOf(key))
  }

  /** Returns the segment of the key logs that holds a batch, or else the last one. */
  #segmentOf(executed: ExecutedBatch | undefined): LogSegment {
    const { logs } = this.#ctx.journal
    return logs.segmentAt((executed && logs.positionOf(executed.batch.id)) ?? logs.count)
  }

  /** Records that a batch is delivered, now or before a restart. */
  markDelivered({ heights }: ExecutedBatch): void {
    for (const [key, height] of heights)
      if (height === this.#ctx.journal.logs.acrossRestarts.heightOf(key)) this.#deliveredTips.delete(key)
      else this.#deliveredTips.set(key, { height })
  }

  /**
   * Queues a newly ordered batch for confirmation. If the log was rebuilt, a batch that was
   * delivered earlier is not delivered again. If the rebuilt log puts another batch before it, all
   * later batches on its keys wait indefinitely, because a state machine cannot undo what it
   * executed.
   */
  onBatchOrdered(executed: ExecutedBatch): void {
    if (this.#delivered.delete(executed.batch.id)) return
    this.#waiting.push(executed)
    for (const [key, height] of executed.heights)
      if (!this.#deliveredTips.has(key))
        this.#deliveredTips.set(key, { height: Math.min(height - 1, this.heightOf(key)) })
  }

  /** Delivers the batches that are confirmed, and schedules a request about the others. */
  deliverConfirmed(): void {
    let oldestKept: ExecutedBatch | undefined
    this.#waiting = this.#waiting.filter((executed) => {
      const mustWait = oldestKept && (this.#deliversInOrder || mustWaitFor(executed, oldestKept))
      if (mustWait || !this.#isConfirmed(executed)) {
        oldestKept ??= executed
        return true
      }
      this.markDelivered(executed)
      this.#hasProgressed = true
      this.#events.confirmed(executed)
      for (const [key, height] of executed.heights) this.#suspectConflicting(key, height)
      return false
    })
    this.#dropDeliveredReports()
    if (this.#waiting.length > 0 && !this.#ctx.timers.has('confirm'))
      this.#scheduleRequest(this.#ctx.manifest.timing.catchUpWaitMs)
  }

  /** Remembers the delivered batches of a log that is about to be discarded. */
  beforeRebuild(undelivered: Iterable<ExecutedBatch> = this.#waiting): void {
    const { logs, pruned } = this.#ctx.journal
    const ids = new Set(Array.from(undelivered, ({ batch }) => batch.id))
    for (const batchId of logs.from(pruned).reverse()) {
      if (ids.has(batchId)) continue
      this.#delivered.add(batchId)
      for (const [key, height] of logs.heightsOf(batchId) ?? []) getOrAdd(this.#deliveredTips, key, () => ({ height }))
    }
    for (const [key, tip] of this.#deliveredTips) tip.head ??= this.#localHead(key, tip.height)
  }

  /**
   * Discards the waiting batches and all reports, because the local log is being rebuilt. Delivered
   * batches stay delivered.
   */
  reset(): void {
    this.#waiting = []
    this.#matchingReports = new Map()
    this.#conflictingReports = new Map()
    this.#ctx.timers.clear('confirm')
  }

  /** With the guard, the signer may roll back what it reported, and then no longer counts as faulty. */
  onDisconnected(signer: number): void {
    if (!this.#ctx.isGuarded) return
    for (const byKey of [this.#matchingReports, this.#conflictingReports])
      for (const reports of byKey.values()) reports.delete(signer)
  }

  /** Handles a signer's report of its key log heads. */
  onHeads(from: number, { heads }: MessageOf<'heads'>): void {
    const logs = this.#ctx.journal.logs.acrossRestarts
    for (const [key, { height, head }] of heads) {
      // Ignore reports on keys and heights that have no batch waiting for confirmation.
      if (height < 1 || height > logs.heightOf(key) || this.#isKeyDelivered(key)) continue
      if (logs.isHeadDiscarded(key, height)) continue
      if (this.#localHead(key, height) === head) this.#report(key, from, height)
      else this.#contradict(key, from, height)
    }
    this.deliverConfirmed()
    for (const signers of this.#conflictingReports.values())
      if (signers.size > this.#events.byzantineBound()) return this.#events.contradicted([...signers.keys()])
  }

  /**
   * Enough signers have confirmed the local log of this key, so the peer suspects the signers that
   * reported a different log.
   */
  #suspectConflicting(key: string, height: number): void {
    for (const [signer, from] of this.#conflictingReports.get(key) ?? [])
      if (from <= height)
        this.#ctx.suspect(
          signer,
          'other-log',
          `a log of key ${key} that differs from the one that ${this.#needed} signers report`,
        )
  }

  #report(key: string, from: number, height: number): void {
    const reports = this.#matchingReports.get(key) ?? new Map<number, number>()
    this.#matchingReports.set(key, reports.set(from, Math.max(height, reports.get(from) ?? 0)))
  }

  #contradict(key: string, from: number, height: number): void {
    const reports = this.#conflictingReports.get(key) ?? new Map<number, number>()
    this.#conflictingReports.set(key, reports.set(from, Math.min(height, reports.get(from) ?? height)))
  }

  #localHead(key: string, height: number): string {
    return toHex(this.#ctx.journal.logs.headOf(key, height))
  }

  /** Whether every batch in the local log of a key has been delivered. */
  #isKeyDelivered(key: string): boolean {
    return this.#ctx.journal.logs.acrossRestarts.heightOf(key) <= this.heightOf(key)
  }

  #isConfirmed(executed: ExecutedBatch): boolean {
    const offset = this.#segmentOf(executed).offset
    for (const [key, height] of executed.heights) {
      const end = this.#deliveredTips.get(key)
      if (Math.max(offset, end?.height ?? 0) !== height - 1) return false
      // A tip at or below the offset is from logs that have closed, and may be garbage-collected.
      if (end?.head && end.height > offset && end.head !== this.#localHead(key, end.height)) return false
      let count = 0
      for (const reported of this.#matchingReports.get(key)?.values() ?? []) if (reported >= height) count++
      if (count < this.#needed) return false
    }
    return true
  }

  /** Drops the reports for keys whose batches have all been delivered. */
  #dropDeliveredReports(): void {
    for (const reports of [this.#matchingReports, this.#conflictingReports])
      for (const key of reports.keys()) if (this.#isKeyDelivered(key)) reports.delete(key)
  }

  #scheduleRequest(waitMs: number): void {
    const { timers, now, manifest } = this.#ctx
    timers.set('confirm', now + waitMs, () => {
      if (this.#waiting.length === 0) return
      this.#requestHeads()
      const { catchUpWaitMs, hopTimeoutMs } = manifest.timing
      this.#scheduleRequest(
        this.#hasProgressed ? catchUpWaitMs : Math.min(2 * waitMs, Math.max(catchUpWaitMs, hopTimeoutMs)),
      )
      this.#hasProgressed = false
    })
  }

  /** Returns the keys of the waiting batches, beginning with those that the next request should have. */
  #keysByTurn(): string[] {
    const keys = [...new Set(this.#waiting.flatMap(({ batch }) => batch.keys))]
    // The oldest batch holds back all others, and new keys could keep its turn from coming.
    if (this.#deliversInOrder) return keys
    const start = keys.sort().findIndex((key) => key > this.#lastRequestedKey)
    return start < 0 ? keys : [...keys.slice(start), ...keys.slice(0, start)]
  }

  /** Requests the log heads for the keys of waiting batches, as many as fit into a few messages. */
  #requestHeads(): void {
    const { logs } = this.#ctx.journal
    const requested = this.#keysByTurn().slice(0, REQUESTS_PER_ROUND * LIMITS.keysPerBatch)
    this.#lastRequestedKey = requested.at(-1) ?? ''
    do {
      const page = requested.splice(0, LIMITS.keysPerBatch)
      const heights = new Map(page.map((key) => [key, logs.acrossRestarts.heightOf(key)]))
      for (const signer of this.#events.signers()) this.#ctx.send(signer, { type: 'heads-request', heights })
    } while (requested.length > 0)
  }
}
