/**
 * Defines the entries of the execution history (`past` on the wire): the data kept about an
 * executed batch after its body and certificate are pruned. Stores and state sync snapshots use the
 * same format.
 */
import { bytesOfIds, type Id, toHex } from '../../../base/bytes.js'
import { canonicalJson } from '../../../base/canonical-json.js'
import {
  bool,
  bytes,
  type Codec,
  checked,
  type Decoded,
  flag,
  fromCbor,
  id,
  list,
  mapped,
  nullable,
  object,
  rejectValue,
  skippedValue,
  tagged,
  text,
  toCbor,
  uint,
} from '../../../base/codec.js'
import { parseJson } from '../../../base/json-depth.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { BatchSummary } from '../../model/transaction.js'
import type { OrderedBatch } from '../ordered-batch.js'
import type { LoggedTime } from '../ordering/execution-order.js'

/**
 * The maximum size in bytes of an entry received from another node, and of a locally stored entry.
 * The first holds a full batch of the largest sandboxed receipts, with its ids and keys.
 */
export const MAX_HISTORY_ENTRY_BYTES = 65 * 1024 * 1024
const MAX_STORED_ENTRY_BYTES = 2 ** 31
const ID_BYTES = 32
const receipt = text(LIMITS.recordBytes)
const index = uint(LIMITS.transactionsPerBatch)

/** The fields of a history entry that describe the batch itself. */
const head = {
  id,
  initiator: uint(LIMITS.signers),
  /**
   * Whether the batch had a fast certificate. Null in state sync snapshots, because signers may
   * hold different certificates for the same batch.
   */
  isFast: nullable(bool),
}
const keys = list(text(LIMITS.keyBytes, 1), LIMITS.keysPerBatch)
/**
 * The batch in which a transaction without dependency keys was first executed, and its index in
 * that batch. Null in state sync snapshots, because the batch may differ between signers.
 */
const positionCodec = nullable(object({ batchId: id, index }))

/**
 * Encodes a list of bounded numbers as one byte string with `width` bytes per number. A decoder can
 * skip a byte string in one step, whereas it must read a CBOR list item by item.
 */
function column(width: number, max: number): Codec<number[]> {
  return mapped(
    bytes({ max: width * LIMITS.transactionsPerBatch }),
    (packed, path) => {
      const numbers: number[] = []
      for (let at = 0; at < packed.length; at += width) {
        let number = 0
        for (let i = at; i < at + width; i++)
          number = 256 * number + (packed[i] ?? rejectValue(path, 'a number that is cut short'))
        numbers.push(number <= max ? number : rejectValue(path, `${number} is more than ${max}`))
      }
      return numbers
    },
    (numbers) => {
      const packed = new Uint8Array(width * numbers.length)
      numbers.forEach((number, i) => {
        for (let at = width * (i + 1) - 1, rest = number; rest > 0; at--, rest = Math.floor(rest / 256))
          packed[at] = rest & 255
      })
      return packed
    },
  )
}

/** Concatenated transaction ids, 32 bytes each. */
const txIds = bytes({ max: ID_BYTES * LIMITS.transactionsPerBatch })
/**
 * A flag bit that marks a transaction as having no dependency keys. The bit is stored together with
 * the transaction's index in its batch.
 */
export const KEYLESS = 2 ** 15
const indexes = column(2, KEYLESS + LIMITS.transactionsPerBatch)
const MAX_EXPIRY = 2 ** 40
const expiry = uint(MAX_EXPIRY)
const expiries = column(6, MAX_EXPIRY)
/**
 * Encodes a batch's transactions column by column, because per-transaction field names would take
 * as much space as the data.
 */
const transactionsCodec = checked(
  object({
    txIds,
    indexes,
    /**
     * Each transaction's expiry in Unix seconds, or 0 if it never expires. The list is empty in a
     * state sync snapshot of the full history, because that format has no expiry times.
     */
    expiries,
    /**
     * The receipts as JSON, one per line. In a store, an empty line repeats the previous receipt.
     */
    receipts: text(MAX_STORED_ENTRY_BYTES),
  }),
  ({ txIds, indexes, expiries, receipts }, path) => {
    const lines = receipts === '' && indexes.length === 0 ? 0 : linesIn(receipts)
    const isOfOneLength = txIds.length === ID_BYTES * indexes.length && lines === indexes.length
    if (!isOfOneLength || (expiries.length > 0 && expiries.length !== indexes.length))
      rejectValue(path, 'columns of different lengths')
  },
)

function linesIn(lines: string): number {
  let count = 1
  for (let at = lines.indexOf('\n'); at >= 0; at = lines.indexOf('\n', at + 1)) count++
  return count
}

/** The history entries that stand in for all garbage-collected batches. */
const horizonEntries = {
  /**
   * For each dependency key, the length and the 32-byte hash of the key's log of executed batches,
   * as they were at the point up to which the history was garbage-collected.
   */
  keys: object({
    keys,
    heights: list(uint(2 ** 32 - 1), LIMITS.keysPerBatch),
    heads: bytes({ max: ID_BYTES * LIMITS.keysPerBatch }),
  }),
  /**
   * Replaces the `keys` entries if the key logs restarted at that point: the digest of all logs
   * before the restart.
   */
  restart: object({ digest: id }),
  /**
   * Describes the point up to which the history was garbage-collected: the number of batches
   * executed until then, the XOR of their ids, and the number of transactions discarded with them.
   * With a time bound, `timeMs` is the execution time of the reconfiguration `change`.
   */
  renewal: object({ change: id, executed: uint(), digest: id, forgotten: uint() }, { timeMs: uint() }),
}

/**
 * Builds the codec of history entries from the given codecs for transactions, receipts and keys.
 */
function entriesWith<T, R>(transactions: Codec<T>, receipt: Codec<R>, ofBatch = keys) {
  return tagged({
    ...horizonEntries,
    /**
     * The transactions of a garbage-collected batch that have not expired yet. They are kept so
     * that they are not executed again if a client resubmits them.
     */
    before: object({ id, transactions }),
    /**
     * An executed batch and its transactions, except for duplicates of earlier transactions. With a
     * time bound, it has its execution time. An untimely batch has no transactions.
     */
    batch: object({ ...head, keys: ofBatch, transactions }, { timeMs: uint(), untimely: flag }),
    /**
     * A transaction without dependency keys, as sent in a state sync snapshot. An `expiry` of 0
     * means that the transaction never expires.
     */
    keyless: object({ txId: id, place: positionCodec, expiry, receipt }),
  })
}
export const entryCodec = entriesWith(transactionsCodec, receipt)
const idsOnlyCodec = object({ txIds, indexes: skippedValue, expiries: skippedValue, receipts: skippedValue })
const summaryCodec = entriesWith(idsOnlyCodec, skippedValue)
const withoutKeys = entriesWith(
  idsOnlyCodec,
  skippedValue,
  mapped(
    skippedValue,
    (): string[] => [],
    () => null,
  ),
)

/** One entry of the execution history. */
export type HistoryEntry = Decoded<typeof entryCodec>

/**
 * The part of a history entry that a signer reads at startup: everything except the transactions'
 * expiry times and receipts.
 */
export type EntrySummary = Decoded<ReturnType<typeof entriesWith<{ txIds: Uint8Array }, unknown>>>

/**
 * The result of a transaction's first execution; later duplicates are not recorded. `receipt` is
 * JSON text.
 */
export interface HistoryTransaction {
  txId: Id
  index: number
  isKeyless: boolean
  /** The expiry in Unix seconds, or null if the transaction never expires. */
  expiry: number | null
  receipt: string
}

/**
 * Builds the history entry that is stored for an executed batch. `executed` holds the batch's
 * transactions, without duplicates of earlier transactions.
 */
export function entryOf(
  { id, initiator, keys }: BatchSummary,
  isFast: boolean,
  executed: readonly HistoryTransaction[],
  time: LoggedTime = {},
): HistoryEntry {
  const transactions = {
    txIds: bytesOfIds(executed.map(({ txId }) => txId)),
    indexes: executed.map(({ index, isKeyless }) => (isKeyless ? KEYLESS + index : index)),
    expiries: executed.map(({ expiry }) => expiry ?? 0),
    receipts: executed.map(({ receipt }, i) => (receipt === executed[i - 1]?.receipt ? '' : receipt)).join('\n'),
  }
  return { type: 'batch', id, initiator, isFast, keys, transactions, ...time }
}

/** Returns the fields of a batch's history entry that exist only with a time bound. */
export function timeFieldsOf({ timeMs, value: { untimely } }: OrderedBatch): LoggedTime {
  if (timeMs === undefined) return {}
  return untimely ? { timeMs, untimely } : { timeMs }
}

/**
 * Returns the JSON receipt of each transaction in an entry, optionally transformed by `written`.
 */
export function receiptsIn({ receipts }: { receipts: string }, written = (line: string) => line): string[] {
  const lines = receipts.split('\n').map((line) => line && written(line))
  for (let i = 1; i < lines.length; i++) lines[i] ||= lines[i - 1] ?? ''
  return lines
}

type Columns = Decoded<typeof transactionsCodec>

/** Selects rows from an entry's transaction columns, expanding repeated receipts. */
export function rowsOf(all: Columns, rows: readonly number[]): Columns {
  const [receipts, txIds] = [receiptsIn(all), new Uint8Array(ID_BYTES * rows.length)]
  for (const [i, row] of rows.entries())
    txIds.set(all.txIds.subarray(ID_BYTES * row, ID_BYTES * (row + 1)), ID_BYTES * i)
  const column = <T>(values: readonly T[]) => rows.flatMap((row) => values[row] ?? [])
  return { txIds, indexes: column(all.indexes), expiries: column(all.expiries), receipts: column(receipts).join('\n') }
}

/**
 * Converts a stored history entry to the entries that state sync sends for a garbage-collected
 * history. The result must be identical at every signer. A transaction without dependency keys
 * therefore gets its own entry, because signers may have executed it in different batches. Receipts
 * are converted to canonical JSON (RFC 8785) for the same reason.
 */
export function retainedHistoryEntries(entry: HistoryEntry): HistoryEntry[] {
  if (!('transactions' in entry)) return [entry.type === 'keyless' ? { ...entry, place: null } : entry]
  const { txIds, indexes, expiries } = entry.transactions
  const receipts = receiptsIn(entry.transactions, (line) => canonicalJson(parseJson(line)))
  const all = { ...entry.transactions, receipts: receipts.join('\n') }
  const [keyed, keyless] = [[] as number[], [] as HistoryEntry[]]
  for (const [row, index] of indexes.entries()) {
    const txId = index >= KEYLESS && toHex(txIds.subarray(ID_BYTES * row, ID_BYTES * (row + 1)))
    if (txId)
      keyless.push({ type: 'keyless', txId, place: null, expiry: expiries[row] ?? 0, receipt: receipts[row] ?? '' })
    else keyed.push(row)
  }
  const transactions = keyless.length > 0 ? rowsOf(all, keyed) : all
  if (entry.type === 'batch') return [{ ...entry, isFast: null, transactions }, ...keyless]
  return keyed.length > 0 ? [{ ...entry, transactions }, ...keyless] : keyless
}

/**
 * A history entry for restoring a journal. `isFromStateSync` is set if the entry marks the end of
 * the garbage-collected history, and this node obtained that history from a signer's snapshot.
 */
export type RestorableSummary = EntrySummary & { isFromStateSync?: boolean }

/**
 * Prepares stored history entries for restoring a journal. A `renewal` entry says that the history
 * was garbage-collected up to a certain reconfiguration. The entries after it may still describe
 * batches from that garbage-collected range, which includes the reconfiguration. For such batches,
 * only the ids of the executed transactions are restored.
 */
export function* toRestorableSummaries(summaries: Iterable<EntrySummary>): Iterable<RestorableSummary> {
  let reconfigurationId: Id | undefined
  for (const entry of summaries) {
    if (entry.type === 'renewal') reconfigurationId = entry.change
    if (entry.type !== 'batch' || reconfigurationId === undefined) {
      yield entry
      continue
    }
    const { id, isFast, transactions } = entry
    yield { type: 'before', id, transactions, isFromStateSync: id === reconfigurationId && isFast === null }
    if (id === reconfigurationId) reconfigurationId = undefined
  }
}

export function encodeEntry(entry: HistoryEntry): Uint8Array {
  return toCbor(entryCodec, entry)
}

/** Decodes a history entry. Throws `BAD_ENCODING` if it is malformed. */
export function decodeEntry(encoded: Uint8Array): HistoryEntry {
  return fromCbor(entryCodec, encoded, MAX_STORED_ENTRY_BYTES, 'entry')
}

/**
 * Decodes the part of a history entry needed at startup; receipts are read on demand. The ids share
 * memory with `encoded`. Pass `hasKeys` as false to skip keys that are already known. Throws
 * `BAD_ENCODING`.
 */
export function decodeSummary(encoded: Uint8Array, hasKeys = true): EntrySummary {
  return fromCbor(hasKeys ? summaryCodec : withoutKeys, encoded, MAX_STORED_ENTRY_BYTES, 'entry', { shares: true })
}

/** Lazily decodes the summaries of many history entries. */
export function* decodeSummaries(encoded: Iterable<Uint8Array>, hasKeys = true): Iterable<EntrySummary> {
  for (const entry of encoded) yield decodeSummary(entry, hasKeys)
}
