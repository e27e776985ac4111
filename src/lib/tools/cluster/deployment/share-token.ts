/** Lets every operator list a token with one command, which holds only the token's digest. */
import { fromHex, toHex } from '../../../base/bytes.js'
import { MusigError, shellWord } from '../../../base/errors.js'
import { excerpt, hexDigits, ID_DIGITS } from '../../../base/normalize-user-input.js'
import { DEFAULT_PER_SECOND, type KnownToken } from '../../../node/api/access/token-file.js'

/** Returns the arguments of `musig access` that add the same entry to another file. */
export function accessWordsFor(token: KnownToken): string {
  const { name, role, sha256, origins = [], perSecond = 0, readOnly } = token
  const numbers = {
    'per-second': perSecond === DEFAULT_PER_SECOND ? undefined : perSecond,
    'account-bytes': token.accountBytes,
    'account-work-ms': token.accountWorkMs,
    'guest-bytes': token.guestBytes,
    'guest-work-ms': token.guestWorkMs,
  }
  return [
    ...['add', shellWord(name), '--role', role],
    ...origins.map((origin) => `--origin ${shellWord(origin)}`),
    ...(readOnly ? ['--read-only'] : []),
    ...Object.entries(numbers).flatMap(([flag, value]) => (value === undefined ? [] : `--${flag} ${value}`)),
    `--digest ${toHex(sha256)}`,
  ].join(' ')
}

/** Throws `BAD_INPUT` unless the text is a whole digest. */
export function readTokenDigest(typed: string): Uint8Array {
  // The error below would print the secret.
  if (typed.includes('musig_token'))
    throw new MusigError('BAD_INPUT', 'this is the token itself; give the digest that “musig access add” printed')
  const digits = hexDigits(typed, 'the token’s digest')
  if (digits.length === ID_DIGITS) return fromHex(digits)
  throw new MusigError(
    'BAD_INPUT',
    `the token’s digest “${excerpt(digits)}” has ${digits.length} digits, not ${ID_DIGITS}; copy it again`,
  )
}
