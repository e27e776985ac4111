/**
 * The built-in document store: JSON documents that clients create, update, patch and delete. Each
 * change increments a document's version, and a change may require a specific version. A deleted
 * document keeps its version, so that no version has two contents. Documents have no owner, so any
 * client may change them. `apply-document-operation.ts` applies the operations.
 */
import { fromUtf8 } from '../../base/bytes.js'
import { type Codec, list, nullable, type ObjectCodec, object, oneOf, rejectValue, uint } from '../../base/codec.js'
import { isJson } from '../../base/detect-ambiguous-json.js'
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Transaction } from '../model/transaction.js'
import { type DocumentChange, type Entry, entryCodecV1, expiringEntryCodec } from './apply-document-change.js'
import { applyDocumentOperation, type DocumentOperation } from './apply-document-operation.js'
import type { Json } from './deterministic-json.js'
import { discardDeleted, storedIdCodec } from './discard-deleted-documents.js'
import { findIgnoredGuard } from './document-preconditions.js'
import { queryDocuments } from './document-queries.js'
import { EMPTY_RECEIPT, isEmptyTransaction } from './no-op-transaction.js'
import {
  checkExactNumbers,
  type Draft,
  draftOf,
  executable,
  name,
  type OperationOf,
  operationIn,
  operationOf,
  withTypedNames,
} from './parse-operation-payloads.js'
import type { Position, Receipt, StateMachine } from './state-machine.js'
import { hasEmptyTransactions, hasIncrementalDigests } from './state-machine-versions.js'
import { declareWholeState, Table } from './table.js'

export { MAX_DOCUMENT_BYTES } from './apply-document-change.js'

/** A pass-through codec for JSON values that `readJson` has already validated. */
const json: Codec<Json> = {
  encode: (value) => value,
  decode: (plain) => plain as Json,
  write: throwJsonOnly,
  read: throwJsonOnly,
}
const expected = nullable(uint())

const operations = {
  /** Creates a document that does not exist. */
  create: object({ op: oneOf(['create']), id: name, document: json }),
  /** Replaces an existing document. */
  update: optional(withVersion, object({ op: oneOf(['update']), id: name, document: json, version: expected })),
  /** Creates or replaces a document. */
  put: optional(withVersion, object({ op: oneOf(['put']), id: name, document: json, version: expected })),
  /** Merges a patch into an existing document (RFC 7386). */
  patch: optional(withVersion, object({ op: oneOf(['patch']), id: name, patch: json, version: expected })),
  delete: optional(withVersion, object({ op: oneOf(['delete']), id: name, version: expected })),
}

/** The maximum time to live of a document, in seconds, which is more than a century. */
export const MAX_SECONDS = 2 ** 32
const seconds = nullable(uint(MAX_SECONDS))

/** The operations from state machine version 2 on, in which documents may expire. */
const expiringOperations = {
  create: optional(withSeconds, object({ op: oneOf(['create']), id: name, document: json, seconds })),
  update: optional(withBoth, object({ op: oneOf(['update']), id: name, document: json, version: expected, seconds })),
  put: optional(withBoth, object({ op: oneOf(['put']), id: name, document: json, version: expected, seconds })),
  patch: optional(withBoth, object({ op: oneOf(['patch']), id: name, patch: json, version: expected, seconds })),
  delete: operations.delete,
}

/** The changes that an `all` transaction may contain. */
const single = { ...expiringOperations, expect: object({ op: oneOf(['expect']), id: name, version: uint() }) }

const change: Codec<DocumentChange> = {
  encode: throwJsonOnly,
  decode: (plain) => operationIn(single, plain),
  write: throwJsonOnly,
  read: throwJsonOnly,
}

const newOperations = {
  ...expiringOperations,
  /** Applies all listed changes atomically. */
  all: object({ op: oneOf(['all']), changes: list(change, LIMITS.keysPerTransaction) }),
}

type Operation = OperationOf<typeof operations> | OperationOf<typeof newOperations>

/** A codec that accepts missing fields and fills them in with `fill`. */
function optional<T>(fill: (plain: object) => object, codec: ObjectCodec<T>): ObjectCodec<T> {
  return { ...codec, decode: (plain, form, path) => codec.decode(fill(plain as object), form, path) }
}

// One function per set of defaults, because a generic one is several times slower.
function withVersion(plain: object): object {
  return { version: null, ...plain }
}

function withSeconds(plain: object): object {
  return { seconds: null, ...plain }
}

function withBoth(plain: object): object {
  return { version: null, seconds: null, ...plain }
}

/** Operations are encoded only as JSON, because this project's CBOR has no fractional numbers. */
function throwJsonOnly(): never {
  return rejectValue('document', 'operations stand in JSON alone')
}

/** Returns the dependency key of a document, which is also its query path. */
export function documentKey(id: string): string {
  return `doc:${id}`
}

function keysOf(operation: Operation): string[] {
  return operation.op === 'all' ? operation.changes.map(({ id }) => documentKey(id)) : [documentKey(operation.id)]
}

function draft(op: string, id: string, fields: object, version: number | undefined): Draft {
  return draftOf(operations, keysOf, checkGuards({ op, id, ...fields, ...(version !== undefined && { version }) }))
}

/**
 * Returns the fields of a new operation unchanged. Throws `BAD_INPUT` if a guard would be ignored.
 */
function checkGuards(fields: object): object {
  const problem = findIgnoredGuard(fields)
  if (problem !== undefined) throw new MusigError('BAD_INPUT', problem)
  return fields
}

/** The admission check: rejects inexact numbers, and guards that execution would ignore. */
export function checkAdmission(transaction: Transaction): string | undefined {
  const text = fromUtf8(transaction.payload) ?? ''
  // Most payloads contain no null and need not be parsed again.
  const ignored = text.includes('null') && isJson(text) ? findIgnoredGuard(parseExactly(text)) : undefined
  return checkExactNumbers(transaction) ?? ignored
}

/** Normalizes the document ids in an operation, including those in the changes of an `all`. */
function typed(fields: { op?: unknown; changes?: unknown }, prefix = ''): object {
  const { op, changes } = fields
  if (op !== 'all' || !Array.isArray(changes)) return withTypedNames(expiringOperations, fields, prefix)
  return {
    ...fields,
    changes: changes.map((one: unknown) =>
      typeof one === 'object' && one !== null ? withTypedNames(single, one, prefix) : one,
    ),
  }
}

/**
 * Builds a payload that creates a document which does not exist yet. A new document has no version
 * to check, so giving `version` is an error. Throws `BAD_INPUT` for invalid arguments.
 */
export function createPayload(id: string, document: Json, version?: never): Draft {
  return draft('create', id, { document }, version)
}

/**
 * Builds a payload that replaces an existing document. With `version`, the transaction fails unless
 * the document has that version. Throws `BAD_INPUT` for invalid arguments.
 */
export function updatePayload(id: string, document: Json, version?: number): Draft {
  return draft('update', id, { document }, version)
}

/**
 * Builds a payload that creates or replaces a document. With `version`, the transaction fails
 * unless the document has that version. Throws `BAD_INPUT` for invalid arguments.
 */
export function putPayload(id: string, document: Json, version?: number): Draft {
  return draft('put', id, { document }, version)
}

/**
 * Builds a payload that merges an RFC 7386 patch into an existing document. With `version`, the
 * transaction fails unless the document has that version. Throws `BAD_INPUT` for invalid arguments.
 */
export function patchPayload(id: string, patch: Json, version?: number): Draft {
  return draft('patch', id, { patch }, version)
}

/**
 * Builds a payload that deletes a document. With `version`, the transaction fails unless the
 * document has that version. Throws `BAD_INPUT` for invalid arguments.
 */
export function deletePayload(id: string, version?: number): Draft {
  return draft('delete', id, {}, version)
}

/**
 * Builds a payload that makes several changes atomically. The cluster needs version 2 or later of
 * the `documents` state machine. Throws `BAD_INPUT` for invalid arguments.
 */
export function allPayload(changes: readonly DocumentChange[]): Draft {
  return draftOf(newOperations, keysOf, typed(checkGuards({ op: 'all', changes })))
}

/**
 * Builds an operation, with its dependency keys, from fields that were parsed from JSON text.
 * Integers above 2^53 − 1 are allowed here, because the text shows whether they are exact; the
 * payload functions reject them, because a program's number may already be rounded. As in all
 * commands, `doc:stock` names the document `stock`. Throws `BAD_INPUT`.
 */
export function documentsDraft(fields: object, version?: number): Draft {
  const write = (read: object) => executable(JSON.stringify(read))
  const named = typed(checkGuards(fields), 'doc:')
  return version === 1 ? draftOf(operations, keysOf, named, write) : draftOf(newOperations, keysOf, named, write)
}

/**
 * The `documents` state machine up to version 4; `machineByName` creates any version. Its queries:
 * - `doc:ID`: `{id, version, document}`, with `expires` if the document expires;
 * - `doc:ID,ID,…` and `docs:PREFIX`: `{documents, next}` from one consistent state, where `next` is
 *   the path of the next page or null;
 * - `version:ID`: `{id, version, exists}`, also for a deleted document;
 * - `documents`: `{count}`.
 */
export class Documents implements StateMachine {
  /**
   * The admission check: returns why a signer does not accept this otherwise valid transaction from
   * a client, or undefined.
   */
  readonly objection: (transaction: Transaction) => string | undefined = checkAdmission
  readonly #isVersion1: boolean
  readonly #hasEmptyTransactions: boolean
  readonly #documents: Table<Entry>

  /**
   * `version` is the state machine version. In version 1, a transaction changes one document and
   * documents do not expire. From version 3 on, a transaction with keys and no payload changes no
   * state. From version 4 on, the digest is incremental.
   */
  constructor(version = 1) {
    this.#isVersion1 = version === 1
    this.#hasEmptyTransactions = hasEmptyTransactions({ machine: 'documents', version })
    const [table, entry] = this.#isVersion1
      ? (['documents', entryCodecV1] as const)
      : (['documents/2', expiringEntryCodec] as const)
    const isIncremental = hasIncrementalDigests({ machine: 'documents', version })
    this.#documents = new Table(table, storedIdCodec, entry, { isSorted: true, isIncremental })
    declareWholeState(this, this.#documents)
  }

  check(transaction: Transaction): string | undefined {
    if (this.#hasEmptyTransactions && isEmptyTransaction(transaction)) return undefined
    const read = this.#read(transaction)
    return typeof read === 'string' ? read : undefined
  }

  apply(transaction: Transaction, position?: Position): Receipt {
    if (this.#hasEmptyTransactions && isEmptyTransaction(transaction)) return EMPTY_RECEIPT
    const read = this.#read(transaction)
    if (typeof read === 'string') return { ok: false, reason: read }
    return applyDocumentOperation(this.#documents, read.operation, position?.time ?? 0)
  }

  /**
   * Discards the documents that are deleted, or expired at a Unix time in seconds. Under retention,
   * every node calls this at each garbage-collection epoch, with the epoch's cut-off time.
   */
  collectGarbage(time: number): void {
    discardDeleted(this.#documents, time)
  }

  query(path: string): unknown {
    return queryDocuments(this.#documents, path)
  }

  keysOf(path: string): string[] | undefined {
    const [, ids] = /^(?:doc|version):(.*)$/s.exec(path) ?? []
    return ids
      ?.split(',')
      .filter((id) => id !== '')
      .map(documentKey)
  }

  digest(): Uint8Array {
    return this.#documents.digest()
  }

  snapshot(): Uint8Array {
    return this.#documents.snapshot()
  }

  restore(snapshot: Uint8Array): void {
    this.#documents.restore(snapshot)
  }

  parts(): Iterable<Uint8Array> {
    return this.#documents.parts()
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    this.#documents.restoreParts(parts)
  }

  #read(transaction: Transaction): { operation: DocumentOperation } | string {
    return this.#isVersion1 ? operationOf(operations, keysOf, transaction) : readDocumentOperation(transaction)
  }
}

/** Parses a transaction's operation, from version 2 on. Returns the reason if it is invalid. */
export function readDocumentOperation(transaction: Transaction): { operation: DocumentOperation } | string {
  return operationOf(newOperations, keysOf, transaction)
}
