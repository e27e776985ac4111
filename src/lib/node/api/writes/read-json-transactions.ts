/** Reads the transactions of a JSON request, whose payloads may be hex or JSON (signing.md). */
import { toHex, utf8 } from '../../../base/bytes.js'
import { canonicalJson, type Json } from '../../../base/canonical-json.js'
import { fromJson, rejectValue } from '../../../base/codec.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { type Transaction, transactionCodec, transactionsCodec } from '../../../protocol/model/transaction.js'

/** Reads the field `transaction` of a request. Throws `BAD_ENCODING` if it is malformed. */
export function readJsonTransaction(given: unknown): Transaction {
  return fromJson(transactionCodec, withHexPayload(given, 'transaction'), 'transaction')
}

/** Reads the field `transactions` of a request. Throws `BAD_ENCODING` if it is malformed. */
export function readJsonTransactions(given: unknown): Transaction[] {
  const isList = Array.isArray(given) && given.length <= LIMITS.transactionsPerBatch
  const converted = isList ? given.map((item, i) => withHexPayload(item, 'transactions', i)) : given
  return fromJson(transactionsCodec, converted, 'transactions')
}

/** Replaces the field `json` by a `payload` that holds its canonical text. */
function withHexPayload(given: unknown, path: string, index?: number): unknown {
  if (typeof given !== 'object' || given === null || !('json' in given)) return given
  const { json, ...fields } = given
  if ('payload' in fields)
    rejectValue(index === undefined ? path : `${path}[${index}]`, 'has both “payload” and “json”; give only one')
  return { ...fields, payload: toHex(utf8(canonicalJson(json as Json))) }
}
