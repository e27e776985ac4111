/**
 * Tracks what a subscription has received: advances the cursor with each message, and drops
 * transactions that a node sends again after a reconnect.
 */
import type { Id } from '../../base/bytes.js'
import { parseJson } from '../../base/json-depth.js'
import {
  CURSOR_ID_DIGITS,
  type Cursor,
  cursorText,
  MAX_PARTIAL_BATCHES,
  readCursor,
} from '../../protocol/contract/cursor.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { hasKeys } from '../verifying/verify-results.js'

/** How many of the latest transaction ids are remembered. */
const MAX_RECENT = 8 * LIMITS.transactionsPerBatch
/** How many of the latest keys have their heights remembered. */
const MAX_HEIGHTS = 65_536
const BATCH_ID = /^[0-9a-f]{64}$/

/** A transaction as a subscriber receives it. */
export interface ReceivedTransaction extends TransactionResult {
  /**
   * Whether the transaction, its position and its receipt are confirmed, and also that the
   * subscriber has received every earlier transaction on its keys since its cursor.
   */
  verified: boolean
  /**
   * Present only if nothing confirms that no earlier transaction is missing, so that `verified` is
   * false. Says whether the transaction, its position and its receipt are confirmed.
   */
  resultVerified?: boolean
  /**
   * An opaque string. Pass it as `after` to resume a subscription after this transaction, at any
   * node. Absent only if the node is too old to issue cursors.
   */
  cursor?: string
  /** The same as `cursor`, but present only on the last transaction of a batch. */
  reached?: string
}

/** The cursor of a subscription, and the transactions that it delivered last. */
export class SubscriptionProgress {
  /** The current cursor; undefined until a node has reported where the subscription starts. */
  cursor: Cursor | undefined
  /**
   * The ids of the latest delivered transactions. The cursor cannot exclude every repeat, because
   * nodes may attribute a transaction without keys to different batches.
   */
  readonly #recent = new Set<Id>()
  /** The partly received batches of the cursor that the caller gave. */
  readonly #savedPartial: ReadonlyMap<string, number>
  /** The verified places in all batches that the cursor does not cover. It has room for only a few (READ-16). */
  readonly #places = new Map<string, number>()
  /**
   * The height of the latest delivered transaction on each key, if the stream is verified.
   * `isComplete` is false if earlier transactions may be missing, and `isBatchDone` is false if
   * later ones of the same batch may be.
   */
  readonly #heights = new Map<string, { height: number; isComplete: boolean; isBatchDone: boolean }>()

  /** Whether places in batches exclude transactions without keys too (READ-26). */
  placesCoverKeyless = true
  /** Whether witnesses have failed to agree on a batch that has a transaction without keys. */
  hasKeylessDispute = false
  /** Whether the cursor rests on a server's word, because the witnesses had pruned an earlier one. */
  isCursorUnwitnessed = false
  /** How many delivered batches no confirmed cursor was seen to cover (READ-28). */
  batchesToRepeat = 0

  /** Throws `BAD_INPUT` if `after` is neither empty nor a cursor. */
  constructor(after = '') {
    this.cursor = after === '' ? undefined : readCursor(after)
    this.#savedPartial = new Map(this.cursor?.partial)
  }

  /**
   * Believes a message, and returns its transaction unless it has none or the transaction is a
   * repeat. Throws if the message is malformed, and then changes nothing.
   */
  receive(message: string): ReceivedTransaction | undefined {
    const { reached, history, cursor: _, resultVerified: __, ...result } = parseJson(message)
    if (typeof result.txId !== 'string' && (result.txId !== undefined || reached === undefined))
      throw new TypeError('the message has neither a transaction nor a cursor')
    const next = reached === undefined ? undefined : readCursor(`${reached}~${history ?? ''}`)
    const isNew = result.txId !== undefined && !this.#isKnown(result, this.cursor?.partial)
    if (result.txId !== undefined) this.#remember(result)
    if (next && typeof result.batchId === 'string') this.cursor?.partial.delete(prefixOf(result.batchId))
    // A message that repeats the watermark without a history does not invalidate the history that goes with it.
    if (next && (next.history !== undefined || next.reached !== this.cursor?.reached))
      this.cursor = { ...next, partial: this.cursor?.partial ?? new Map() }
    return isNew ? this.withCursor({ ...result, verified: false }, next !== undefined) : undefined
  }

  /** Adds the current cursor to a transaction. */
  withCursor(result: ReceivedTransaction, endsBatch: boolean): ReceivedTransaction {
    const cursor = this.cursor && cursorText(this.cursor)
    return cursor ? { ...result, ...(endsBatch && { reached: cursor }), cursor } : result
  }

  /** Whether the subscriber has received this transaction. */
  isRepeat(result: TransactionResult): boolean {
    if (!this.placesCoverKeyless && !hasKeys(result.position)) return this.#recent.has(result.txId)
    if (this.#isKnown(result, this.#savedPartial) || this.#isBelow(result, true)) return true
    // A node may skip a transaction without keys, so a later index does not show that it was sent.
    if (!hasKeys(result.position)) return false
    return this.#isKnown(result, this.cursor?.partial) || this.#isKnown(result, this.#places)
  }

  /** Whether this transaction is among the latest that were delivered. */
  wasDelivered(txId: Id): boolean {
    return this.#recent.has(txId)
  }

  /** Whether the cursor may have lost track of batches that were delivered. */
  get mayHaveForgotten(): boolean {
    return (this.cursor?.partial.size ?? 0) >= MAX_PARTIAL_BATCHES
  }

  /** Whether this transaction precedes one that was delivered without a check for omissions. */
  isOvertaken(result: TransactionResult): boolean {
    return this.#isBelow(result, false)
  }

  /**
   * Whether the heights alone show that every earlier batch on the keys was delivered. `offset` is
   * the height at which the key logs of the cursor's epoch begin, or 0 if that is unknown.
   */
  isNextOnKeys({ position }: TransactionResult, offset: number): boolean {
    if (this.cursor?.partial.size !== 0) return false
    return Object.entries(position).every(([key, height]) => {
      const last = this.#heights.get(key) ?? { height: 0, isComplete: true, isBatchDone: true }
      return last.isComplete && last.isBatchDone && height === Math.max(last.height, offset) + 1
    })
  }

  /** Records a delivered transaction. `isPlaced` says whether its batch and index are verified. */
  record(result: ReceivedTransaction, isPlaced: boolean): void {
    this.#remember(isPlaced ? result : { ...result, index: null })
    const place = isPlaced && result.verified ? placeOf(result) : undefined
    if (place) this.#places.set(place.batch, Math.max(place.index, this.#places.get(place.batch) ?? -1))
    for (const [key, height] of Object.entries(result.position)) {
      this.#heights.delete(key)
      this.#heights.set(key, { height, isComplete: result.verified, isBatchDone: false })
    }
    if (this.#heights.size > 2 * MAX_HEIGHTS)
      for (const old of [...this.#heights.keys()].slice(0, -MAX_HEIGHTS)) this.#heights.delete(old)
  }

  /** Records that a proof shows these to be all transactions of a batch, and none is undelivered. */
  finishBatch(results: readonly TransactionResult[]): void {
    for (const { position } of results)
      for (const [key, height] of Object.entries(position)) {
        const last = this.#heights.get(key)
        if (last?.height === height) last.isBatchDone = true
      }
  }

  /** Moves to a verified cursor, whose watermark covers these batches. */
  advance({ reached, history }: Cursor, covered: readonly Id[]): void {
    const partial = this.cursor?.partial ?? new Map()
    for (const batch of covered.map(prefixOf)) {
      partial.delete(batch)
      this.#places.delete(batch)
    }
    this.cursor = { reached, history, partial }
  }

  #isBelow({ position }: TransactionResult, isComplete: boolean): boolean {
    return Object.entries(position).some(([key, height]) => {
      const last = this.#heights.get(key)
      return last?.isComplete === isComplete && height < last.height
    })
  }

  #isKnown(result: TransactionResult, partial: ReadonlyMap<string, number> | undefined): boolean {
    const place = placeOf(result)
    return this.#recent.has(result.txId) || (place !== undefined && place.index <= (partial?.get(place.batch) ?? -1))
  }

  #remember(result: TransactionResult): void {
    this.#recent.add(result.txId)
    if (this.#recent.size > 2 * MAX_RECENT)
      for (const old of [...this.#recent].slice(0, -MAX_RECENT)) this.#recent.delete(old)

    const [partial, place] = [this.cursor?.partial, placeOf(result)]
    if (!partial || !place) return
    partial.set(place.batch, Math.max(place.index, partial.get(place.batch) ?? -1))
    const [oldest] = partial.keys()
    if (oldest !== undefined && partial.size > MAX_PARTIAL_BATCHES) partial.delete(oldest)
  }
}

/** Returns where a result lies in a cursor's partly received batches, unless it is malformed. */
function placeOf({ batchId, index }: TransactionResult): { batch: string; index: number } | undefined {
  if (typeof batchId !== 'string' || !BATCH_ID.test(batchId)) return undefined
  if (index === null || !Number.isInteger(index) || index < 0 || index > LIMITS.transactionsPerBatch) return undefined
  return { batch: prefixOf(batchId), index }
}

function prefixOf(batchId: Id): string {
  return batchId.slice(0, CURSOR_ID_DIGITS)
}
