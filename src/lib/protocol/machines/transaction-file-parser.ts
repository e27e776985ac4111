/**
 * Parses the objects in a file of transactions. An object is an operation (`{"op": …}`, whose keys
 * are derived or found), a payload with keys (`{"deps": […], "payload": …}`), or a complete
 * transaction (`{"transaction": …}`).
 */
import { fromUtf8, utf8 } from '../../base/bytes.js'
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { fromJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { toNfc } from '../../base/nfc.js'
import { readJsonText, readText } from '../../base/text-decoding.js'
import { normalizeKeys } from '../model/dependency-keys.js'
import { LIMITS } from '../model/protocol-limits.js'
import { type Transaction, transactionCodec } from '../model/transaction.js'
import { documentsDraft } from './json-document-store.js'
import { ledgerDraft } from './ledger.js'
import { type Draft, executable } from './parse-operation-payloads.js'
import { isKeyedMachine, isMachineFile, type MachineName, parseMachineName } from './state-machine-versions.js'

/** The field in which a retry file names the key that is to sign a line. */
export const SENDER_FIELD = 'musig:as'
/** The field with which a retry file marks a line that has failed during an unfinished import. */
export const FAILURE_FIELD = 'musig:failed'

interface EarlierFailure {
  txId: string
  reason: string
}

/** One transaction that was read from a file. */
export interface TransactionLine {
  /** The 1-based number of the transaction's first line, of its row in a table, or of its place in a list. */
  line: number
  /**
   * The payload and keys of a new transaction, or a complete transaction, which is executed only
   * once even if it is submitted again.
   */
  content: Draft | Transaction
  /** The JSON from which a new transaction with the same content can be made. */
  json: unknown
  /** Whether a signer must find the keys of such a new transaction. */
  findsDeps?: boolean
  /** The value of `SENDER_FIELD`, which `json` lacks. */
  senderLabel?: string
  /** The value of `FAILURE_FIELD`, which `json` lacks too. */
  failure?: EarlierFailure
}

/**
 * Returns the function that reads one object of a file, and throws `BAD_INPUT` or `BAD_ENCODING` if
 * it is no transaction. With `isAuto`, an object without `deps` counts as having `"deps": "auto"`.
 */
export function transactionLineReader(
  machine: string,
  isAuto = false,
): (json: unknown, line: number) => TransactionLine {
  const runs = parseMachineName(machine)
  const canSearch = isMachineFile(machine) && isKeyedMachine(machine)
  return (json, line) => {
    const given = requireObject(json as Json)
    if (!(SENDER_FIELD in given || FAILURE_FIELD in given)) return { line, ...readObject(given) }
    const { [SENDER_FIELD]: senderLabel, [FAILURE_FIELD]: failure, ...object } = given
    if (senderLabel !== undefined && typeof senderLabel !== 'string')
      throw new MusigError('BAD_INPUT', `“${SENDER_FIELD}” must be a string`)
    return {
      line,
      ...(senderLabel && { senderLabel }),
      ...(failure !== undefined && { failure: readFailure(failure) }),
      ...readObject(object),
    }
  }

  function readObject(object: JsonObject): Omit<TransactionLine, 'line'> {
    const findsDeps = object.deps === 'auto' || (isAuto && object.deps === undefined && !isComplete(object))
    return findsDeps ? readAutoLine(object, runs, canSearch) : readLine(object, runs)
  }
}

function readFailure(json: Json): EarlierFailure {
  const { txId, reason } = requireObject(json)
  if (typeof txId === 'string' && typeof reason === 'string') return { txId, reason }
  throw new MusigError('BAD_INPUT', `“${FAILURE_FIELD}” needs the strings “txId” and “reason”`)
}

/** Whether white space around one of the line's dependency keys was removed. */
export function hasTrimmedKey({ json, content }: TransactionLine): boolean {
  const { deps } = json as { deps?: unknown }
  return Array.isArray(deps) && deps.some((key) => !content.deps.includes(toNfc(String(key))))
}

/**
 * Combines keys that the user typed with a payload. Throws `BAD_INPUT` if either exceeds its limit.
 */
export function plainDraft(keys: readonly string[], payload: Uint8Array): Draft {
  const deps = normalizeKeys(keys)
  if (deps.length > LIMITS.keysPerTransaction)
    throw new MusigError(
      'BAD_INPUT',
      `${deps.length} dependency keys; a transaction has at most ${LIMITS.keysPerTransaction}`,
    )
  if (payload.length > LIMITS.payloadBytes)
    throw new MusigError('BAD_INPUT', `the payload has ${payload.length} bytes; the limit is ${LIMITS.payloadBytes}`)
  return { deps, payload }
}

/** Parses JSON that a user typed or saved. `what` names it in errors. Throws `BAD_INPUT`. */
export function readTypedJson(bytes: Uint8Array, what: string): Json {
  return readJsonText(readText(bytes, what), what) as Json
}

type JsonObject = { [field: string]: Json }

function requireObject(json: Json): JsonObject {
  if (typeof json !== 'object' || json === null || Array.isArray(json))
    throw new MusigError('BAD_INPUT', 'not a JSON object')
  return json
}

/** An operation may have a field of its own that is named `transaction`, such as a payment's id. */
function isComplete({ op, transaction }: JsonObject): boolean {
  if (transaction === undefined || op === undefined) return transaction !== undefined
  try {
    fromJson(transactionCodec, transaction, 'transaction')
    return true
  } catch (error) {
    if (error instanceof MusigError) return false
    throw error
  }
}

/** The line's `json` keeps `auto`, so that an import can be resumed without the flag. */
function readAutoLine(
  { deps: _, ...json }: JsonObject,
  machine: MachineName,
  canSearch: boolean,
): Omit<TransactionLine, 'line'> {
  const isOperation = !isComplete(json) && (json.payload === undefined || 'op' in json)
  const line = readLine(canSearch && isOperation && 'op' in json ? { payload: json } : json, machine)
  if (!canSearch && (isOperation || 'nonce' in line.content)) return line
  // This object is already a copy. In Node 20, a spread with a further field is slower than parsing the row.
  const saved = Object.assign(line.json as JsonObject, { deps: 'auto' })
  if (canSearch) return { content: line.content, json: saved, findsDeps: true }
  if (machine.machine !== 'ledger' && machine.machine !== 'documents')
    throw new MusigError('BAD_INPUT', 'this state machine does not say which keys it uses; list them in “deps”')
  return {
    content: operationDraft(requireObject(readTypedJson(line.content.payload, 'the payload')), machine),
    json: saved,
  }
}

function readLine(json: JsonObject, machine: MachineName): Omit<TransactionLine, 'line'> {
  if ('op' in json && !isComplete(json)) return { content: operationDraft(json, machine), json }
  const { deps = [], payload, transaction, ...rest } = json
  const [beside] = transaction === undefined ? [] : ['version', 'seconds'].filter((guard) => Object.hasOwn(json, guard))
  if (beside !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `“${beside}” has no effect beside a complete “transaction”; put it into the payload`,
    )
  if (transaction !== undefined) return wholeLine(fromJson(transactionCodec, transaction, 'transaction'), json)
  if (payload === undefined) return { content: operationDraft(json, machine), json }
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined)
    throw new MusigError('BAD_INPUT', `unknown field “${unknown}”; the fields are deps and payload`)
  if (!Array.isArray(deps) || !deps.every((key) => typeof key === 'string'))
    throw new MusigError('BAD_INPUT', '“deps” must be a list of strings')
  return {
    content: plainDraft(deps as string[], utf8(typeof payload === 'string' ? payload : payloadText(payload, machine))),
    json,
  }
}

/**
 * Builds the entry for a complete transaction. If its payload is text, `json` is the equivalent
 * `{deps, payload}`.
 */
function wholeLine(content: Transaction, json: Json): Omit<TransactionLine, 'line'> {
  const payload = fromUtf8(content.payload)
  return { content, json: payload === undefined ? json : { deps: content.deps, payload } }
}

/**
 * Serializes a JSON payload. For `documents`, numbers are rewritten into the notations that signers
 * execute.
 */
function payloadText(payload: Json, { machine }: MachineName): string {
  const text = canonicalJson(payload)
  return machine === 'documents' ? executable(text) : text
}

/** Returns the payload and keys of an operation of a built-in state machine. Throws `BAD_INPUT`. */
export function operationDraft(operation: JsonObject, { machine, version }: MachineName): Draft {
  if (!Object.hasOwn(operation, 'op'))
    throw new MusigError('BAD_INPUT', 'the object needs a “payload” or an “op” field')
  if (machine === 'ledger') return ledgerDraft(operation)
  if (machine === 'documents') return documentsDraft(operation, version)
  throw new MusigError(
    'BAD_INPUT',
    '“op” works only with the built-in state machines, or with --deps auto; otherwise give “deps” and “payload”',
  )
}
