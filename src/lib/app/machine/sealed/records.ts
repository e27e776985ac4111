/**
 * What the cluster stores about sealed values (protocol/sealed-values.md). These keys lie outside
 * all scopes, so every migration keeps them, even that of a file which knows no sealed values.
 */
import type { Account } from '../keys.js'
import type { Reader, Sealed } from './references.js'

/** Tells one company whether to keep a value. Without rows, the hold of the owner's company is a tombstone. */
export type Hold = {
  sealed: Sealed
  /** How many rows make this company a holder. */
  rows: number
  /** For each group and each other holder, how many of those rows name it. */
  others: Record<string, number>
  /** How often `rows` has left or reached zero. */
  version: number
}

/** An entry in a company's queue: a value to copy or to destroy, or an account that was erased. */
export type Change = { subject: Sealed | Account; version: number }

/** The other companies that have ever held a value of an account, and must learn of its erasure. */
export type OwnerRecord = { holders: string[]; isErased: boolean }

/** The readers of each value in one row, besides its owner and the owner's company. */
export type Sharing = Record<Sealed, Reader[]>

/** The field in which a row records the sharing that the holds count for it, and the key that it had then. */
export const SHARING_FIELD = 'musig:sealed'

/** An upgrade looks for this name in a file, to find out whether that file knows sealed values. */
export const REGISTER_OPERATION = 'sealed.register'

/** An id is the beginning of a SHA-256 in hex, so a key's name shows a sender no account from a hidden row. */
export const ID_DIGITS = 32

/** The most changes in one confirmation, whose transaction has a key for each. */
export const MAX_CONFIRMED_CHANGES = 60

/** What a company may read. */
export function holderPrefix(issuer: string): string {
  return `sealed:@${issuer}:`
}

/** `id` is that of the reference. */
export function holdKey(issuer: string, id: string): string {
  return `${holderPrefix(issuer)}hold:${id}`
}

export function isHoldKey(key: string): boolean {
  return /^sealed:@[^:]+:hold:/.test(key)
}

/** Counts the rows that name one account as a reader. `id` is that of `REFERENCE ACCOUNT`. */
export function namedReaderKey(issuer: string, id: string): string {
  return `${holderPrefix(issuer)}reader:${id}`
}

/** The keys go on with `ORIGIN:ID`, so that a server can give each company's changes their turn. */
export function changesPrefix(issuer: string): string {
  return `${holderPrefix(issuer)}change:`
}

/** Holds the id of the company's store. */
export function storeKey(issuer: string): string {
  return `${holderPrefix(issuer)}store`
}

/** `id` is that of the account. */
export function ownerKey(id: string): string {
  return `sealed:owner:${id}`
}
