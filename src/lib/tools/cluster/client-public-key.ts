/** Reads a flag that names a client by a key of the keyring, or by its public key. */
import { join } from 'node:path'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { bareHex, excerpt, trimPasted } from '../../base/normalize-user-input.js'

const KEY_DIGITS = 64

/** Returns at least the first `minDigits` hex digits of the public key. Throws `BAD_INPUT`. */
export async function readClientPublicKey(home: string, typed: string, minDigits = KEY_DIGITS): Promise<string> {
  // Loaded on demand, so that commands without the flag start faster.
  const { Keyring } = await import('../../node/keys/keyring.js')
  const [ring, name] = [new Keyring(join(home, 'keys')), trimPasted(typed)]
  const stored = (await ring.names()).includes(name) ? await ring.find(name) : undefined
  if (stored?.kind === 'client') return toHex(stored.publicKey)
  const digits = bareHex(typed)
  if (/^[0-9a-f]+$/.test(digits) && digits.length >= minDigits && digits.length <= KEY_DIGITS) return digits
  const count = minDigits === KEY_DIGITS ? KEY_DIGITS : `${minDigits} to ${KEY_DIGITS}`
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(typed)}” is not a client; give the name of a client key from “musig keys list”, or ${count} hex digits of a public key`,
  )
}
