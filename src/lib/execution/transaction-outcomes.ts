/**
 * Stores the outcome of each executed transaction, in execution order. Outcomes are grouped into
 * blocks. Only the latest blocks, and a few numbers per transaction, stay in memory; an older block
 * is read back from the spill file on demand. Outcomes from before the checkpoint at which the
 * process started are read from the checkpoint's batch summaries.
 */
import type { Id } from '../base/bytes.js'
import { invariant } from '../base/errors.js'
import { parseJson } from '../base/json-depth.js'
import { type EntrySummary, type HistoryEntry, KEYLESS, receiptsIn } from '../core/journal/execution-history-entries.js'
import type { Receipt } from '../machines/state-machine.js'
import type { IdTable } from '../storage/indexes/id-table.js'
import { PagedNumbers } from '../storage/indexes/paged-numbers.js'
import type { SpillFile } from '../storage/indexes/spill-file.js'

/** The outcome of a transaction: its position in the order, and its receipt. */
export interface Outcome {
  /**
   * The transaction's batch. Null for a keyless transaction that is known only from another
   * signer's snapshot, because signers execute keyless transactions in different orders.
   */
  batchId: Id | null
  /** The transaction's index in its batch; null if `batchId` is null. */
  index: number | null
  receipt: Receipt
  isKeyless?: true
  /**
   * The time from submission to execution on this node. Absent if the transaction was submitted to
   * another node, or before a restart.
   */
  latencyMs?: number
}

/** The number of transactions in a block. Between one and two blocks are kept in memory. */
export const BLOCK = 4096
/** The number of pages of each index that stay in memory, enough for about 260,000 transactions. */
const PAGES_IN_MEMORY = 16
/**
 * Byte offsets of the columns of an encoded block: latencies, batch positions, indexes and receipt
 * numbers. The receipts follow as a JSON array.
 */
const [LATENCY, BATCH_POSITION, INDEX, RECEIPT, RECEIPTS] = [0, 8 * BLOCK, 12 * BLOCK, 14 * BLOCK, 16 * BLOCK] as const

class Block {
  readonly #columns: ArrayBuffer
  readonly #latencies: Float64Array
  readonly #batchPositions: Uint32Array
  readonly #indexes: Uint16Array
  readonly #receiptOf: Uint16Array
  /** The block's receipts. Identical consecutive receipts are stored once. */
  readonly #receipts: Receipt[]
  #size: number

  constructor(columns = new ArrayBuffer(RECEIPTS), receipts: Receipt[] = [], size = 0) {
    this.#size = size
    this.#columns = columns
    this.#latencies = new Float64Array(columns, LATENCY, BLOCK)
    this.#batchPositions = new Uint32Array(columns, BATCH_POSITION, BLOCK)
    this.#indexes = new Uint16Array(columns, INDEX, BLOCK)
    this.#receiptOf = new Uint16Array(columns, RECEIPT, BLOCK)
    this.#receipts = receipts
  }

  /** Decodes a full block. */
  static decode(bytes: Uint8Array): Block {
    const receipts = Buffer.from(bytes.buffer, bytes.byteOffset + RECEIPTS, bytes.length - RECEIPTS).toString('utf8')
    return new Block(new Uint8Array(bytes.subarray(0, RECEIPTS)).buffer, parseJson(receipts) as Receipt[], BLOCK)
  }

  encode(): Uint8Array {
    return Buffer.concat([new Uint8Array(this.#columns), Buffer.from(JSON.stringify(this.#receipts))])
  }

  get isFull(): boolean {
    return this.#size === BLOCK
  }

  add({ receipt, index, isKeyless, latencyMs }: Outcome, position: number): void {
    const i = this.#size++
    this.#latencies[i] = latencyMs ?? Number.NaN
    this.#batchPositions[i] = position
    this.#indexes[i] = (index ?? 0) + (isKeyless ? KEYLESS : 0)
    if (this.#receipts.at(-1) !== receipt) this.#receipts.push(receipt)
    this.#receiptOf[i] = this.#receipts.length - 1
  }

  at(i: number, batches: readonly Id[]): Outcome {
    const [latencyMs, position, index] = [this.#latencies[i], this.#batchPositions[i], this.#indexes[i] ?? 0]
    const receipt = this.#receipts[this.#receiptOf[i] ?? 0]
    invariant(
      latencyMs !== undefined && position !== undefined && receipt !== undefined,
      'the transaction index is within the block',
    )
    const outcome: Outcome = { batchId: batches[position] ?? null, index: index % KEYLESS, receipt }
    if (index >= KEYLESS) outcome.isKeyless = true
    if (!Number.isNaN(latencyMs)) outcome.latencyMs = latencyMs
    return outcome
  }
}

export class Outcomes {
  readonly #spill: SpillFile
  /** Reads a history entry from the checkpoint's batch summaries. */
  readonly #entryAt: (number: number) => HistoryEntry
  /** For each history entry, the position of its first transaction. */
  readonly #entryStarts = new PagedNumbers()
  #restoredCount = 0
  /** The ids of the batches, in the order in which they were applied. */
  readonly #batches: readonly Id[]
  readonly #ids: IdTable
  /**
   * `#order` maps a position to a transaction number. `#positionsPlusOne` maps a transaction number
   * to its position + 1, or to 0 if the transaction has not been executed.
   */
  readonly #order: PagedNumbers
  readonly #positionsPlusOne: PagedNumbers
  /** The handles of the full blocks in the spill file. */
  readonly #spillHandles: number[] = []
  /** The last block, and the one before it. */
  #latest = new Block()
  #previous: Block | undefined
  /**
   * The most recently read block and history entry. They are cached because neighbouring
   * transactions are usually requested together.
   */
  #cachedBlock: { number: number; block: Block } | undefined
  #cachedEntry: { number: number; entry: HistoryEntry; receipts: readonly string[] } | undefined

  constructor(
    batches: readonly Id[],
    spill: SpillFile,
    ids: IdTable,
    entryAt: (number: number) => HistoryEntry = throwNoHistory,
  ) {
    this.#batches = batches
    this.#spill = spill
    this.#ids = ids
    this.#entryAt = entryAt
    this.#order = new PagedNumbers({ spill, pieces: PAGES_IN_MEMORY })
    this.#positionsPlusOne = new PagedNumbers({ spill, pieces: PAGES_IN_MEMORY })
  }

  get size(): number {
    return this.#order.length
  }

  has(txId: Id): boolean {
    return this.positionOf(txId) !== undefined
  }

  get(txId: Id): Outcome | undefined {
    const at = this.positionOf(txId)
    if (at === undefined) return undefined
    if (at < this.#restoredCount) return this.#restoredOutcomeAt(at)
    const here = at - this.#restoredCount
    return this.#block(Math.floor(here / BLOCK)).at(here % BLOCK, this.#batches)
  }

  /** Returns the zero-based position of a transaction in this node's execution order. */
  positionOf(txId: Id): number | undefined {
    const number = this.#ids.get(txId)
    const after = number === undefined ? 0 : this.#positionsPlusOne.at(number)
    return after === 0 ? undefined : after - 1
  }

  /** Restores one history entry. All entries must be restored, in order, before `add` is called. */
  restoreEntry(entry: EntrySummary): void {
    if (entry.type === 'keyless') this.restoreNumberedEntry([this.#ids.add(entry.txId)])
    else this.restoreNumberedEntry('transactions' in entry ? this.#ids.addAll(entry.transactions.txIds) : [])
  }

  /** Restores a history entry whose transactions already have the given numbers. */
  restoreNumberedEntry(numbers: ArrayLike<number>): void {
    this.#entryStarts.push(this.size)
    for (let i = 0; i < numbers.length; i++) this.#appendToOrder(numbers[i] ?? 0)
    this.#restoredCount = this.size
  }

  /**
   * Adds the outcome of a numbered transaction, with the position of its batch. Does nothing if the
   * transaction already has an outcome.
   */
  add(number: number, outcome: Outcome, position: number): void {
    if (this.#positionsPlusOne.at(number) !== 0) return
    this.#appendToOrder(number)
    this.#latest.add(outcome, position)
    if (!this.#latest.isFull) return
    this.#spillHandles.push(this.#spill.put(this.#latest.encode()))
    this.#previous = this.#latest
    this.#latest = new Block()
  }

  /** Returns the id of the transaction executed at a zero-based position. */
  idAt(at: number): Id {
    return this.#ids.idOf(this.#order.at(at))
  }

  /** Yields the transaction ids at positions `from` (inclusive) to `to` (exclusive). */
  *ids(from = 0, to = this.size): IterableIterator<Id> {
    for (let at = from; at < to; at++) yield this.idAt(at)
  }

  /** The executed transactions whose ids begin with `prefix`. */
  *idsWithPrefix(prefix: string): IterableIterator<Id> {
    for (const txId of this.#ids.beginningWith(prefix)) if (this.has(txId)) yield txId
  }

  #appendToOrder(number: number): void {
    this.#order.push(number)
    if (this.#positionsPlusOne.at(number) === 0) this.#positionsPlusOne.put(number, this.size)
  }

  #restoredOutcomeAt(at: number): Outcome {
    const number = this.#entryStarts.lastUpTo(at)
    if (this.#cachedEntry?.number !== number) {
      const entry = this.#entryAt(number)
      this.#cachedEntry = { number, entry, receipts: 'transactions' in entry ? receiptsIn(entry.transactions) : [] }
    }
    const { entry, receipts } = this.#cachedEntry
    invariant(
      entry.type === 'keyless' || 'transactions' in entry,
      'the history entry at a transaction’s position lists transactions',
    )
    if (entry.type === 'keyless') {
      const { place: position, receipt } = entry
      return {
        batchId: position?.batchId ?? null,
        index: position?.index ?? null,
        receipt: parseJson(receipt) as Receipt,
        isKeyless: true,
      }
    }
    const i = at - this.#entryStarts.at(number)
    const [index, receipt] = [entry.transactions.indexes[i], receipts[i]]
    invariant(index !== undefined && receipt !== undefined, 'a history entry has the same content each time it is read')
    const outcome = { batchId: entry.id, index: index % KEYLESS, receipt: parseJson(receipt) as Receipt }
    return index < KEYLESS ? outcome : { ...outcome, isKeyless: true }
  }

  #block(number: number): Block {
    const latest = Math.floor((this.size - this.#restoredCount) / BLOCK)
    if (number === latest) return this.#latest
    if (number === latest - 1 && this.#previous) return this.#previous
    if (this.#cachedBlock?.number !== number) {
      const handle = this.#spillHandles[number]
      invariant(handle !== undefined, 'a full block has been written to the spill file')
      this.#cachedBlock = { number, block: Block.decode(this.#spill.get(handle)) }
    }
    return this.#cachedBlock.block
  }
}

function throwNoHistory(): never {
  throw new Error('there is no restored execution history to read from')
}
