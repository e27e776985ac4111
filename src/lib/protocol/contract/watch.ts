/** The messages of a watch, and the rule for its keys (protocol/watches.md). */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { isDependencyKey } from '../machines/stored-values.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Proof } from '../results/proof.js'
import { type KeyValue, MAX_KEYS_PER_READ } from './proofs.js'

export const WATCH_PATH = '/api/watch'
/** The message with which a node says that it keeps up with the cluster. */
export const HEARTBEAT = '{"current":true}'

/** A message of a watch. */
export interface ProvedValue extends KeyValue {
  /** The proof of this one value. */
  proof: Proof
}

/** The query parameter that names what a watch follows: stored keys, query paths, or pages. */
export type WatchParameter = 'key' | 'path' | 'page'

/** A message of a watch of query paths. */
export interface Hint {
  /** The paths that the client should read again. */
  changed: string[]
}

/** The most keys that the paths of one connection may read. A range counts as one. */
export const MAX_HINTED_KEYS = 256
/** The status for a well-formed path that a node cannot watch. */
export const UNWATCHABLE_STATUS = 422

/** Throws `BAD_INPUT` unless one watch can have these query paths. */
export function checkWatchedPaths(paths: readonly string[]): void {
  if (paths.length > MAX_KEYS_PER_READ)
    throw new MusigError('BAD_INPUT', `cannot watch ${paths.length} paths; give each watch 1 to ${MAX_KEYS_PER_READ}`)
  for (const path of paths)
    if (typeof path !== 'string' || !/^\P{Cs}{1,512}$/u.test(path))
      throw new MusigError(
        'BAD_INPUT',
        `cannot watch “${excerpt(String(path))}”; give one query path of 1 to 512 characters`,
      )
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
