/**
 * Checks each part of a snapshot as it arrives (protocol/peers.md, SNAP-15). The body consists
 * of the entries of the execution history, followed by the state of the state machine.
 */
import { compareText, fromUtf8 } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import { decodeEntry, type HistoryEntry } from '../core/journal/execution-history-entries.js'
import { HEAD_BYTES } from '../core/ordering/storage-for-dependency-key-logs.js'
import type { MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import { FrameReader } from './frames.js'
import { sizeOf } from './offered-sizes.js'
import { endsEpoch, type SnapshotHistory } from './snapshot-history.js'

const ERROR_PATH = 'snapshot'
/** A trial adds batches to the claimed count, and its requests must still encode the sum. */
const MAX_BATCHES = 2 ** 52

/** Returns why a keyed state cannot have this entry, or undefined if it can. */
export type EntryValidator = (key: string, value: string) => string | undefined

export class SnapshotParser {
  readonly #frames = new FrameReader()
  #batches = 0
  #isAfterReconfiguration = false
  /**
   * The last key seen in the entries that list key heights. Keys must arrive in ascending order.
   */
  #latestKey = ''
  /**
   * Whether the history starts at a garbage-collection epoch instead of genesis, and the entry that
   * describes that epoch. The first batch must then be the epoch's reconfiguration.
   */
  #isRenewed = false
  #renewal: (HistoryEntry & { type: 'renewal' }) | undefined
  /** The last key of a keyed state, and whether its value is still to come. */
  #stateKey = ''
  #awaitsValue = false
  #at = 0

  /** The parser appends the entries to `history`. Only a keyed state has `validateEntry`. */
  constructor(
    private readonly offer: MessageOf<'snapshot'>,
    private readonly history: SnapshotHistory,
    private readonly validateEntry?: EntryValidator,
  ) {}

  /** Checks what needs no part. Throws `BAD_ENCODING`. */
  start(): void {
    if (this.offer.executed > MAX_BATCHES) rejectValue(ERROR_PATH, `more than ${MAX_BATCHES} batches`)
    if (this.offer.pastBytes === 0) this.#readHistory(new Uint8Array())
  }

  /** The number of bytes received so far, which is the offset of the next part. */
  get at(): number {
    return this.#at
  }

  get bytes(): number {
    return sizeOf(this.offer)
  }

  get isComplete(): boolean {
    return this.#at === this.bytes
  }

  /** Adds the next part of the snapshot. Throws `BAD_ENCODING` if the part is invalid. */
  addPart(part: Uint8Array): void {
    // Only full-size parts are accepted, because a signer that sends a little at a time could stall
    // the download indefinitely.
    if (part.length !== Math.min(LIMITS.partBytes, this.bytes - this.#at))
      rejectValue(ERROR_PATH, `a part of ${part.length} bytes`)
    const historyBytes = Math.max(0, Math.min(part.length, this.offer.pastBytes - this.#at))
    this.#at += part.length
    if (historyBytes > 0) this.#readHistory(part.subarray(0, historyBytes))
    if (historyBytes < part.length && this.validateEntry) this.#readKeyedState(part.subarray(historyBytes))
  }

  #readHistory(piece: Uint8Array): void {
    for (const entry of this.#frames.read(piece)) this.#addEntry(entry)
    if (this.#at < this.offer.pastBytes) return
    if (this.#frames.isWithinFrame) rejectValue(ERROR_PATH, 'a history that ends within an entry')
    if (this.#isRenewed && this.#batches === 0) rejectValue(ERROR_PATH, 'a renewal without its change')
    if (this.#executed !== this.offer.executed)
      rejectValue(ERROR_PATH, `${this.#executed} batches, not ${this.offer.executed}`)
    if (this.history.digest.digest() !== this.offer.pastDigest)
      rejectValue(ERROR_PATH, 'its history does not match its digest')
  }

  /** The number of executed batches that the entries received so far account for. */
  get #executed(): number {
    return this.#batches + (this.#renewal ? this.#renewal.executed - 1 : 0)
  }

  #readKeyedState(piece: Uint8Array): void {
    for (const frame of this.#frames.read(piece)) {
      const text = fromUtf8(frame) ?? rejectValue(ERROR_PATH, 'a text that is not UTF-8')
      if (this.#awaitsValue) {
        const problem = this.validateEntry?.(this.#stateKey, text)
        if (problem !== undefined) rejectValue(ERROR_PATH, problem)
      } else if (compareText(this.#stateKey, text) < 0) this.#stateKey = text
      else rejectValue(ERROR_PATH, 'keys that do not ascend')
      this.#awaitsValue = !this.#awaitsValue
    }
    if (this.isComplete && (this.#awaitsValue || this.#frames.isWithinFrame))
      rejectValue(ERROR_PATH, 'a state that ends within an entry')
  }

  #addEntry(encoded: Uint8Array): void {
    const entry = decodeEntry(encoded)
    if ('transactions' in entry && entry.transactions.indexes.some((index) => index > LIMITS.transactionsPerBatch))
      rejectValue(ERROR_PATH, 'an index that no batch has')
    if (entry.type === 'batch') {
      if (entry.isFast !== null) rejectValue(ERROR_PATH, 'a batch with a path')
      if (this.#executed === this.offer.executed) rejectValue(ERROR_PATH, `more than ${this.offer.executed} batches`)
      if (this.#isRenewed && this.#batches === 0 && entry.id !== this.#renewal?.change)
        rejectValue(ERROR_PATH, 'a renewal without its change')
      this.#batches++
    } else if (entry.type !== 'keyless') this.#addHorizonEntry(entry)
    else if (entry.place !== null) rejectValue(ERROR_PATH, 'a transaction without keys that has a place')
    // No digest says which batch has such a transaction, but the reconfiguration must stay alone.
    else if (this.#isAfterReconfiguration) rejectValue(ERROR_PATH, 'a transaction in the batch of a reconfiguration')
    this.#isAfterReconfiguration = endsEpoch(entry)
    this.history.append(encoded, this.#isAfterReconfiguration)
  }

  #addHorizonEntry(entry: HistoryEntry & { type: 'keys' | 'restart' | 'renewal' | 'before' }): void {
    if (this.#renewal || this.#batches > 0) rejectValue(ERROR_PATH, `an entry of kind “${entry.type}” behind batches`)
    this.#isRenewed = true
    // The count includes the reconfiguration. With 0, a snapshot of any epoch would pass for the
    // genesis state, which needs fewer confirmations and does not make a signer suspect a loss.
    if (entry.type === 'renewal' && entry.executed === 0) rejectValue(ERROR_PATH, 'a renewal after 0 batches')
    if (entry.type === 'renewal') this.#renewal = entry
    if (entry.type !== 'keys') return
    const { keys, heights, heads } = entry
    if (heights.length !== keys.length || heads.length !== HEAD_BYTES * keys.length || heights.includes(0))
      rejectValue(ERROR_PATH, 'keys without a height and a head each')
    for (const key of keys) {
      if (compareText(this.#latestKey, key) >= 0) rejectValue(ERROR_PATH, 'keys that do not ascend')
      this.#latestKey = key
    }
  }
}
