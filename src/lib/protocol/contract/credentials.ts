/**
 * Access tokens and their credentials (operating/network.md). A client that showed the same secret
 * to all signers would let a Byzantine one use its role and spend its rate limit at the others. A
 * token is therefore a secret key, and a signer gets only a credential: the token's public key, and
 * its signature over that signer's link key. A text of any other form is a plain token.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import { concat, fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'

const TOKEN = /^musig_token1_([0-9a-f]{64})$/
const CREDENTIAL = /^musig_cred1_([0-9a-f]{64})([0-9a-f]{128})$/
const USER_CREDENTIAL = /^musig_user1_([0-9a-f]{192})([0-9a-f]{64})([0-9a-f]{128})$/
/** The token's public key, the client's, the account, the expiry, and the token's signature. */
const TICKET = /^musig_ticket1_([0-9a-f]{64})([0-9a-f]{64})([0-9a-f]{32})([0-9a-f]{12})([0-9a-f]{128})$/
/** The digits of a ticket, and the client's signature. */
const TICKET_CREDENTIAL = /^musig_user2_([0-9a-f]{300})([0-9a-f]{128})$/
const TICKET_PREFIX = 'musig_ticket1_'

/** Returns the token whose secret key is these 32 random bytes. */
export function formatToken(secretKey: Uint8Array): string {
  return `musig_token1_${toHex(secretKey)}`
}

/**
 * Whether a token has no credentials, and must be sent as it is. Throws `BAD_INPUT` for a damaged
 * token, such as one in quotes: a signer that received it could repair it.
 */
export function isPlainToken(token: string): boolean {
  if (TOKEN.test(token) || CREDENTIAL.test(token)) return false
  if (isUserCredential(token))
    throw new MusigError(
      'BAD_INPUT',
      'this is a user’s credential for one signer; give the token and the user’s key instead',
    )
  if (!/_(token|cred)1_[0-9a-f]{16}/i.test(token)) return true
  throw new MusigError(
    'BAD_INPUT',
    'the token is damaged: it must be musig_token1_ and 64 lower-case hex digits (or musig_cred1_ and 192), with nothing around them; copy it again',
  )
}

/**
 * Returns the credential of a token for the signer with this link key. If `token` is itself a
 * credential, only its own signer gets it.
 */
export function credentialFor(token: string, linkKey: Uint8Array, ed25519: Ed25519): string | undefined {
  const secretKey = secretKeyOf(token)
  if (!secretKey) return provedTokenKey(token, linkKey, ed25519) && token
  return `musig_cred1_${toHex(ed25519.publicKey(secretKey))}${toHex(ed25519.sign(secretKey, statementFor(linkKey)))}`
}

/** Returns the public key of a token, if `given` is that token or its credential for `linkKey`. */
export function provedTokenKey(given: string, linkKey: Uint8Array, ed25519: Ed25519): Uint8Array | undefined {
  const secretKey = secretKeyOf(given)
  if (secretKey) return ed25519.publicKey(secretKey)
  const [, key, signature] = CREDENTIAL.exec(given) ?? []
  if (key === undefined || signature === undefined) return undefined
  const publicKey = fromHex(key)
  return ed25519.verify(publicKey, statementFor(linkKey), fromHex(signature)) ? publicKey : undefined
}

/** Whether a text has the form of a credential, valid or not. */
export function isCredential(given: string): boolean {
  return CREDENTIAL.test(given)
}

/** The signer at which a user's credential is valid. */
export interface CredentialScope {
  clusterId: Id
  linkKey: Uint8Array
}

/** Adds the proof of a client key to a token's credential. */
export function userCredentialFor(
  credential: string,
  secretKey: Uint8Array,
  scope: CredentialScope,
  ed25519: Ed25519,
): string {
  const { start, statement } = unsignedUserCredential(credential, ed25519.publicKey(secretKey), scope)
  return start + toHex(ed25519.sign(secretKey, statement))
}

/** A user's credential is `start`, followed by the client key's signature of `statement` in hex. */
export interface UnsignedCredential {
  start: string
  statement: Uint8Array
}

export function unsignedUserCredential(
  credential: string,
  publicKey: Uint8Array,
  scope: CredentialScope,
): UnsignedCredential {
  const digits = credential.slice('musig_cred1_'.length)
  return { start: `musig_user1_${digits}${toHex(publicKey)}`, statement: userStatementFor(digits, scope) }
}

/** Whether a text claims to be a user's credential, well-formed or not. */
export function isUserCredential(given: string): boolean {
  return /^musig_user[12]_/.test(given)
}

/**
 * Returns the client key that a user's credential proves, in hex, and the token's credential in it,
 * which the caller must still verify.
 */
export function readUserCredential(
  given: string,
  scope: CredentialScope,
  ed25519: Ed25519,
): { publicKey: string; credential: string } | undefined {
  const [, digits, publicKey, signature] = USER_CREDENTIAL.exec(given) ?? []
  if (digits === undefined || publicKey === undefined || signature === undefined) return undefined
  if (!ed25519.verify(fromHex(publicKey), userStatementFor(digits, scope), fromHex(signature))) return undefined
  return { publicKey, credential: `musig_cred1_${digits}` }
}

/**
 * A client key signs the bare id of a transaction. This statement is longer than an id and has no
 * part that a signer chooses, so a signer cannot turn a credential into a signed transaction.
 */
function userStatementFor(credentialDigits: string, { clusterId, linkKey }: CredentialScope): Uint8Array {
  return concat(utf8('musig_user1_'), fromHex(clusterId), linkKey, fromHex(credentialDigits.slice(0, 64)))
}

/** What a login server vouches for. All keys of an account share its limits. */
export interface TicketClaims {
  publicKey: Uint8Array
  account: string
  expiresAtMs: number
}

/** Returns a ticket, which is useless without the client's secret key, and so serves all signers. */
export function ticketFor(token: string, { publicKey, account, expiresAtMs }: TicketClaims, ed25519: Ed25519): string {
  const secretKey = secretKeyOf(token)
  if (!secretKey)
    throw new MusigError(
      'BAD_INPUT',
      'a ticket needs a token that starts with musig_token1_; create one with: musig access add NAME --role user',
    )
  // The signers can tell accounts apart, but cannot confirm a guess of a name.
  const alias = digestOf(concat(utf8('musig_account1_'), secretKey, utf8(account))).subarray(0, 16)
  const claims =
    toHex(concat(ed25519.publicKey(secretKey), publicKey, alias)) + expiresAtMs.toString(16).padStart(12, '0')
  return TICKET_PREFIX + claims + toHex(ed25519.sign(secretKey, utf8(TICKET_PREFIX + claims)))
}

/** Whether a text claims to be a ticket, well-formed or not. */
export function isTicket(given: string): boolean {
  return given.startsWith(TICKET_PREFIX)
}

/** The content of a ticket. The client's key and the alias of the account are in hex. */
interface Ticket {
  tokenKey: Uint8Array
  publicKey: string
  account: string
  expiresAtMs: number
}

/** Returns what a well-formed ticket says, without verifying it. */
export function readTicket(ticket: string): Ticket | undefined {
  const [, tokenKey, publicKey, account, expiry] = TICKET.exec(ticket) ?? []
  if (!tokenKey || !publicKey || !account || !expiry) return undefined
  return { tokenKey: fromHex(tokenKey), publicKey, account, expiresAtMs: Number.parseInt(expiry, 16) }
}

/** `ticket` must be well-formed. Like that of `userStatementFor`, the statement is longer than an id. */
export function unsignedTicketCredential(ticket: string, { clusterId, linkKey }: CredentialScope): UnsignedCredential {
  const digits = ticket.slice(TICKET_PREFIX.length)
  const statement = concat(utf8('musig_user2_'), fromHex(clusterId), linkKey, fromHex(digits))
  return { start: `musig_user2_${digits}`, statement }
}

/** Returns the credential of a well-formed ticket for one signer. */
export function ticketCredentialFor(
  ticket: string,
  secretKey: Uint8Array,
  scope: CredentialScope,
  ed25519: Ed25519,
): string {
  const { start, statement } = unsignedTicketCredential(ticket, scope)
  return start + toHex(ed25519.sign(secretKey, statement))
}

/** Verifies both signatures. The caller must check the token and the time. */
export function readTicketCredential(given: string, scope: CredentialScope, ed25519: Ed25519): Ticket | undefined {
  const [, digits = '', byClient = ''] = TICKET_CREDENTIAL.exec(given) ?? []
  const text = TICKET_PREFIX + digits
  const ticket = readTicket(text)
  const isValid =
    ticket &&
    ed25519.verify(ticket.tokenKey, utf8(text.slice(0, -128)), fromHex(text.slice(-128))) &&
    ed25519.verify(fromHex(ticket.publicKey), unsignedTicketCredential(text, scope).statement, fromHex(byClient))
  return isValid ? ticket : undefined
}

function secretKeyOf(token: string): Uint8Array | undefined {
  const digits = TOKEN.exec(token)?.[1]
  return digits === undefined ? undefined : fromHex(digits)
}

function statementFor(linkKey: Uint8Array): Uint8Array {
  return concat(utf8('musig_cred1_'), linkKey)
}
