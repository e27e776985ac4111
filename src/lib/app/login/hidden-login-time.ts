/**
 * Encrypts the time of a login for the issuer that stores it. In the clear, the history would keep that
 * time for ever, and the login provider's log would name the person behind the account.
 */

import { toHex, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import { randomBytes } from '../../base/random-bytes.js'
import { type SigningKey, signWith } from '../../client/signing-key.js'

/** The salt and the encrypted time each have this many hex digits. */
const DIGITS = 32

/** Returns a random salt, followed by the encrypted time. */
export async function hideLoginTime(key: Uint8Array | SigningKey, timeMs: number): Promise<string> {
  const salt = toHex(randomBytes(DIGITS / 2))
  return salt + ((await padFor(key, salt)) ^ BigInt(timeMs)).toString(16).padStart(DIGITS, '0')
}

/** Returns undefined if the time was hidden with another key, as before the issuer's key was replaced. */
export async function revealLoginTime(key: Uint8Array | SigningKey, hidden: string): Promise<number | undefined> {
  const timeMs = (await padFor(key, hidden.slice(0, DIGITS))) ^ BigInt(`0x${hidden.slice(DIGITS)}`)
  return timeMs <= Number.MAX_SAFE_INTEGER ? Number(timeMs) : undefined
}

/** Ed25519 signatures are deterministic, and a `SigningKey` offers nothing else. This one is never sent. */
async function padFor(key: Uint8Array | SigningKey, salt: string): Promise<bigint> {
  const signature = await signWith(key, utf8(`musig/v1/hidden-login-time ${salt}`))
  return BigInt(`0x${toHex(digestOf(signature)).slice(0, DIGITS)}`)
}
