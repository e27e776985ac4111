/**
 * Defines transactions and batches with their limits, ids and signatures (protocol/batches.md,
 * *Transactions and batches*). The protocol orders batches; the state machine executes the
 * transactions in them.
 */

import { createAnnotations } from '../../base/attach-data-to-objects.js'
import type { Ed25519 } from '../../base/bls/backend.js'
import { compareText, equalBytes, fromHex, type Id, toHex, utf8Length } from '../../base/bytes.js'
import { CborReader } from '../../base/cbor-reader.js'
import {
  bytes,
  type Codec,
  type Decoded,
  fromCbor,
  list,
  mapped,
  object,
  rejectValue,
  skippedValue,
  toCbor,
  toCborTransient,
  uint,
} from '../../base/codec.js'
import { dropOldest } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { statementId } from '../../base/hash.js'
import { EPOCH_KEY } from './dependency-keys.js'
import { LIMITS, MAX_BATCH_BYTES } from './protocol-limits.js'
import { transactionCodec, UNSIGNED_FIELD_COUNT, unsignedTransactionCodec } from './transaction-codec.js'

export { dependencyKeys, transactionCodec, unsignedTransactionCodec } from './transaction-codec.js'

/** A list of transactions that a client submits in one request. */
export const transactionsCodec = list(transactionCodec, LIMITS.transactionsPerBatch)

/** A transaction. Its id covers everything but the signature. */
export type Transaction = Decoded<typeof transactionCodec>

const TRANSACTION_TAG = 'musig/v1/transaction'

/**
 * Caches each transaction's id together with the cluster it was computed for, because ids differ
 * between clusters. A transaction must not be modified once its id has been computed.
 */
const knownIds = createAnnotations<{ clusterId: Id; id: Id }>()

/**
 * Decodes a list of submitted transactions and computes their ids directly from `encoded`. They do
 * not share its memory, or one small transaction in a queue would retain its whole request. Throws
 * `BAD_ENCODING` if the list is malformed.
 */
export function decodeTransactions(clusterId: Id, encoded: Uint8Array, maxBytes: number): Transaction[] {
  const transactions = fromCbor(transactionsCodec, encoded, maxBytes, 'transactions')
  rememberIds(clusterId, transactions, transactionIdsIn(clusterId, encoded))
  return transactions
}

/** Returns the ids of a well-formed, encoded list of transactions. */
export function transactionIdsIn(clusterId: Id, encoded: Uint8Array): Id[] {
  return readTransactionIds(clusterId, new CborReader(encoded))
}

function rememberIds(clusterId: Id, transactions: readonly Transaction[], txIds: readonly Id[]): void {
  transactions.forEach((transaction, i) => {
    knownIds.set(transaction, { clusterId, id: txIds[i] as Id })
  })
}

/**
 * Throws `BAD_INPUT` if the argument is the JSON form of a transaction rather than a decoded
 * transaction, because the JSON form would get a different id.
 */
export function assertDecoded({ payload }: Transaction): void {
  if (!(payload instanceof Uint8Array))
    throw new MusigError('BAD_INPUT', 'this is the JSON form of a transaction; read it first with readTransaction')
}

/**
 * Returns a transaction's id: the digest of the tag, the clusterId and all fields except the
 * signature.
 */
export function transactionId(clusterId: Id, transaction: Transaction): Id {
  const known = knownIds.get(transaction)
  if (known?.clusterId === clusterId) return known.id
  const id = statementId(TRANSACTION_TAG, clusterId, toCborTransient(unsignedTransactionCodec, transaction))
  knownIds.set(transaction, { clusterId, id })
  return id
}

/**
 * Returns the transaction with the client's public key and its signature over the transaction id.
 */
export function signTransaction(
  ed25519: Ed25519,
  clusterId: Id,
  secretKey: Uint8Array,
  transaction: Transaction,
): Transaction {
  const { deps, payload, nonce, expiry } = transaction
  const signed: Transaction = { deps, payload, client: ed25519.publicKey(secretKey), nonce, expiry, signature: null }
  signed.signature = ed25519.sign(secretKey, fromHex(transactionId(clusterId, signed)))
  return signed
}

/** A client's signature, with the signed message and the public key needed to verify it. */
export interface ClientSignature {
  publicKey: Uint8Array
  message: Uint8Array
  signature: Uint8Array
}

/**
 * Returns the client signature of a transaction for verification, or undefined if it is unsigned.
 */
export function clientSignatureOf(clusterId: Id, transaction: Transaction): ClientSignature | undefined {
  const { client, signature } = transaction
  return client && signature
    ? { publicKey: client, message: fromHex(transactionId(clusterId, transaction)), signature }
    : undefined
}

/**
 * Checks that a transaction has either a client key and a valid signature, or neither. Returns the
 * reason if not.
 */
export function validateClientSignature(ed25519: Ed25519, clusterId: Id, transaction: Transaction): string | undefined {
  const { client, signature } = transaction
  if (client === null && signature !== null) return 'a signature without a client key'
  if (client !== null && signature === null) return 'a client key without a signature'
  const signed = clientSignatureOf(clusterId, transaction)
  return !signed || ed25519.verify(signed.publicKey, signed.message, signed.signature, true)
    ? undefined
    : 'the client’s signature is invalid'
}

/** The latest time that a batch can name, in Unix seconds. */
export const MAX_BATCH_TIME = 2 ** 40

const batchContent = {
  epoch: uint(2 ** 32),
  initiator: uint(LIMITS.signers),
  /**
   * The batch's sequence number. Each signer numbers the batches that it proposes from 0. The upper
   * limit ensures that adding 1 still gives a safe JavaScript integer.
   */
  sequence: uint(2 ** 52),
  /** The root signer's clock in whole Unix seconds. */
  time: uint(MAX_BATCH_TIME),
  transactions: list(transactionCodec, LIMITS.transactionsPerBatch),
}
const optionalContent = {
  /** In a cluster with a time bound, the milliseconds to add to `time` (protocol/time.md). */
  ms: uint(999),
  /** In a cluster with fair order, the encoded arrival reports (protocol/fair-order.md). */
  reports: bytes({ max: LIMITS.reportsBytes }),
}
const SIGNATURE_BYTES = 64
export const batchCodec = object({ ...batchContent, signature: bytes(SIGNATURE_BYTES) }, optionalContent)
const undecodedCodec = object(
  { ...batchContent, transactions: skippedValue, signature: bytes(SIGNATURE_BYTES) },
  optionalContent,
)

/**
 * A decoded batch together with its encoded bytes. Calling `rest()` frees the decoded transactions
 * and their ids to save memory; they are then decoded again when accessed.
 */
export interface Batch extends Omit<Decoded<typeof batchCodec>, 'reports'> {
  /** The digest of the batch's content, including the signatures of its transactions. */
  id: Id
  /** The sorted union of the dependency keys of the batch's transactions. */
  keys: string[]
  /** The ids of the batch's transactions, in batch order. */
  txIds: Id[]
  /** The encoded batch, which is forwarded exactly as it was received. */
  bytes: Uint8Array
  /** Frees the decoded transactions, which take five times as much memory as the encoded batch. */
  rest(): void
}

type DecodedTransactions = Pick<Batch, 'transactions' | 'txIds'>

/**
 * Caches the transactions of the last batch that had to be decoded on demand, because callers
 * usually read the transactions of one batch consecutively.
 */
let latest: { of: LazyBatch; content: DecodedTransactions } | undefined

class LazyBatch implements Batch {
  readonly id: Id
  readonly epoch: number
  readonly initiator: number
  readonly sequence: number
  readonly time: number
  readonly ms: number | undefined
  readonly signature: Uint8Array
  keys: string[]
  readonly bytes: Uint8Array
  #content: DecodedTransactions | undefined

  constructor(
    private readonly clusterId: Id,
    {
      id,
      epoch,
      initiator,
      sequence,
      time,
      ms,
      signature,
      keys,
      bytes,
    }: Omit<Batch, 'rest' | keyof DecodedTransactions>,
    content?: DecodedTransactions,
  ) {
    this.id = id
    this.epoch = epoch
    this.initiator = initiator
    this.sequence = sequence
    this.time = time
    this.ms = ms
    this.signature = signature
    this.keys = keys
    this.bytes = bytes
    this.#content = content
  }

  get isDropped(): boolean {
    return this.#content === undefined
  }

  get transactions(): Transaction[] {
    return (this.#content ?? this.#decodeAgain()).transactions
  }

  get txIds(): Id[] {
    return (this.#content ?? this.#decodeAgain()).txIds
  }

  rest(): void {
    this.#content = undefined
  }

  #decodeAgain(): DecodedTransactions {
    // Not cached: a weak reference keeps its target for the whole turn, which may read many batches.
    if (latest?.of !== this) latest = { of: this, content: decodeUncached(this.clusterId, this.bytes) }
    return latest.content
  }
}

/**
 * The cache of decoded batches is keyed by this many leading bytes of the encoded batch. These
 * bytes contain most of the batch's signature, so they differ between batches.
 */
const CACHE_KEY_BYTES = 128
const MAX_RECENT_BATCHES = 64
/**
 * Caches the batches that this process decoded or created most recently, so that signers sharing a
 * process decode each batch at most once and share its memory.
 */
const recent = new Map<string, { clusterId: Id; batch: WeakRef<LazyBatch> }>()

function remember(clusterId: Id, batch: LazyBatch): LazyBatch {
  dropOldest(recent.set(cacheKeyOf(batch.bytes), { clusterId, batch: new WeakRef(batch) }), MAX_RECENT_BATCHES)
  return batch
}

/** Returns the same batch as decoded by another signer in this process, if it is still cached. */
function findCachedBatch(clusterId: Id, encoded: Uint8Array): LazyBatch | undefined {
  const known = recent.get(cacheKeyOf(encoded))
  const batch = known?.clusterId === clusterId ? known.batch.deref() : undefined
  return batch && !batch.isDropped && equalBytes(batch.bytes, encoded) ? batch : undefined
}

function cacheKeyOf(encoded: Uint8Array): string {
  return toHex(encoded.subarray(0, CACHE_KEY_BYTES))
}

/**
 * The part of a batch that is kept after pruning. These fields are enough to compute the batch's
 * aggregation tree, the batches that it conflicts with, and its position in the order.
 */
export type BatchSummary = Pick<Batch, 'id' | 'initiator' | 'keys'>

/**
 * Creates and signs a batch of at least one transaction.
 *
 * With `isRead`, the new batch is cached so that other signers in this process can use it without
 * decoding it. This skips the checks that decoding performs. Set `isRead` only if every transaction
 * has already passed the decoder, as submitted transactions have, and the batch is within the size
 * limits.
 */
export function makeBatch(
  ed25519: Ed25519,
  clusterId: Id,
  linkSecretKey: Uint8Array,
  body: Omit<Decoded<typeof batchCodec>, 'signature'>,
  { isRead = false } = {},
): Batch {
  // Batches are large, so encode once with a blank signature and then fill the signature in.
  const encoded = toCbor(batchCodec, { ...body, signature: new Uint8Array(SIGNATURE_BYTES) })
  const { id, behindSignature } = readBatchId(clusterId, new CborReader(encoded), encoded)
  const signature = ed25519.sign(linkSecretKey, fromHex(id))
  encoded.set(signature, behindSignature - SIGNATURE_BYTES)
  const txIds = body.transactions.map((transaction) => transactionId(clusterId, transaction))
  const { transactions } = body
  const batch = new LazyBatch(
    clusterId,
    { ...body, signature, id, keys: unionOfKeys(transactions), bytes: encoded },
    { transactions, txIds },
  )
  return isRead ? remember(clusterId, batch) : batch
}

/**
 * Decodes a batch without verifying its signature (see `isSignedBatch`). Throws `BAD_ENCODING` if
 * it is malformed.
 */
export function decodeBatch(clusterId: Id, encoded: Uint8Array): Batch {
  const known = findCachedBatch(clusterId, encoded)
  // Wrap the cached batch in a new object. Several signers may run in this process, and one of them
  // must not free decoded transactions that another still uses.
  if (known) return new LazyBatch(clusterId, known, { transactions: known.transactions, txIds: known.txIds })
  return remember(clusterId, decodeUncached(clusterId, encoded))
}

function decodeUncached(clusterId: Id, encoded: Uint8Array): LazyBatch {
  // The batch retains its encoding, so the decoded fields can share that memory.
  const decoded = fromCbor(batchCodec, encoded, MAX_BATCH_BYTES, 'batch', { shares: true })
  if (encoded.length - (decoded.reports?.length ?? 0) > LIMITS.batchBytes)
    rejectValue('batch', `more than ${LIMITS.batchBytes} bytes`)
  if (decoded.transactions.length === 0) rejectValue('batch.transactions', 'empty')
  const keys = unionOfKeys(decoded.transactions)
  if (keys.includes(EPOCH_KEY) && decoded.transactions.length > 1)
    rejectValue('batch.transactions', 'a reconfiguration must be the only transaction in its batch')
  if (!fitsBatch(keys))
    rejectValue(
      'batch.transactions',
      `more than ${LIMITS.keysPerBatch} dependency keys, or ${LIMITS.keyBytesPerBatch} bytes of them`,
    )
  const { id, txIds } = idsOf(clusterId, encoded)
  rememberIds(clusterId, decoded.transactions, txIds)
  return new LazyBatch(
    clusterId,
    { ...decoded, id, keys, bytes: encoded },
    { transactions: decoded.transactions, txIds },
  )
}

/**
 * Decodes a previously validated batch, deferring the decoding of its transactions until they are
 * accessed. Throws `BAD_ENCODING`.
 */
export function undecodedBatch(clusterId: Id, encoded: Uint8Array, known: Pick<Batch, 'id' | 'keys'>): Batch {
  return new LazyBatch(clusterId, {
    ...fromCbor(undecodedCodec, encoded, MAX_BATCH_BYTES, 'batch'),
    ...known,
    bytes: encoded,
  })
}

/** Returns the encoded arrival reports of a batch, which share its memory, if it has any. */
export function encodedReportsOf(batch: Batch): Uint8Array | undefined {
  return fromCbor(undecodedCodec, batch.bytes, MAX_BATCH_BYTES, 'batch', { shares: true }).reports
}

/** The CBOR map header of a transaction that is encoded without its signature. */
const TRANSACTION_HEAD = mapHeaderOf(UNSIGNED_FIELD_COUNT)

function mapHeaderOf(fieldCount: number): Uint8Array {
  return Uint8Array.of(0xa0 + fieldCount)
}

/**
 * Computes the ids of a well-formed batch and its transactions by hashing the encoding directly.
 */
function idsOf(clusterId: Id, encoded: Uint8Array): Pick<Batch, 'id' | 'txIds'> {
  const reader = new CborReader(encoded)
  const { id } = readBatchId(clusterId, reader, encoded)
  return { id, txIds: readTransactionIds(clusterId, reader) }
}

/**
 * Computes the id of a well-formed batch, in which the signature directly precedes the
 * transactions. Leaves the reader at the list of transactions.
 */
function readBatchId(clusterId: Id, reader: CborReader, encoded: Uint8Array): { id: Id; behindSignature: number } {
  const fieldCount = reader.map()
  const first = reader.at
  reader.skip(2 * (fieldCount - 2))
  const signature = reader.at
  reader.skip(2)
  const behindSignature = reader.at
  reader.skip(1)
  const id = statementId(
    'musig/v1/batch',
    clusterId,
    mapHeaderOf(fieldCount - 1),
    encoded.subarray(first, signature),
    encoded.subarray(behindSignature),
  )
  return { id, behindSignature }
}

/**
 * Computes the ids of the transaction list at the reader's position. It relies on the signature
 * being the last field of each transaction.
 */
function readTransactionIds(clusterId: Id, reader: CborReader): Id[] {
  const txIds: Id[] = []
  for (let left = reader.list(); left > 0; left--) {
    reader.map()
    const { at } = reader
    reader.skip(2 * UNSIGNED_FIELD_COUNT)
    txIds.push(statementId(TRANSACTION_TAG, clusterId, TRANSACTION_HEAD, reader.since(at)))
    reader.skip(2)
  }
  return txIds
}

/** Returns the codec for a batch embedded in a message or record as a byte string. */
export function encodedBatchCodec(clusterId: Id): Codec<Batch> {
  return mapped(
    bytes({ max: MAX_BATCH_BYTES }),
    (encoded) => decodeBatch(clusterId, encoded),
    (batch) => batch.bytes,
  )
}

/**
 * Whether the batch was signed with this Ed25519 key. The signature covers the batch id. The id
 * need not be recomputed here, because only this file creates `Batch` objects and it always derives
 * the id from the content.
 */
export function isSignedBatch(ed25519: Ed25519, linkKey: Uint8Array, batch: Batch): boolean {
  return ed25519.verify(linkKey, fromHex(batch.id), batch.signature)
}

function unionOfKeys(transactions: readonly Transaction[]): string[] {
  const keys = new Set<string>()
  for (const { deps } of transactions) for (const dep of deps) keys.add(dep)
  return [...keys].sort(compareText)
}

/**
 * Whether these dependency keys are within the count and size limits for one batch. The limits keep
 * the votes on the batch small enough.
 */
function fitsBatch(keys: readonly string[]): boolean {
  const bytes = keys.reduce((sum, key) => sum + utf8Length(key), 0)
  return keys.length <= LIMITS.keysPerBatch && bytes <= LIMITS.keyBytesPerBatch
}

/** Estimates the number of bytes that a transaction occupies in a batch. */
export function sizeOf(transaction: Transaction): number {
  return transaction.payload.length + transaction.deps.reduce((sum, k) => sum + utf8Length(k) + 2, 0) + 160
}
