/** Selects the transactions of a subscription by their dependency keys (api.md, *Filters*). */
import { utf8Length } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { toNfc } from '../../base/nfc.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The most keys and prefixes, together, in one filter. */
export const MAX_FILTER_TERMS = 64

/** Whether a transaction or a batch with these dependency keys is wanted. */
export type KeyFilter = (keys: readonly string[]) => boolean

/**
 * Returns a filter that accepts any of the keys, and any key that starts with one of the prefixes.
 * Returns undefined if there are none. Throws `BAD_INPUT` if there are too many, or if one of them
 * is empty or longer than a key.
 */
export function keyFilter(keys: readonly string[], prefixes: readonly string[]): KeyFilter | undefined {
  const terms = [...keys, ...prefixes]
  if (terms.length === 0) return undefined
  if (terms.length > MAX_FILTER_TERMS)
    throw new MusigError(
      'BAD_INPUT',
      `the filter has ${terms.length} keys and prefixes, but the limit is ${MAX_FILTER_TERMS}; use a shorter common prefix`,
    )
  const invalid = terms.find((term) => term === '' || utf8Length(toNfc(term)) > LIMITS.keyBytes)
  if (invalid !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `cannot filter by “${excerpt(invalid)}”: give a key or prefix of 1 to ${LIMITS.keyBytes} bytes`,
    )
  // Dependency keys are in NFC, so text in another form would never match.
  const exact = new Set(keys.map(toNfc))
  const starts = prefixes.map(toNfc)
  return (candidates) => candidates.some((key) => exact.has(key) || starts.some((start) => key.startsWith(start)))
}
