/**
 * Decides whether two lists of dependency keys conflict, and normalizes keys entered by users so
 * that keys which look the same are the same. Stored and received keys are never normalized,
 * because transaction ids cover them. `transaction.ts` defines which keys are valid.
 */
import { compareText, utf8Length } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { typedText } from '../../base/normalize-user-input.js'
import { LIMITS } from './protocol-limits.js'

/** The dependency key of reconfiguration transactions. It conflicts with every batch. */
export const EPOCH_KEY = 'musig:epoch'

/**
 * The dependency keys of a version 2 reconfiguration, which acts as a fence (protocol/epochs.md).
 */
export const FENCE_KEYS: readonly string[] = [EPOCH_KEY, 'musig:fence']

/**
 * The dependency keys of a fence that changes the state machine (protocol/upgrades.md).
 */
export const MACHINE_FENCE_KEYS: readonly string[] = [...FENCE_KEYS, 'musig:machine']

/** Whether these dependency keys are those of a version 2 reconfiguration. */
export function isFence(keys: readonly string[]): boolean {
  return keys.length >= FENCE_KEYS.length && keys.every((key, i) => key === MACHINE_FENCE_KEYS[i])
}

/** Whether these dependency keys are those of a version 1 reconfiguration. */
export function isVersion1Reconfiguration(keys: readonly string[]): boolean {
  return keys.length === 1 && keys[0] === EPOCH_KEY
}

/** Whether these dependency keys are those of a reconfiguration of either version. */
export function isReconfiguration(keys: readonly string[]): boolean {
  return isFence(keys) || isVersion1Reconfiguration(keys)
}

/**
 * Whether two batches with these sorted keys conflict: they share a key, or either batch is a
 * reconfiguration.
 */
export function keysConflict(a: readonly string[], b: readonly string[]): boolean {
  return conflictsWith(a)(b)
}

/**
 * Returns a predicate equivalent to `keysConflict`, for comparing one key list with many others.
 */
export function conflictsWith(a: readonly string[]): (b: readonly string[]) => boolean {
  if (isReconfiguration(a)) return () => true
  const keys = new Set(a)
  return (b) => isReconfiguration(b) || b.some((k) => keys.has(k))
}

/**
 * Normalizes a dependency key entered by a user; `what` describes it in error messages. Throws
 * `BAD_INPUT` if it contains invisible characters or its length is out of range.
 */
export function normalizeKey(typed: string, what = 'the dependency key'): string {
  const key = typedText(typed, what)
  const length = utf8Length(key)
  if (length === 0 || length > LIMITS.keyBytes)
    throw new MusigError('BAD_INPUT', `${what} has ${length} bytes; a dependency key has 1 to ${LIMITS.keyBytes}`)
  return key
}

/** Normalizes, deduplicates and sorts dependency keys entered by a user. Throws `BAD_INPUT`. */
export function normalizeKeys(typed: readonly string[]): string[] {
  return [...new Set(typed.map((key) => normalizeKey(key)))].sort(compareText)
}
