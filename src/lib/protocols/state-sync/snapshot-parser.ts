/**
 * Parses a snapshot while a node downloads it. The body consists of the execution history entries,
 * each prefixed by its length (4 bytes, big-endian), followed by the state of the state machine. A
 * part is rejected as soon as it contradicts the announced sizes. `state-sync.ts` verifies that
 * the content is correct.
 */
import { compareText, concat, type Id } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import {
  decodeEntry,
  HistoryDigest,
  type HistoryEntry,
  MAX_HISTORY_ENTRY_BYTES,
} from '../../core/journal/execution-history-entries.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import { HEAD_BYTES } from '../../core/ordering/storage-for-dependency-key-logs.js'

const PREFIX_BYTES = 4
const ERROR_PATH = 'snapshot'

/** The sizes that the providing signer announced for its snapshot. */
export interface AnnouncedSizes {
  executed: number
  pastBytes: number
  machineBytes: number
}

/** Prefixes a history entry with its length. */
export function framed(entry: Uint8Array): Uint8Array {
  const frame = new Uint8Array(PREFIX_BYTES + entry.length)
  new DataView(frame.buffer).setUint32(0, entry.length)
  frame.set(entry, PREFIX_BYTES)
  return frame
}

export class SnapshotParser {
  readonly #announced: AnnouncedSizes
  /**
   * The history entries, kept in encoded form because decoded entries take several times the
   * memory.
   */
  readonly encoded: Uint8Array[] = []
  readonly digest: HistoryDigest
  readonly #batches = new Set<Id>()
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
  /** The bytes of an entry that has not arrived completely. */
  #partialEntry: Uint8Array = new Uint8Array()
  #machine: Uint8Array[] = []
  #at = 0

  /** Throws `BAD_ENCODING` if the announced snapshot exceeds the size limit. */
  constructor(clusterId: Id, announced: AnnouncedSizes) {
    const { pastBytes: historyBytes, machineBytes } = announced
    if (historyBytes + machineBytes > LIMITS.snapshotBytes)
      rejectValue(ERROR_PATH, `more than ${LIMITS.snapshotBytes} bytes`)
    // An empty history has no parts, so `addPart` would never notice this mismatch.
    if (historyBytes === 0 && announced.executed > 0)
      rejectValue(ERROR_PATH, `${announced.executed} batches but an empty history`)
    this.#announced = announced
    this.digest = new HistoryDigest(clusterId)
  }

  /** The number of bytes received so far, which is the offset of the next part. */
  get at(): number {
    return this.#at
  }

  get bytes(): number {
    return this.#announced.pastBytes + this.#announced.machineBytes
  }

  get isComplete(): boolean {
    return this.#at === this.bytes
  }

  /**
   * Returns the serialized state of the state machine and releases its parts. Call it once the
   * snapshot is complete.
   */
  takeMachine(): Uint8Array {
    const parts = this.#machine
    this.#machine = []
    return concat(...parts)
  }

  /** Adds the next part of the snapshot. Throws `BAD_ENCODING` if the part is invalid. */
  addPart(part: Uint8Array): void {
    // Only full-size parts are accepted, because a signer that sends a little at a time could stall
    // the download indefinitely.
    if (part.length !== Math.min(LIMITS.partBytes, this.bytes - this.#at))
      rejectValue(ERROR_PATH, `a part of ${part.length} bytes`)
    const historyBytes = Math.max(0, Math.min(part.length, this.#announced.pastBytes - this.#at))
    this.#at += part.length
    if (historyBytes > 0) this.#readEntries(part.subarray(0, historyBytes))
    if (historyBytes < part.length) this.#machine.push(part.slice(historyBytes))
    if (this.#at < this.#announced.pastBytes) return
    if (this.#partialEntry.length > 0) rejectValue(ERROR_PATH, 'a history that ends within an entry')
    if (this.#isRenewed && this.#batches.size === 0) rejectValue(ERROR_PATH, 'a renewal without its change')
    if (this.#executed !== this.#announced.executed)
      rejectValue(ERROR_PATH, `${this.#executed} batches, not ${this.#announced.executed}`)
  }

  /** The number of executed batches that the entries received so far account for. */
  get #executed(): number {
    return this.#batches.size + (this.#renewal ? this.#renewal.executed - 1 : 0)
  }

  #readEntries(part: Uint8Array): void {
    const bytes = this.#partialEntry.length > 0 ? concat(this.#partialEntry, part) : part
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    let from = 0
    while (bytes.length - from >= PREFIX_BYTES) {
      const length = view.getUint32(from)
      if (length > MAX_HISTORY_ENTRY_BYTES) rejectValue(ERROR_PATH, `an entry of ${length} bytes`)
      const end = from + PREFIX_BYTES + length
      if (end > bytes.length) break
      // The entry is copied, so that it does not keep the whole part in memory.
      this.#addEntry(bytes.slice(from + PREFIX_BYTES, end))
      from = end
    }
    this.#partialEntry = bytes.slice(from)
  }

  #addEntry(encoded: Uint8Array): void {
    const entry = decodeEntry(encoded)
    if ('transactions' in entry && entry.transactions.indexes.some((index) => index > LIMITS.transactionsPerBatch))
      rejectValue(ERROR_PATH, 'an index that no batch has')
    if (entry.type === 'batch') {
      if (entry.isFast !== null) rejectValue(ERROR_PATH, 'a batch with a path')
      if (this.#batches.has(entry.id)) rejectValue(ERROR_PATH, `batch ${entry.id} twice`)
      if (this.#executed === this.#announced.executed)
        rejectValue(ERROR_PATH, `more than ${this.#announced.executed} batches`)
      if (this.#isRenewed && this.#batches.size === 0 && entry.id !== this.#renewal?.change)
        rejectValue(ERROR_PATH, 'a renewal without its change')
      this.#batches.add(entry.id)
    } else if (entry.type !== 'keyless') this.#addHorizonEntry(entry)
    else if (entry.place !== null) rejectValue(ERROR_PATH, 'a transaction without keys that has a place')
    this.digest.add(encoded)
    this.encoded.push(encoded)
  }

  #addHorizonEntry(entry: HistoryEntry & { type: 'keys' | 'restart' | 'renewal' | 'before' }): void {
    if (this.#renewal || this.#batches.size > 0)
      rejectValue(ERROR_PATH, `an entry of kind “${entry.type}” behind batches`)
    this.#isRenewed = true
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
