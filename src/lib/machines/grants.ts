/**
 * The format of grants. The grants of a *reader* are a stored list under a
 * reserved key. Each grant is a path, or a prefix followed by a star.
 */
import { parseExactly } from '../base/json-depth.js'
import type { StoredValue } from './keyed-state-machine.js'
import { isStorableKey } from './stored-values.js'

export const GRANTS_PREFIX = 'musig:reader:'
/** The reader that stands for every user. Any other reader is a public key in lowercase hex. */
export const ALL_USERS = 'all'
export const MAX_GRANTS_PER_READER = 256

export function isGrantsKey(key: string): boolean {
  return key.startsWith(GRANTS_PREFIX)
}

/** Returns the keys whose values decide what the user with this public key may read. */
export function grantsKeysOf(publicKey: string): [own: string, shared: string] {
  return [GRANTS_PREFIX + publicKey, GRANTS_PREFIX + ALL_USERS]
}

/**
 * A star may only end a grant. The prefix `inv:*,a:` would otherwise match the path `inv:*,a:`,
 * which is a page of the listing of all keys that begin with `inv:`.
 */
export function isGrant(grant: unknown): grant is string {
  if (typeof grant !== 'string') return false
  const path = grant.endsWith('*') ? grant.slice(0, -1) : grant
  return grant === '*' || (isStorableKey(path) && !path.includes('*'))
}

/** Returns the grants in the value of a reader's key. Whatever is malformed grants nothing. */
export function grantsIn(text: StoredValue): string[] {
  const list = text?.startsWith('[') ? parseExactly(text) : undefined
  return Array.isArray(list) && list.length <= MAX_GRANTS_PER_READER ? list.filter(isGrant) : []
}

/**
 * Whether a user may read a key or a query path, given the grants under `grantsKeysOf(publicKey)`.
 * The path of a range is its prefix followed by a star.
 */
export function mayRead(publicKey: string, grants: readonly string[], path: string): boolean {
  const covers = (grant: string) => (grant.endsWith('*') ? path.startsWith(grant.slice(0, -1)) : path === grant)
  return grants.some(covers) || grantsKeysOf(publicKey).includes(path)
}
