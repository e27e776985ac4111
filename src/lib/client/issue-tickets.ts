/** Tickets, with which a company's login server decides who is a customer. */
import { fromHex } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import { ticketFor as signTicket } from '../protocol/contract/credentials.js'
import { platform } from './platform/node.js'

const DEFAULT_LIFETIME_MS = 15 * 60_000

/** What a login server vouches for. */
export interface TicketOptions {
  /** The customer's public key, as 32 bytes or 64 hex digits. */
  publicKey: Uint8Array | string
  /** The account, in 1 to 1,024 characters. Its keys share its limits. Signers see only a hash. */
  account: string
  /** When the ticket expires, in milliseconds since 1970; in 15 minutes by default. */
  expiresAtMs?: number | undefined
}

/**
 * Returns a ticket that lets one key act as a user until it expires. `token` has the role `user`,
 * and must never have been public. Throws `BAD_INPUT` if an argument is invalid.
 *
 * @example
 * response.end(ticketFor(token, { publicKey, account: session.customerId }))
 */
export function ticketFor(
  token: string,
  { publicKey, account, expiresAtMs = Date.now() + DEFAULT_LIFETIME_MS }: TicketOptions,
): string {
  const isHex = typeof publicKey === 'string' && /^[0-9a-f]{64}$/i.test(publicKey)
  const key = isHex ? fromHex(publicKey.toLowerCase()) : publicKey
  if (!(key instanceof Uint8Array) || key.length !== 32)
    throw new MusigError('BAD_INPUT', 'the publicKey of a ticket must have 32 bytes or 64 hex digits')
  // Visitors who have not signed in would otherwise share the account “undefined”.
  if (typeof account !== 'string' || !/^\P{Cs}{1,1024}$/u.test(account))
    throw new MusigError('BAD_INPUT', 'the account of a ticket must be a text of 1 to 1,024 characters')
  if (!Number.isInteger(expiresAtMs) || expiresAtMs < 10 ** 12 || expiresAtMs >= 2 ** 48)
    throw new MusigError('BAD_INPUT', `expiresAtMs is ${expiresAtMs}, not a time such as Date.now() + 900_000`)
  return signTicket(String(token).trim(), { publicKey: key, account, expiresAtMs }, platform.ed25519)
}
