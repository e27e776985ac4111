/**
 * The layout of an application's keys and query paths (reference/application-library.md, *Stored keys*). Stored
 * clusters depend on it, so it must never change.
 *
 * Most files of this folder run in the sandbox, whose interpreter charges thousands of steps for a
 * regular expression, a closure or `for…of`. Code that every transaction runs avoids them.
 */

/** A user at the issuer that signs it in, such as `ann@north`. */
export type Account = `${string}@${string}`

/** A set of accounts, such as `team/red`. The slash keeps its name apart from all other scopes. */
export type Group = `${string}/${string}`

/** Who may read a row: all accounts, none, one account, or the accounts in a group. */
export type Scope = 'public' | 'private' | Account | Group

/**
 * A text, or a whole number from 0. Numbers sort by their value. Texts sort by their UTF-8 bytes,
 * including the colon before a further part.
 */
export type KeyPart = string | number

/** The key of a row or of an index entry. */
export type Key = readonly [scope: Scope, ...parts: KeyPart[]]

/** A number in a key that sorts from the greatest to the least. `descending` returns one. */
export type Descending = `~${number}`

/** Which rows a list has, besides the first parts of their keys. `Part` is the type of the next part. */
export interface ListRange<Part = never> {
  /** The least value of the next part of the key, which is included. */
  min?: Part | undefined
  /** The greatest value of the next part of the key, which is included. */
  max?: Part | undefined
  /** The beginning of the next part of the key. */
  startsWith?: string | undefined
  /** The most rows in the page, from 1 to 200. */
  limit?: number | undefined
  /** The `next` of the previous page. */
  after?: string | null | undefined
}

/** Rows in the order of their keys. `next` is null on the last page. */
export interface Page<Row> {
  rows: Row[]
  next: string | null
}

/**
 * What the upgrade to `version` does with the rows of a table, or with the timers `musig:timer:KIND`. `to` is the
 * new name of a renamed table.
 */
export type Migration = { type: 'convert' | 'rename' | 'drop'; table: string; version: number; to?: string }

/** How an application stores its rows. A stored bundle of release 0.8.0 writes none of the optional fields. */
export type Layout = {
  dataVersion: number
  /** The fields of each index. */
  indexes: Record<string, string[]>
  /** Includes the event logs. */
  tables?: string[]
  eventLogs?: string[]
  /** Those that a file defines, or that the stored rows have been through. */
  migrations?: Migration[]
  /** The kinds of timers that convert or keep their arguments at this version. Release 0.10.0 did not have it. */
  migratedTimers?: string[]
}

export const SCOPED_PREFIX = 'in:'
/** Repeats the constant of `protocol/machines/timers.ts`, whose imports must stay out of an application's bundle. */
export const TIMER_PREFIX = 'musig:timer:'
/** Holds the `Layout` of the stored rows. */
export const LAYOUT_KEY = 'app:layout'
/** The query that returns the `Layout` of a file. */
export const LAYOUT_PATH = 'musig-app:layout'
/** The query that gets a table's name with one row, and returns the entries that store the row. */
export const ENTRIES_PATH = 'musig-app:entries'
/** A further value of that query, which says that the row is new. Files without schemas ignore it. */
export const IS_INITIAL_ROW = 'musig-app:initial'

export const ISSUER_FORM = /^[a-z0-9-]{1,16}$/
export const GROUP_FORM = /^[a-z]{1,16}\/[\w.@/-]{1,64}$/
export const PUBLIC_KEY_FORM = /^[0-9a-f]{64}$/
const ACCOUNT_FORM = /^[\w.-]{1,40}@[a-z0-9-]{1,16}$/
const DESCENDING_FORM = /^~\d{16}$/
const SEPARATORS = /[%:*]/g
const MAX_CACHED_PARTS = 256

/** A transaction uses the same few parts in many keys. Only texts in NFC are kept. */
const encodedParts = new Map<KeyPart, string>([
  ['public', 'public'],
  ['private', 'private'],
])

/**
 * Whether a value is a well-formed account: 1 to 40 letters, digits, `_`, `.` or `-`, then `@` and
 * the name of an issuer.
 */
export function isAccount(value: unknown): value is Account {
  return typeof value === 'string' && ACCOUNT_FORM.test(value)
}

/**
 * Returns a part of a key that sorts greater numbers first, as for the newest rows. Use it also for
 * that part in `get`, `min` and `max`.
 *
 * @example
 * orders.index('latest', ['owner', 'id', 'atMs'], ({ owner, id, atMs }) => [[owner, descending(atMs), id]])
 */
export function descending(number: number): Descending {
  if (!Number.isSafeInteger(number) || number < 0)
    throw new TypeError(`a descending part of a key must be a whole number from 0, not ${number}`)
  const part = `~${String(Number.MAX_SAFE_INTEGER - number).padStart(16, '0')}`
  markAsPlain(part)
  return part as Descending
}

export function isDescending(part: unknown): part is Descending {
  return typeof part === 'string' && DESCENDING_FORM.test(part)
}

/** Returns the number that `descending` was given. */
export function numberIn(part: Descending): number {
  return Number.MAX_SAFE_INTEGER - Number(part.slice(1))
}

/** Saves the checks of a text that is known to be in NFC, and to need no escapes. */
export function markAsPlain(text: string): void {
  if (encodedParts.size < MAX_CACHED_PARTS) encodedParts.set(text, text)
}

/** Returns the key under which the cluster stores a row or an index entry. */
export function storedKey(name: string, key: Key): string {
  return encodeKey(name, key)
}

/** Is called with a text that is not in Unicode NFC, which is otherwise converted. */
type Refuse = (text: string) => never

export function encodeKey(name: string, key: Key, refuse?: Refuse): string {
  const scope = encodedParts.get(key[0]) ?? encodePart(key[0], refuse)
  if (key.length === 1) return `in:${scope}:${name}`
  const second = key[1] as KeyPart
  const prefix = `in:${scope}:${name}:${encodedParts.get(second) ?? encodePart(second, refuse)}`
  return key.length === 2 ? prefix : appendParts(prefix, key, 2, refuse)
}

export function appendParts(prefix: string, parts: readonly KeyPart[], from: number, refuse?: Refuse): string {
  let text = prefix
  for (let i = from; i < parts.length; i++) {
    const part = parts[i] as KeyPart
    text += `:${encodedParts.get(part) ?? encodePart(part, refuse)}`
  }
  return text
}

/** Without the escapes, a user's text could end its part or turn the key into a listing. */
function encodePart(part: KeyPart, refuse?: Refuse): string {
  if (typeof part !== 'string') {
    if (Number.isSafeInteger(part) && part >= 0) return String(part).padStart(16, '0')
    throw new TypeError(`a part of a key must be a text or a whole number from 0, not ${part}`)
  }
  let text = part
  if (!isPlainWord(part)) {
    text = part.normalize()
    if (text !== part) return refuse ? refuse(part) : encodePart(text)
    // An accent can combine with the letter that ends an escape.
    if (part.includes(':') || part.includes('*') || part.includes('%'))
      text = part.replace(SEPARATORS, escapeSeparator).normalize()
  }
  if (encodedParts.size < MAX_CACHED_PARTS) encodedParts.set(part, text)
  return text
}

/** Recognizes most ids, which are in ASCII and have no separator, with half of the steps of the full check. */
function isPlainWord(text: string): boolean {
  try {
    return encodeURIComponent(text) === text && !text.includes('*')
  } catch {
    // The text has half a surrogate pair, for which the node has the better message.
    return false
  }
}

function escapeSeparator(separator: string): string {
  return `%${separator.charCodeAt(0).toString(16)}`
}

/** Returns the table, such as `item`, or the index, such as `item.search`, of a stored key. */
export function collectionOf(key: string): string | undefined {
  return key.startsWith(SCOPED_PREFIX) ? key.split(':', 3)[2] : undefined
}

export function isIndexName(collection: string): boolean {
  return collection.includes('.')
}

/** Returns what all stored keys in a list begin with. */
export function listPrefix(name: string, start: Key, startsWith: KeyPart = ''): string {
  return `${storedKey(name, start)}:${encodePart(startsWith)}`
}

export function scopePrefix(scope: Scope): string {
  return `${SCOPED_PREFIX}${scope}:`
}

export function issuerKey(issuer: string): string {
  return `issuer:${issuer}`
}

export function issuerOf(account: Account): string {
  return account.slice(account.indexOf('@') + 1)
}

/** The issuer comes first, so that one grant lets it read all of its accounts. */
export function accountsPrefix(issuer: string): string {
  return `account:${issuer}:`
}

export function accountKey(account: Account): string {
  return accountsPrefix(issuerOf(account)) + account.slice(0, account.indexOf('@'))
}

export function readerKey(publicKey: string): string {
  return `musig:reader:${publicKey}`
}

export function deviceKey(publicKey: string): string {
  return `device:${publicKey}`
}
