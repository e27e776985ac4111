/** The messages of a watch, and the rule for its keys (watching.md). */
import { MusigError } from '../base/errors.js'
import { excerpt } from '../base/normalize-user-input.js'
import { LIMITS } from '../core/model/protocol-limits.js'
import { isDependencyKey } from '../machines/stored-values.js'
import type { Proof } from '../protocols/results/proof.js'
import { type KeyValue, MAX_KEYS_PER_READ } from './proofs.js'

export const WATCH_PATH = '/api/watch'
/** The message with which a node says that it keeps up with the cluster. */
export const HEARTBEAT = '{"current":true}'

/** A message of a watch. */
export interface ProvedValue extends KeyValue {
  /** The proof of this one value. */
  proof: Proof
}

/** Throws `BAD_INPUT` unless one watch can have these keys. */
export function checkWatchedKeys(keys: readonly string[]): void {
  if (!Array.isArray(keys)) throw new MusigError('BAD_INPUT', 'give the keys to watch as a list, as in ["acct:alice"]')
  if (keys.length === 0 || keys.length > MAX_KEYS_PER_READ)
    throw new MusigError('BAD_INPUT', `cannot watch ${keys.length} keys; give each watch 1 to ${MAX_KEYS_PER_READ}`)
  for (const [i, key] of keys.entries()) {
    const refusal = `cannot watch “${excerpt(String(key))}”`
    if (!isDependencyKey(key))
      throw new MusigError(
        'BAD_INPUT',
        `${refusal}; give a key of 1 to ${LIMITS.keyBytes} bytes in NFC that does not start with a byte order mark`,
      )
    if (keys.indexOf(key) < i) throw new MusigError('BAD_INPUT', `${refusal} twice; give each key once`)
  }
}
