/**
 * Transactions and batches (protocol.md, *Transactions and batches*): shapes, limits, ids and
 * signatures. Batches are put in order, transactions are executed.
 */
import { compareText, equalBytes, fromHex, type Id, isAscending, toHex, utf8Length } from '../../base/bytes.js'
import { CborReader } from '../../base/cbor-reader.js'
import {
  bytes,
  type Codec,
  checked,
  type Decoded,
  fromCbor,
  list,
  mapped,
  nullable,
  object,
  passedOver,
  refuse,
  text,
  toCbor,
  uint,
} from '../../base/codec.js'
import { dropOldest } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { statementId } from '../../base/hash.js'
import { notes } from '../../base/notes.js'
import type { Ed25519 } from '../../bls/backend.js'
import { EPOCH_KEY, isChange } from './dependency-keys.js'
import { LIMITS } from './limits.js'

const key = checked(text(LIMITS.keyBytes, 1), (value, place) => {
  if (value.normalize('NFC') !== value) refuse(place, 'a dependency key that is not in NFC')
})

/** Dependency keys: sorted by their UTF-8 bytes, each once. */
export const dependencyKeys = checked(list(key, LIMITS.keysPerTransaction), (keys, place) => {
  if (!isAscending(keys)) refuse(place, 'dependency keys are not sorted and unique')
  if (keys.includes(EPOCH_KEY) && !isChange(keys)) refuse(place, `${EPOCH_KEY} beside other keys`)
})

const content = {
  /**
   * The keys of what the transaction touches. Transactions that share a key conflict, and are put
   * in order. One without keys conflicts only with a change of the signers.
   */
  deps: dependencyKeys,
  /** The input of the state machine. */
  payload: bytes({ max: LIMITS.payloadBytes }),
  /** The client's Ed25519 public key. Some state machines ask for one. */
  client: nullable(bytes(32)),
  /** Any bytes that make this transaction differ from all others. */
  nonce: bytes({ min: 1, max: 32 }),
  /** Seconds since 1970 after which the transaction is not executed any more. */
  expiry: nullable(uint(2 ** 40)),
}
const contentCodec = object(content)

export const transactionCodec = object({ ...content, signature: nullable(bytes(64)) })

/** Transactions that a client hands in together. */
export const transactionsCodec = list(transactionCodec, LIMITS.transactionsPerBatch)

/** A transaction. Its id covers everything but the signature. */
export type Transaction = Decoded<typeof transactionCodec>

const TRANSACTION_TAG = 'musig/v1/transaction'

/**
 * The latest id of each transaction, with its cluster, for ids differ between clusters. A
 * transaction must not be changed after its id was asked for.
 */
const knownIds = notes<{ clusterId: Id; id: Id }>()

/**
 * Decodes transactions that were handed in together. They share memory with `encoded`, and their
 * ids are made from it. Errors: `BAD_ENCODING`.
 */
export function decodeTransactions(clusterId: Id, encoded: Uint8Array, maxBytes: number): Transaction[] {
  const transactions = fromCbor(transactionsCodec, encoded, maxBytes, 'transactions', { shares: true })
  const txIds = idsAhead(clusterId, new CborReader(encoded))
  transactions.forEach((transaction, i) => {
    knownIds.set(transaction, { clusterId, id: txIds[i] ?? '' })
  })
  return transactions
}

/**
 * Checks that this is a transaction, and not its JSON form, whose id would differ. Errors:
 * `BAD_INPUT`.
 */
export function checkIsRead({ payload }: Transaction): void {
  if (!(payload instanceof Uint8Array))
    throw new MusigError('BAD_INPUT', 'this is the JSON form of a transaction; read it first with readTransaction')
}

/** The id of a transaction: the digest of tag, clusterId, and all but its signature. */
export function transactionId(clusterId: Id, transaction: Transaction): Id {
  const known = knownIds.get(transaction)
  if (known?.clusterId === clusterId) return known.id
  const id = statementId(TRANSACTION_TAG, clusterId, toCbor(contentCodec, transaction))
  knownIds.set(transaction, { clusterId, id })
  return id
}

/** The transaction with its client's key and signature. Signed are the bytes of its id. */
export function signTransaction(
  ed25519: Ed25519,
  clusterId: Id,
  secretKey: Uint8Array,
  transaction: Transaction,
): Transaction {
  const owned = { ...transaction, client: ed25519.publicKey(secretKey) }
  const id = transactionId(clusterId, owned)
  const signed = { ...owned, signature: ed25519.sign(secretKey, fromHex(id)) }
  knownIds.set(signed, { clusterId, id })
  return signed
}

/** What a client signed, and with which key. */
export interface ClientSignature {
  publicKey: Uint8Array
  message: Uint8Array
  signature: Uint8Array
}

/** The client's signature of a transaction, to be verified; undefined if it has none. */
export function clientSignatureOf(clusterId: Id, transaction: Transaction): ClientSignature | undefined {
  const { client, signature } = transaction
  return client && signature
    ? { publicKey: client, message: fromHex(transactionId(clusterId, transaction)), signature }
    : undefined
}

/**
 * What is wrong with a transaction's signature, if anything. It has a client and a valid signature,
 * or neither.
 */
export function transactionFault(ed25519: Ed25519, clusterId: Id, transaction: Transaction): string | undefined {
  const { client, signature } = transaction
  if (client === null && signature !== null) return 'a signature without a client key'
  if (client !== null && signature === null) return 'a client key without a signature'
  const signed = clientSignatureOf(clusterId, transaction)
  return !signed || ed25519.verify(signed.publicKey, signed.message, signed.signature)
    ? undefined
    : 'the client’s signature is invalid'
}

const batchContent = {
  epoch: uint(2 ** 32),
  initiator: uint(LIMITS.signers),
  /** Counts the initiator's batches from 0. The limit leaves room for a next number. */
  sequence: uint(2 ** 52),
  /** The initiator's clock in seconds since 1970, for comparison with `expiry` alone. */
  time: uint(2 ** 40),
  transactions: list(transactionCodec, LIMITS.transactionsPerBatch),
}
const SIGNATURE_BYTES = 64
const batchCodec = object({ ...batchContent, signature: bytes(SIGNATURE_BYTES) })
const undecodedCodec = object({ ...batchContent, transactions: passedOver, signature: bytes(SIGNATURE_BYTES) })

/**
 * A batch, decoded once and kept with its encoding. After `rest()` its transactions and their ids
 * are not in memory, and are decoded again when they are read.
 */
export interface Batch extends Decoded<typeof batchCodec> {
  /** The digest of its content, transactions' signatures included. */
  id: Id
  /** The dependency keys of its transactions together, sorted. */
  keys: string[]
  /** The ids of its transactions, in their order. */
  txIds: Id[]
  /** Its encoding, which is forwarded as it came. */
  bytes: Uint8Array
  /** Frees its decoded transactions, which take five times the memory of its bytes. */
  rest(): void
}

type Content = Pick<Batch, 'transactions' | 'txIds'>

/** The batch that was decoded again last: its transactions are mostly read one after another. */
let latest: { of: WholeBatch; content: Content } | undefined

class WholeBatch implements Batch {
  readonly id: Id
  readonly epoch: number
  readonly initiator: number
  readonly sequence: number
  readonly time: number
  readonly signature: Uint8Array
  keys: string[]
  readonly bytes: Uint8Array
  #content: Content | undefined

  constructor(
    private readonly clusterId: Id,
    { id, epoch, initiator, sequence, time, signature, keys, bytes }: Omit<Batch, 'rest' | keyof Content>,
    content?: Content,
  ) {
    this.id = id
    this.epoch = epoch
    this.initiator = initiator
    this.sequence = sequence
    this.time = time
    this.signature = signature
    this.keys = keys
    this.bytes = bytes
    this.#content = content
  }

  get isDropped(): boolean {
    return this.#content === undefined
  }

  get transactions(): Transaction[] {
    return (this.#content ?? this.#readAgain()).transactions
  }

  get txIds(): Id[] {
    return (this.#content ?? this.#readAgain()).txIds
  }

  rest(): void {
    this.#content = undefined
  }

  #readAgain(): Content {
    if (latest?.of !== this) latest = { of: this, content: decodeBatch(this.clusterId, this.bytes) }
    return latest.content
  }
}

/** Bytes by which `recent` tells encodings apart: they contain most of the signature. */
const BEGINNING = 128
const RECENT = 64
/**
 * The batches that this process decoded or made last. Signers that share the process decode each at
 * most once, and have its content in memory once.
 */
const recent = new Map<string, { clusterId: Id; batch: WeakRef<WholeBatch> }>()

function remember(clusterId: Id, batch: WholeBatch): WholeBatch {
  dropOldest(recent.set(beginningOf(batch.bytes), { clusterId, batch: new WeakRef(batch) }), RECENT)
  return batch
}

/** The same batch, decoded by another signer of this process, if its content is still in memory. */
function readAlready(clusterId: Id, encoded: Uint8Array): WholeBatch | undefined {
  const known = recent.get(beginningOf(encoded))
  const batch = known?.clusterId === clusterId ? known.batch.deref() : undefined
  return batch && !batch.isDropped && equalBytes(batch.bytes, encoded) ? batch : undefined
}

function beginningOf(encoded: Uint8Array): string {
  return toHex(encoded.subarray(0, BEGINNING))
}

/** What is kept of a batch for ever. Its tree, views and place in the order follow from it. */
export type BatchOutline = Pick<Batch, 'id' | 'initiator' | 'keys'>

/**
 * Makes and signs a batch; it needs at least one transaction. `isRead`: all transactions were
 * decoded from bytes, as those of clients are, and fit into a batch; then other signers of this
 * process may take the batch without decoding it.
 */
export function makeBatch(
  ed25519: Ed25519,
  clusterId: Id,
  linkSecretKey: Uint8Array,
  body: Omit<Decoded<typeof batchCodec>, 'signature'>,
  { isRead = false } = {},
): Batch {
  // A batch is large, so it is encoded once, and the signature is written into its place.
  const encoded = toCbor(batchCodec, { ...body, signature: new Uint8Array(SIGNATURE_BYTES) })
  const { id, behindSignature } = idIn(clusterId, new CborReader(encoded), encoded)
  const signature = ed25519.sign(linkSecretKey, fromHex(id))
  encoded.set(signature, behindSignature - SIGNATURE_BYTES)
  const txIds = body.transactions.map((transaction) => transactionId(clusterId, transaction))
  const { transactions } = body
  const batch = new WholeBatch(
    clusterId,
    { ...body, signature, id, keys: unionOfKeys(transactions), bytes: encoded },
    { transactions, txIds },
  )
  return isRead ? remember(clusterId, batch) : batch
}

/** Decodes a batch. Its signature is not checked: `isSignedBatch`. Errors: `BAD_ENCODING`. */
export function decodeBatch(clusterId: Id, encoded: Uint8Array): Batch {
  const known = readAlready(clusterId, encoded)
  // Each signer needs its own object, for it calls `rest()` when it is done with the batch.
  if (known) return new WholeBatch(clusterId, known, { transactions: known.transactions, txIds: known.txIds })
  // The batch keeps its bytes, so what it contains can share their memory.
  const decoded = fromCbor(batchCodec, encoded, LIMITS.batchBytes, 'batch', { shares: true })
  if (decoded.transactions.length === 0) refuse('batch.transactions', 'empty')
  const keys = unionOfKeys(decoded.transactions)
  if (keys.includes(EPOCH_KEY) && decoded.transactions.length > 1)
    refuse('batch.transactions', 'a change of the signers beside others')
  if (!fitsBatch(keys))
    refuse(
      'batch.transactions',
      `more than ${LIMITS.keysPerBatch} dependency keys, or ${LIMITS.keyBytesPerBatch} bytes of them`,
    )
  const { id, txIds } = idsOf(clusterId, encoded)
  return remember(
    clusterId,
    new WholeBatch(clusterId, { ...decoded, id, keys, bytes: encoded }, { transactions: decoded.transactions, txIds }),
  )
}

/** Decodes a batch that was decoded before, without its transactions. Errors: `BAD_ENCODING`. */
export function undecodedBatch(clusterId: Id, encoded: Uint8Array, known: Pick<Batch, 'id' | 'keys'>): Batch {
  return new WholeBatch(clusterId, {
    ...fromCbor(undecodedCodec, encoded, LIMITS.batchBytes, 'batch'),
    ...known,
    bytes: encoded,
  })
}

/**
 * The first bytes of an encoded batch and of an encoded transaction, without signature: maps with
 * these numbers of fields.
 */
const BATCH_HEAD = headOf(batchContent)
const TRANSACTION_HEAD = headOf(content)
const CONTENT_FIELDS = Object.keys(content).length

function headOf(fields: object): Uint8Array {
  return Uint8Array.of(0xa0 + Object.keys(fields).length)
}

/** The ids of a well-formed batch and of its transactions, hashed from the encoding as it is. */
function idsOf(clusterId: Id, encoded: Uint8Array): Pick<Batch, 'id' | 'txIds'> {
  const reader = new CborReader(encoded)
  const { id } = idIn(clusterId, reader, encoded)
  return { id, txIds: idsAhead(clusterId, reader) }
}

/**
 * The id of a well-formed batch, whose signature is encoded right before the transactions. Leaves
 * the reader at the list of transactions.
 */
function idIn(clusterId: Id, reader: CborReader, encoded: Uint8Array): { id: Id; behindSignature: number } {
  reader.map()
  const first = reader.at
  reader.skip(2 * (Object.keys(batchContent).length - 1))
  const signature = reader.at
  reader.skip(2)
  const behindSignature = reader.at
  reader.skip(1)
  const id = statementId(
    'musig/v1/batch',
    clusterId,
    BATCH_HEAD,
    encoded.subarray(first, signature),
    encoded.subarray(behindSignature),
  )
  return { id, behindSignature }
}

/** The ids of the transactions whose list comes next. The signature is the last field of each. */
function idsAhead(clusterId: Id, reader: CborReader): Id[] {
  const txIds: Id[] = []
  for (let left = reader.list(); left > 0; left--) {
    reader.map()
    const { at } = reader
    reader.skip(2 * CONTENT_FIELDS)
    txIds.push(statementId(TRANSACTION_TAG, clusterId, TRANSACTION_HEAD, reader.since(at)))
    reader.skip(2)
  }
  return txIds
}

/** A batch inside a message or record: a byte string with its encoding. */
export function encodedBatchCodec(clusterId: Id): Codec<Batch> {
  return mapped(
    bytes({ max: LIMITS.batchBytes }),
    (encoded) => decodeBatch(clusterId, encoded),
    (batch) => batch.bytes,
  )
}

/**
 * Whether the batch is signed by this link key. Its id is the digest of its content, for batches
 * are only made and decoded here.
 */
export function isSignedBatch(ed25519: Ed25519, linkKey: Uint8Array, batch: Batch): boolean {
  return ed25519.verify(linkKey, fromHex(batch.id), batch.signature)
}

function unionOfKeys(transactions: readonly Transaction[]): string[] {
  const keys = new Set<string>()
  for (const { deps } of transactions) for (const dep of deps) keys.add(dep)
  return [...keys].sort(compareText)
}

/** Whether a batch may have these keys: a view of it must be within its limits. */
function fitsBatch(keys: readonly string[]): boolean {
  const bytes = keys.reduce((sum, key) => sum + utf8Length(key), 0)
  return keys.length <= LIMITS.keysPerBatch && bytes <= LIMITS.keyBytesPerBatch
}

/** About how many bytes a transaction takes in a batch. */
export function sizeOf(transaction: Transaction): number {
  return transaction.payload.length + transaction.deps.reduce((sum, k) => sum + utf8Length(k) + 2, 0) + 160
}
