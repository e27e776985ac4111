/**
 * Validates and copies the receipts of users' state machines, so that a state machine cannot later
 * change what clients were told. Receipts of the built-in state machines are trusted.
 */
import { shorten, utf8Length } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import { parseExactly } from '../../base/json-depth.js'
import type { Receipt } from './state-machine.js'

/** The maximum size of a receipt as JSON, in bytes. */
export const MAX_RECEIPT_BYTES = 1024 * 1024
/** A node keeps the receipts of a batch in one text, and sandboxed code must not overflow it. */
export const MAX_SANDBOXED_RECEIPT_BYTES = 64 * 1024

/** The maximum length of a failed transaction's reason, in characters. */
export const MAX_REASON = 1000

/**
 * The maximum nesting depth of a receipt. The engine's own limit depends on the current stack, but
 * all signers must apply the same one.
 */
const MAX_DEPTH = 500

/**
 * Copies a value through a JSON round trip; returns undefined if it has no JSON form. Throws
 * `BAD_ENCODING` if it cannot be serialized, exceeds `maxBytes` or is nested too deeply.
 */
export function jsonCopy(
  value: unknown,
  path: string,
  maxBytes: number,
  replacer?: (name: string, value: unknown) => unknown,
): unknown {
  let text: string | undefined
  try {
    text = JSON.stringify(value, replacer)
  } catch (error) {
    rejectValue(path, `not JSON: ${shorten(error instanceof Error ? error.message : String(error), 100)}`)
  }
  if (text === undefined) return undefined
  if (text.length > maxBytes || (text.length * 3 > maxBytes && utf8Length(text) > maxBytes))
    rejectValue(path, `more than ${maxBytes} bytes of JSON`)
  const copy: unknown = parseExactly(text)
  // Each level of nesting takes at least two characters, so short texts need no depth check.
  if (text.length > 2 * MAX_DEPTH && isTooDeep(copy)) rejectValue(path, `JSON nested more than ${MAX_DEPTH} deep`)
  return copy
}

/** Whether a value is nested more deeply than `MAX_DEPTH`. */
export function isTooDeep(value: unknown): boolean {
  return isDeeper(value, MAX_DEPTH)
}

function isDeeper(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((item) => isDeeper(item, depth - 1))
}

/**
 * Validates and copies the receipt that a state machine returned. Throws `BAD_ENCODING` with the
 * reason if it is malformed.
 */
export function readReceipt(given: unknown, maxBytes = MAX_RECEIPT_BYTES): Receipt {
  const copy = jsonCopy(given, 'receipt', maxBytes)
  if (typeof copy !== 'object' || copy === null || Array.isArray(copy))
    rejectValue('receipt', 'neither {ok: true, result} nor {ok: false, reason}')
  const { ok, result = null, reason } = copy as { ok?: unknown; result?: unknown; reason?: unknown }
  if (ok === true) return { ok, result }
  if (ok !== false) rejectValue('receipt', '“ok” is neither true nor false')
  if (typeof reason !== 'string' || reason === '') rejectValue('receipt', '“reason” is no text')
  return { ok, reason: shorten(reason, MAX_REASON) }
}
