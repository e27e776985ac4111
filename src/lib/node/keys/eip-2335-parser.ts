/**
 * Parses EIP-2335 keystores leniently, so that files from any tool work: only the fields needed for
 * decryption must be valid. Also limits the cost of decryption, and recognizes files that are often
 * mistaken for keystores.
 */
import { randomUUID } from 'node:crypto'
import type { IKdfModule, IKeystore } from '@chainsafe/bls-keystore'
import { MusigError } from '../../base/errors.js'

/** A JSON object whose fields may be anything. */
export type Fields = Record<string, unknown>

/** Limits on the cost of decrypting a keystore, checked before any computation starts. */
const KDF_LIMITS = { scryptBytes: 2 ** 29, scryptWork: 2 ** 31, pbkdf2Rounds: 10_000_000, saltBytes: 64 } as const
const VERSION = 4
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

/** The error for a file that is not a key file at all, as opposed to a damaged key file. */
export class NotAKeyFileError extends MusigError {
  constructor(what: string, why: string) {
    super('BAD_INPUT', `${what} is not a key file: ${why}`)
  }
}

/**
 * Returns the keystore in its strict form, with an empty `pubkey`. Throws `BAD_INPUT`, which names
 * `what` and never quotes a secret.
 */
export function readKeystore(json: Fields, what: string): IKeystore {
  const other = describeOtherFileType(json)
  if (other !== undefined) throw new NotAKeyFileError(what, other)
  const { uuid, description, path } = json
  const { kdf, checksum, cipher } = fieldsOf(json['crypto'])
  requireFunctionName('sha256', fieldsOf(checksum)['function'], `${what}: its checksum`)
  requireFunctionName('aes-128-ctr', fieldsOf(cipher)['function'], `${what}: its cipher`)
  return {
    version: VERSION,
    uuid: typeof uuid === 'string' && UUID.test(uuid) ? uuid : randomUUID(),
    ...(typeof description === 'string' && description !== '' && { description }),
    path: typeof path === 'string' ? path : '',
    pubkey: '',
    crypto: {
      kdf: readKdf(fieldsOf(kdf), what),
      checksum: {
        function: 'sha256',
        params: {},
        message: hexField(fieldsOf(checksum)['message'], 32, `${what}: its checksum`),
      },
      cipher: {
        function: 'aes-128-ctr',
        params: { iv: hexField(fieldsOf(fieldsOf(cipher)['params'])['iv'], 16, `${what}: its iv`) },
        message: hexField(fieldsOf(cipher)['message'], 32, `${what}: its ciphertext`),
      },
    },
  }
}

/** Describes a file that is not a BLS keystore. Returns undefined if the file may be one. */
function describeOtherFileType({
  version,
  crypto,
  Crypto,
  keystores,
  nextaccount,
  publicKey,
}: Fields): string | undefined {
  if (Array.isArray(keystores))
    return 'it contains several keystores for a validator API; save each one in a separate file'
  if (crypto === undefined && publicKey !== undefined)
    return 'it contains only the public part of a key; the secret key is in the file without “.pub”'
  if (nextaccount !== undefined) return 'it is a wallet, which holds the seed of keys; export one of its accounts'
  if (Crypto !== undefined || fieldsOf(crypto)['ciphertext'] !== undefined)
    return 'it is the keystore of an Ethereum account (version 3), which does not contain a BLS key; validator keystores have version 4'
  if (typeof crypto !== 'object' || crypto === null) return 'it has no “crypto” field'
  if (version !== undefined && version !== null && (typeof version === 'object' || Number(version) !== VERSION))
    return `its version is ${JSON.stringify(version).slice(0, 20)}, not ${VERSION}`
  return undefined
}

function readKdf(kdf: Fields, what: string): IKdfModule {
  const reject = (problem: string): never => {
    throw new MusigError('BAD_INPUT', `${what}: its ${name} ${problem}; the key was not decrypted`)
  }
  const name = normalizeName(kdf['function'])
  const params = fieldsOf(kdf['params'])
  const count = (field: string, otherwise?: number): number => {
    const value = params[field] ?? otherwise
    const number = typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : value
    return Number.isSafeInteger(number) ? (number as number) : reject(`parameter ${field} is not an integer`)
  }
  if (name !== 'pbkdf2' && name !== 'scrypt')
    throw new MusigError(
      'BAD_INPUT',
      `${what}: its kdf is ${name === '' ? 'missing' : `“${name}”`}, neither pbkdf2 nor scrypt`,
    )
  const salt = hexField(params['salt'], undefined, `${what}: the salt of its ${name}`)
  if (salt.length > 2 * KDF_LIMITS.saltBytes) reject(`has a salt of more than ${KDF_LIMITS.saltBytes} bytes`)
  const dklen = count('dklen', 32)
  if (dklen !== 32) reject(`derives a key of ${dklen} bytes, not 32`)
  if (name === 'pbkdf2') {
    const c = count('c')
    requireFunctionName('hmac-sha256', params['prf'] ?? 'hmac-sha256', `${what}: the prf of its pbkdf2`)
    if (c < 1 || c > KDF_LIMITS.pbkdf2Rounds)
      reject(`requires ${c} rounds, but the allowed range is 1 to ${KDF_LIMITS.pbkdf2Rounds}`)
    return { function: name, params: { dklen, c, prf: 'hmac-sha256', salt }, message: '' }
  }
  const [n, r, p] = [count('n'), count('r'), count('p')]
  if (n < 2 || !Number.isInteger(Math.log2(n)) || r < 1 || p < 1) reject(`has impossible costs n=${n}, r=${r}, p=${p}`)
  if (128 * n * r > KDF_LIMITS.scryptBytes)
    reject(`requires ${128 * n * r} bytes of memory, but the limit is ${KDF_LIMITS.scryptBytes}`)
  if (128 * n * r * p > KDF_LIMITS.scryptWork) reject(`requires too much work (n=${n}, r=${r}, p=${p})`)
  return { function: name, params: { dklen, n, r, p, salt }, message: '' }
}

/**
 * Checks an algorithm name, ignoring case and hyphens because tools differ in both. Throws
 * `BAD_INPUT` on a mismatch.
 */
function requireFunctionName(wanted: string, found: unknown, what: string): void {
  if (normalizeName(found) !== normalizeName(wanted))
    throw new MusigError(
      'BAD_INPUT',
      `${what} is ${normalizeName(found) === '' ? 'missing' : `“${normalizeName(found)}”, not ${wanted}`}`,
    )
}

function normalizeName(name: unknown): string {
  return typeof name === 'string'
    ? name
        .toLowerCase()
        .replace(/[^a-z0-9]/g, '')
        .slice(0, 40)
    : ''
}

/** Returns the fields of an object, or no fields if the value is not an object. */
export function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}
}

/**
 * Validates a hex field of `length` bytes, and returns it in lower case without `0x`. Errors do not
 * quote the value, which may be a secret.
 */
export function hexField(value: unknown, length: number | undefined, what: string): string {
  if (value === undefined) throw new MusigError('BAD_INPUT', `${what} is missing`)
  const hex = typeof value === 'string' ? value.trim().toLowerCase().replace(/^0x/, '') : undefined
  if (hex === undefined || !/^[0-9a-f]*$/.test(hex)) throw new MusigError('BAD_INPUT', `${what} is not hex`)
  if (hex.length % 2 === 1) throw new MusigError('BAD_INPUT', `${what} has ${hex.length} hex digits, an odd number`)
  if (length !== undefined && hex.length !== 2 * length)
    throw new MusigError('BAD_INPUT', `${what} has ${hex.length / 2} bytes, not ${length}`)
  return hex
}
