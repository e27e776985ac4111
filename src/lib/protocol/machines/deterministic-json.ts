/**
 * Parses JSON for the built-in state machines. Every signer gets the same value from a text, or
 * rejects it for the same reason: duplicate keys, inexact numbers or excessive nesting.
 */
import { fromUtf8 } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { type Ambiguity, findAmbiguity, MAX_JSON_DEPTH, survivesParsing } from '../../base/detect-ambiguous-json.js'
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'

export type { Json }

/** These texts are in receipts, so they must never change. */
const REASONS: Record<Ambiguity, string> = {
  'nested too deep': `JSON nested more than ${MAX_JSON_DEPTH} deep`,
  'name twice': 'JSON with a key that stands twice',
  'half a surrogate pair': 'JSON text with half a surrogate pair',
  'number not kept': 'JSON with a number that cannot be kept exactly',
}

/**
 * Parses JSON. `accepts` decides whether a number is acceptable as written. Throws
 * `BAD_ENCODING` with a reason that is identical at all signers.
 */
export function readJson(json: Uint8Array | string, accepts: (number: string) => boolean = survivesParsing): Json {
  const text = typeof json === 'string' ? json : (fromUtf8(json) ?? '')
  let value: Json
  try {
    value = parseExactly(text)
  } catch {
    // The engine's message is not used, because it differs between engines and this reason goes
    // into receipts.
    throw new MusigError('BAD_ENCODING', 'not JSON in UTF-8')
  }
  const found = findAmbiguity(text, accepts)
  if (found) throw new MusigError('BAD_ENCODING', REASONS[found.type])
  return value
}
