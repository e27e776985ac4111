/**
 * Finds guards of document operations (`version` and `seconds`) that are present but would have no
 * effect. Execution treats `null` like a missing guard, and must continue to do so because stored
 * transactions are executed again. Such operations are therefore rejected before they are ordered:
 * by the payload functions and by the admission check.
 */

const GUARDS = [
  { field: 'version', expected: 'the version that the document must have', without: 'to skip the check' },
  { field: 'seconds', expected: 'the seconds after which the document expires', without: 'to set no expiry' },
] as const

/** Describes the first guard of an operation that would be ignored; undefined if there is none. */
export function findIgnoredGuard(operation: unknown): string | undefined {
  if (!isObject(operation)) return undefined
  const { op, changes } = operation
  if (op !== 'all' || !Array.isArray(changes)) return findInChange(operation, '')
  return changes
    .map((change: unknown, index) => (isObject(change) ? findInChange(change, `changes[${index}].`) : undefined))
    .find((problem) => problem !== undefined)
}

function findInChange(change: Record<string, unknown>, path: string): string | undefined {
  for (const { field, expected, without } of GUARDS) {
    const value = change[field]
    const lost = describeLostValue(value)
    if (lost !== undefined) return `${path}${field} is ${lost}: give ${expected}, or omit “${field}” ${without}`
  }
  return undefined
}

/** Names a value that JSON writes as `null` or omits. `undefined` counts as an omitted field. */
function describeLostValue(value: unknown): string | undefined {
  if (value === null || (typeof value === 'number' && !Number.isFinite(value))) return String(value)
  // Other wrong types reach the codec, but an object may turn into `null` too, as invalid dates do.
  return ['function', 'symbol', 'object'].includes(typeof value) ? 'not a number' : undefined
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
