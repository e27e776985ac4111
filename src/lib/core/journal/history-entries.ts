/**
 * The entries of the history (the *past*): what is kept of an executed batch once its body and
 * certificate are gone. Stores of signers and peers and the snapshots between them use one form.
 * Owns the entries, and a digest over them that is the same wherever the same batches were
 * executed.
 */
import { bytesOfIds, fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { canonicalJson } from '../../base/canonical-json.js'
import {
  bool,
  bytes,
  type Codec,
  checked,
  type Decoded,
  fromCbor,
  id,
  list,
  mapped,
  nullable,
  object,
  passedOver,
  refuse,
  tagged,
  text,
  toCbor,
  uint,
} from '../../base/codec.js'
import { digestOf, sha256 } from '../../base/hash.js'
import { LIMITS } from '../model/limits.js'
import type { BatchOutline } from '../model/transaction.js'

/** Most bytes of an entry that are taken from others, and of one that a store has written. */
export const PAST_ENTRY_BYTES = 2 * LIMITS.recordBytes
const OWN_BYTES = 2 ** 31
const ID_BYTES = 32
const receipt = text(LIMITS.recordBytes)
const index = uint(LIMITS.transactionsPerBatch)

/** The fields of an entry about the batch itself. */
const head = {
  id,
  initiator: uint(LIMITS.signers),
  /**
   * Whether its certificate was a fast one. Null in snapshots for others, for signers may hold
   * different certificates of a batch.
   */
  isFast: nullable(bool),
}
const keys = list(text(LIMITS.keyBytes, 1), LIMITS.keysPerBatch)
/**
 * The batch in which a transaction without keys was executed first. Null in snapshots for others,
 * for signers may execute it in different batches.
 */
const place = nullable(object({ batchId: id, index }))

/**
 * A column of numbers up to `most`, of `width` bytes each. A byte string can be skipped at once, a
 * CBOR list only item by item.
 */
function column(width: number, most: number): Codec<number[]> {
  return mapped(
    bytes({ max: width * LIMITS.transactionsPerBatch }),
    (packed, place) => {
      const numbers: number[] = []
      for (let at = 0; at < packed.length; at += width) {
        let number = 0
        for (let i = at; i < at + width; i++)
          number = 256 * number + (packed[i] ?? refuse(place, 'a number that is cut short'))
        numbers.push(number <= most ? number : refuse(place, `${number} is more than ${most}`))
      }
      return numbers
    },
    (numbers) => {
      const packed = new Uint8Array(width * numbers.length)
      numbers.forEach((number, i) => {
        for (let [at, rest] = [width * (i + 1) - 1, number]; rest > 0; at--, rest = Math.floor(rest / 256))
          packed[at] = rest % 256
      })
      return packed
    },
  )
}

/** The ids of transactions, 32 bytes each. */
const txIds = bytes({ max: ID_BYTES * LIMITS.transactionsPerBatch })
/** In a store this is added to the index of a transaction without keys. */
export const KEYLESS = 2 ** 15
const indexes = column(2, KEYLESS + LIMITS.transactionsPerBatch)
const MOST_EXPIRY = 2 ** 40
const expiry = uint(MOST_EXPIRY)
const expiries = column(6, MOST_EXPIRY)
/** The transactions of a batch by columns, for field names would take as much as the content. */
const transactionsCodec = checked(
  object({
    txIds,
    indexes,
    /** The expiry of each in seconds since 1970, 0 for never. Empty in snapshots for others. */
    expiries,
    /** The receipts as JSON, a line each. In a store an empty line repeats the last. */
    receipts: text(OWN_BYTES),
  }),
  ({ txIds, indexes, expiries, receipts }, place) => {
    const lines = receipts === '' && indexes.length === 0 ? 0 : linesIn(receipts)
    const isOfOneLength = txIds.length === ID_BYTES * indexes.length && lines === indexes.length
    if (!isOfOneLength || (expiries.length > 0 && expiries.length !== indexes.length))
      refuse(place, 'columns of different lengths')
  },
)

function linesIn(lines: string): number {
  let count = 1
  for (let at = lines.indexOf('\n'); at >= 0; at = lines.indexOf('\n', at + 1)) count++
  return count
}

/** What a store keeps of the time before a renewal, instead of its batches. */
const ground = {
  /** Keys, with the height and the head of their logs at the renewal; 32 bytes for each head. */
  keys: object({
    keys,
    heights: list(uint(2 ** 32 - 1), LIMITS.keysPerBatch),
    heads: bytes({ max: ID_BYTES * LIMITS.keysPerBatch }),
  }),
  /**
   * The renewal: how many batches were executed up to it, the exclusive or of their ids, and how
   * many of their transactions are forgotten.
   */
  renewal: object({ change: id, executed: uint(), digest: id, forgotten: uint() }),
}

/** The entries, with the transactions, receipts and keys of batches in these forms. */
function entriesWith<T, R>(transactions: Codec<T>, receipt: Codec<R>, ofBatch = keys) {
  return tagged({
    ...ground,
    /**
     * Transactions of a batch from before the renewal that have not expired, so they may be handed
     * in again.
     */
    before: object({ id, transactions }),
    /** An executed batch, with the transactions that were executed first in it. */
    batch: object({ ...head, keys: ofBatch, transactions }),
    /** A transaction without keys as others are told it. `expiry`: as in the column. */
    keyless: object({ txId: id, place, expiry, receipt }),
  })
}
const entryCodec = entriesWith(transactionsCodec, receipt)
const idsAlone = object({ txIds, indexes: passedOver, expiries: passedOver, receipts: passedOver })
const outlineCodec = entriesWith(idsAlone, passedOver)
const withoutKeys = entriesWith(
  idsAlone,
  passedOver,
  mapped(
    passedOver,
    (): string[] => [],
    () => null,
  ),
)

/** One entry of the history. */
export type PastEntry = Decoded<typeof entryCodec>

/** What a signer reads of an entry at its start: all but expiries and receipts. */
export type PastOutline = Decoded<ReturnType<typeof entriesWith<{ txIds: Uint8Array }, unknown>>>

/** A transaction, as executed in the first batch that contained it. `receipt`: JSON. */
export interface HistoryTransaction {
  txId: Id
  index: number
  isKeyless: boolean
  /** Seconds since 1970; null if it never expires. */
  expiry: number | null
  receipt: string
}

/** The entry of a store about an executed batch. `executed`: what was executed first in it. */
export function entryOf(
  { id, initiator, keys }: BatchOutline,
  isFast: boolean,
  executed: readonly HistoryTransaction[],
): PastEntry {
  const transactions = {
    txIds: bytesOfIds(executed.map(({ txId }) => txId)),
    indexes: executed.map(({ index, isKeyless }) => (isKeyless ? KEYLESS + index : index)),
    expiries: executed.map(({ expiry }) => expiry ?? 0),
    receipts: executed.map(({ receipt }, i) => (receipt === executed[i - 1]?.receipt ? '' : receipt)).join('\n'),
  }
  return { type: 'batch', id, initiator, isFast, keys, transactions }
}

/** The receipts of an entry's transactions, each as JSON. `written`: rewrites one. */
export function receiptsIn({ receipts }: { receipts: string }, written = (line: string) => line): string[] {
  const lines = receipts.split('\n').map((line) => line && written(line))
  for (let i = 1; i < lines.length; i++) lines[i] ||= lines[i - 1] ?? ''
  return lines
}

type Columns = Decoded<typeof transactionsCodec>

/** Some of an entry's transactions, by their rows, each with its receipt in full. */
export function rowsOf(all: Columns, rows: readonly number[]): Columns {
  const [receipts, txIds] = [receiptsIn(all), new Uint8Array(ID_BYTES * rows.length)]
  for (const [i, row] of rows.entries())
    txIds.set(all.txIds.subarray(ID_BYTES * row, ID_BYTES * (row + 1)), ID_BYTES * i)
  const column = <T>(values: readonly T[]) => rows.flatMap((row) => values[row] ?? [])
  return { txIds, indexes: column(all.indexes), expiries: column(all.expiries), receipts: column(receipts).join('\n') }
}

/**
 * An entry of a store as others are told it in the lasting past. Transactions without keys get
 * entries of their own, for signers may have executed them in different batches. Receipts get the
 * form of RFC 8785, so that equal ones are equal texts.
 */
export function lastingEntries(entry: PastEntry): PastEntry[] {
  if (!('transactions' in entry)) return [entry.type === 'keyless' ? { ...entry, place: null } : entry]
  const { txIds, indexes, expiries } = entry.transactions
  const receipts = receiptsIn(entry.transactions, (line) => canonicalJson(JSON.parse(line)))
  const all = { ...entry.transactions, receipts: receipts.join('\n') }
  const [keyed, keyless] = [[] as number[], [] as PastEntry[]]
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

/** The same in the whole past. It does not say when transactions expire, as a renewal needs it. */
export function toldEntries(stored: PastEntry): PastEntry[] {
  return lastingEntries(stored).map((entry) => {
    if (entry.type === 'batch') return { ...entry, transactions: { ...entry.transactions, expiries: [] } }
    return entry.type === 'keyless' ? { ...entry, expiry: 0 } : entry
  })
}

/** The records of an executed batch that is not pruned. */
export interface KeptBatch {
  epoch: number
  /** The batch's sequence number; null if another batch arrived first with the same one. */
  sequence: number | null
  /** The numbers of its records. */
  records: number[]
}

/**
 * An outline as it must be read. `isTold`: nothing but another signer's snapshot tells of the
 * renewal behind which the history begins. `kept`: the records of its batch; absent if they are
 * pruned.
 */
export type LeftOutline = PastOutline & { isTold?: boolean; kept?: KeptBatch }

/**
 * Outlines as they must be read. The batches between what a renewal left and its change only say
 * which transactions were executed.
 */
export function* asLeft(outlines: Iterable<PastOutline>): Iterable<LeftOutline> {
  let change: Id | undefined
  for (const entry of outlines) {
    if (entry.type === 'renewal') change = entry.change
    if (entry.type !== 'batch' || change === undefined) {
      yield entry
      continue
    }
    const { id, isFast, transactions } = entry
    yield { type: 'before', id, transactions, isTold: id === change && isFast === null }
    if (id === change) change = undefined
  }
}

export function encodeEntry(entry: PastEntry): Uint8Array {
  return toCbor(entryCodec, entry)
}

/** Decodes an entry. Errors: `BAD_ENCODING`. */
export function decodeEntry(encoded: Uint8Array): PastEntry {
  return fromCbor(entryCodec, encoded, OWN_BYTES, 'entry')
}

/**
 * Decodes what a signer reads of an entry at its start. Receipts are read when they are asked for.
 * The ids share memory with `encoded`. `hasKeys`: false if the keys of a batch are known otherwise.
 * Errors: `BAD_ENCODING`.
 */
export function decodeOutline(encoded: Uint8Array, hasKeys = true): PastOutline {
  return fromCbor(hasKeys ? outlineCodec : withoutKeys, encoded, OWN_BYTES, 'entry', { shares: true })
}

/** The same for many, each when its turn comes. */
export function* outlinesIn(encoded: Iterable<Uint8Array>, hasKeys = true): Iterable<PastOutline> {
  for (const entry of encoded) yield decodeOutline(entry, hasKeys)
}

/** The digest over entries for others, whatever their order. */
export class PastDigest {
  /** The SHA-256 of each entry. */
  readonly #leaves: Id[] = []

  constructor(private readonly clusterId: Id) {}

  /** Takes in an encoded entry. */
  add(encoded: Uint8Array): void {
    this.#leaves.push(toHex(sha256(encoded)))
  }

  /** SHA-256(musig/v1/past\0 ‖ clusterId ‖ the digests of all entries, ascending). */
  digest(): Id {
    // Most are sorted since the last call, which makes this fast.
    this.#leaves.sort()
    return toHex(digestOf(utf8('musig/v1/past\0'), fromHex(this.clusterId), bytesOfIds(this.#leaves)))
  }
}
