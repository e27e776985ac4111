/**
 * The format of grants (protocol/grants.md). The grants of a *reader* are a stored list under
 * a reserved key. Each grant is a path, or a prefix followed by a star.
 */
import { compareText, shorten } from '../../base/bytes.js'
import { parseExactly } from '../../base/json-depth.js'
import type { StoredValue } from './keyed-state-machine.js'
import { isStorableKey } from './stored-values.js'
import { TIMER_PREFIX } from './timers.js'

export const GRANTS_PREFIX = 'musig:reader:'
/** The reader that stands for every user. Any other reader is a public key in lowercase hex. */
const ALL_USERS = 'all'
const MAX_GRANTS_PER_READER = 256

export function isGrantsKey(key: string): boolean {
  return key.startsWith(GRANTS_PREFIX)
}

export function isReader(name: string): boolean {
  return name === ALL_USERS || /^[0-9a-f]{64}$/.test(name)
}

/** Returns the keys whose values decide what the user with this public key may read. */
export function grantsKeysOf(publicKey: string | undefined): string[] {
  const shared = GRANTS_PREFIX + ALL_USERS
  return publicKey === undefined ? [shared] : [GRANTS_PREFIX + publicKey, shared]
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

/** Returns the value of a reader's key. Null deletes the key. */
export function storedGrants(grants: Iterable<string>): string[] | null {
  const list = [...grants].sort(compareText)
  return list.length === 0 ? null : list
}

/** Returns the problem, if any. It can be in a receipt, so its text must never change. */
export function tooManyGrants(key: string, count: number): string | undefined {
  if (count <= MAX_GRANTS_PER_READER) return undefined
  return `“${key}” would have ${count} grants, but the limit is ${MAX_GRANTS_PER_READER}; grant a prefix instead of each key`
}

/** Returns why an initial value under a reader's key is not a list of grants, or undefined. */
export function validateGrants(key: string, value: unknown): string | undefined {
  if (!isReader(key.slice(GRANTS_PREFIX.length)))
    return `the key “${key}” must end in “${ALL_USERS}”, or in a public key as 64 lowercase hex digits`
  const [invalid] = Array.isArray(value) ? value.filter((grant) => !isGrant(grant)) : [value]
  if (Array.isArray(value) && invalid === undefined) return tooManyGrants(key, value.length)
  return `“${key}” must be a list of grants such as ["KEY", "PREFIX*"], with no other star, but has ${shorten(JSON.stringify(invalid))}`
}

/**
 * Whether a user may read a key or a query path, given the grants under `grantsKeysOf(publicKey)`.
 * The path of a range is its prefix followed by a star.
 */
export function mayRead(publicKey: string | undefined, grants: readonly string[], path: string): boolean {
  // The prefix of a customer who takes the name `musig` would otherwise cover everybody's timers.
  const reserved = [GRANTS_PREFIX, TIMER_PREFIX].find((prefix) => reaches(path, prefix)) ?? ''
  const covers = (grant: string) =>
    grant === '*' ||
    (grant.startsWith(reserved) && (grant.endsWith('*') ? path.startsWith(grant.slice(0, -1)) : path === grant))
  return grants.some(covers) || grantsKeysOf(publicKey).includes(path)
}

/** Whether a path is a key with this prefix, or a listing that can include one. */
function reaches(path: string, prefix: string): boolean {
  const star = path.indexOf('*')
  return path.startsWith(prefix) || (star >= 0 && prefix.startsWith(path.slice(0, star)))
}
