/**
 * Reads and writes key files. Each holds one 32-byte secret: a signer's BLS key or a client's
 * Ed25519 key. A key file is either an encrypted EIP-2335 keystore (parsed by `eip-2335-parser.ts`)
 * or, for test clusters, an unencrypted file marked `"insecure": true`. `keyring.ts` manages key
 * names, and `private-files.ts` file permissions.
 *
 * A signer has two secrets, but one file is enough: linkSecret = SHA-256("musig/v1/link-secret\0" ‖
 * blsSecret). The holder of the BLS key could sign a new link key anyway, and the link key reveals
 * nothing about the BLS key.
 */
import type { IKdfModule, IKeystore } from '@chainsafe/bls-keystore'
import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, fromHex, toHex, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import { checkNewPassphrase, type Passphrase } from '../../base/passphrase.js'
import { readJsonText } from '../../base/text-decoding.js'
import { checkPrivateFile, readPrivateFile, writePrivateFile } from '../../system/private-files.js'
import { type Fields, fieldsOf, hexField, NotAKeyFileError, readKeystore } from './eip-2335-parser.js'

/** A signer's key (BLS, with its link key) or a client's (Ed25519). */
export type KeyKind = 'signer' | 'client'

/**
 * A key file as it was read: encrypted (EIP-2335) or plain. Keystores of other tools may lack the
 * public key.
 */
export type KeyFile =
  | { type: 'encrypted'; kind: KeyKind; publicKey: Uint8Array | undefined; keystore: IKeystore }
  | { type: 'insecure'; kind: KeyKind; publicKey: Uint8Array; secretKey: Uint8Array }

/** A decrypted key that a process can sign with. Never print it, log it or put it into an error. */
export type OpenKey =
  | { kind: 'signer'; publicKey: Uint8Array; secretKey: Uint8Array; linkKey: Uint8Array; linkSecretKey: Uint8Array }
  | { kind: 'client'; publicKey: Uint8Array; secretKey: Uint8Array }

/**
 * How a key is derived from a passphrase. The default is `scrypt` with 2¹⁸ rounds (256 MiB, about a
 * second).
 */
export type Kdf = Pick<IKdfModule, 'function' | 'params'>

const SECRET_BYTES = 32
const PUBLIC_KEY_BYTES: Record<KeyKind, number> = { signer: 48, client: 32 }

/**
 * The secret (32 bytes) of a signer's Ed25519 link key, from its BLS secret key:
 * SHA-256("musig/v1/link-secret\0" ‖ blsSecret).
 */
export function linkSecretOf(blsSecretKey: Uint8Array): Uint8Array {
  return digestOf(utf8('musig/v1/link-secret\0'), blsSecretKey)
}

/**
 * Derives the public key, and for a signer the link key, from a secret key. Throws `BAD_INPUT` if
 * the bytes are not a valid secret key.
 */
export function openSecret(kind: KeyKind, secretKey: Uint8Array, crypto: Crypto): OpenKey {
  if (secretKey.length !== SECRET_BYTES)
    throw new MusigError('BAD_INPUT', `a secret key has ${SECRET_BYTES} bytes, not ${secretKey.length}`)
  if (kind === 'client') return { kind, secretKey, publicKey: crypto.ed25519.publicKey(secretKey) }
  const linkSecretKey = linkSecretOf(secretKey)
  return {
    kind,
    secretKey,
    publicKey: crypto.bls.publicKey(secretKey),
    linkSecretKey,
    linkKey: crypto.ed25519.publicKey(linkSecretKey),
  }
}

/**
 * Encrypts a key as an EIP-2335 keystore. This blocks the thread for about a second; `encryptKeys`
 * encrypts several keys in parallel.
 */
export async function encryptKey(
  key: OpenKey,
  passphrase: string,
  { path = '', description = '', kdf }: { path?: string; description?: string; kdf?: Kdf } = {},
): Promise<KeyFile> {
  checkNewPassphrase(passphrase)
  const { create, defaultScryptModule } = await import('@chainsafe/bls-keystore')
  const keystore = await create(
    passphrase,
    key.secretKey,
    key.publicKey,
    path,
    description,
    kdf ?? defaultScryptModule(),
  )
  return encryptedKey(key, keystore)
}

/** Wraps an existing keystore of this key as a key file. */
export function encryptedKey({ kind, publicKey }: OpenKey, keystore: IKeystore): KeyFile {
  return { type: 'encrypted', kind, publicKey, keystore }
}

/** Returns the unencrypted key file of a key, for test clusters. */
export function insecureKey({ kind, publicKey, secretKey }: OpenKey): KeyFile {
  return { type: 'insecure', kind, publicKey, secretKey }
}

/**
 * Decrypts a key file. Throws `BAD_INPUT` if the passphrase is missing or wrong, the file is
 * damaged, or the secret key does not match the public key.
 */
export async function unlockKey(
  file: KeyFile,
  crypto: Crypto,
  passphrase?: Passphrase,
  what = 'the key',
): Promise<OpenKey> {
  const key = openSecret(
    file.kind,
    file.type === 'insecure' ? file.secretKey : await decrypt(file.keystore, passphrase, what),
    crypto,
  )
  if (file.publicKey && !equalBytes(file.publicKey, key.publicKey)) {
    throw new MusigError(
      'BAD_INPUT',
      `${what} is damaged: its secret key does not belong to its public key ${toHex(file.publicKey)}`,
    )
  }
  return key
}

/** A stored key may be encrypted with a passphrase that includes the byte-order mark of its file. */
const BYTE_ORDER_MARK = '\ufeff'

async function decrypt(keystore: IKeystore, passphrase: Passphrase | undefined, what: string): Promise<Uint8Array> {
  if (passphrase === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `${what} is encrypted; give its passphrase with --passphrase-file or MUSIG_PASSPHRASE_FILE`,
    )
  const { text, earlier, outdated } =
    typeof passphrase === 'string' ? { text: passphrase, earlier: [], outdated: undefined } : passphrase
  const candidates = typeof text === 'string' ? new Set([text, ...earlier, `${BYTE_ORDER_MARK}${text}`]) : earlier
  for (const candidate of candidates) {
    const secret = await decryptWith(keystore, candidate, what)
    if (secret && candidate !== text) outdated?.()
    if (secret) return secret
  }
  if (typeof text !== 'string') throw text
  throw new MusigError(
    'BAD_INPUT',
    `wrong passphrase for ${what}${text === text.trim() ? '' : '; it begins or ends with a space, which is part of the passphrase'}`,
  )
}

/** Returns the decrypted secret, or undefined if the passphrase is wrong. */
async function decryptWith(keystore: IKeystore, passphrase: string, what: string): Promise<Uint8Array | undefined> {
  const library = await import('@chainsafe/bls-keystore')
  try {
    return Uint8Array.from(await library.decrypt(keystore, passphrase))
  } catch (error) {
    if (error instanceof Error && error.message === 'Invalid password') return undefined
    // Omit the library's message, because it comes from code that had access to the secret.
    throw new MusigError('BAD_INPUT', `${what} cannot be decrypted: its KDF or cipher parameters are invalid`)
  }
}

/**
 * The text of a key file. A signer's keystore has exactly the fields of EIP-2335, so that other
 * tools accept it.
 */
export function keyFileText(file: KeyFile): string {
  return `${JSON.stringify(keyFileJson(file), null, 2)}\n`
}

function keyFileJson(file: KeyFile): object {
  if (file.type === 'insecure')
    return {
      schema: 1,
      insecure: true,
      kind: file.kind,
      publicKey: toHex(file.publicKey),
      secretKey: toHex(file.secretKey),
    }
  if (file.kind === 'signer')
    return file.publicKey ? { ...file.keystore, pubkey: toHex(file.publicKey) } : file.keystore
  const { pubkey: _, ...rest } = file.keystore
  return { kind: 'client', ...(file.publicKey ? { publicKey: toHex(file.publicKey) } : {}), ...rest }
}

/**
 * Parses an encrypted or unencrypted key file. Throws `BAD_INPUT`, which names `what` and never
 * quotes the text.
 */
export function parseKeyFile(text: string, what: string): KeyFile {
  if (text.trim() === '') throw new NotAKeyFileError(what, 'it is empty')
  const json = readJsonText(text, what)
  if (typeof json !== 'object' || json === null) throw new NotAKeyFileError(what, 'it is not a JSON object')
  if (Array.isArray(json))
    throw new NotAKeyFileError(
      what,
      fieldsOf(json[0])['amount'] === undefined ? 'it is a list' : 'it is deposit data, which holds no key',
    )
  const fields = json as Fields
  if (fields['insecure'] === true) return parseInsecure(fields, what)
  const keystore = readKeystore(fields, what)
  const kind = parseKind(fields['kind'] ?? 'signer', what)
  const publicKey = fields['pubkey'] || fields['publicKey']
  return { type: 'encrypted', kind, keystore, publicKey: publicKey ? parsePublicKey(publicKey, kind, what) : undefined }
}

function parseInsecure({ schema, kind: named, publicKey, secretKey }: Fields, what: string): KeyFile {
  if (schema !== 1) throw new MusigError('BAD_INPUT', `${what} is not a supported key file: its schema is not 1`)
  const kind = parseKind(named, what)
  return {
    type: 'insecure',
    kind,
    publicKey: parsePublicKey(publicKey, kind, what),
    secretKey: fromHex(hexField(secretKey, SECRET_BYTES, `${what}: its secretKey`)),
  }
}

function parseKind(kind: unknown, what: string): KeyKind {
  if (kind !== 'signer' && kind !== 'client')
    throw new MusigError('BAD_INPUT', `${what} is not a key file: its kind is neither signer nor client`)
  return kind
}

function parsePublicKey(hex: unknown, kind: KeyKind, what: string): Uint8Array {
  return fromHex(hexField(hex, PUBLIC_KEY_BYTES[kind], `${what}: its public key`))
}

/**
 * Reads a key file, which other users must not be able to access. Throws `NOT_FOUND` or
 * `BAD_INPUT`.
 */
export async function readKeyFile(path: string): Promise<KeyFile> {
  const text = await readPrivateFile(path, { loose: true })
  const file = parseKeyFile(text, path)
  // Check permissions last, because a file that is not a key may be world-readable.
  await checkPrivateFile(path)
  return file
}

/** Atomically writes a key file with mode 0600. Throws `ALREADY_EXISTS` unless `replace` is set. */
export async function writeKeyFile(path: string, file: KeyFile, options: { replace?: boolean } = {}): Promise<void> {
  await writePrivateFile(path, keyFileText(file), options)
}

/**
 * Reads and decrypts a key file. `passphrase` is called only if the key is encrypted. Throws like
 * `readKeyFile` and `unlockKey`.
 */
export async function openKeyFile(
  path: string,
  crypto: Crypto,
  passphrase?: () => Promise<Passphrase>,
): Promise<OpenKey> {
  const file = await readKeyFile(path)
  return unlockKey(file, crypto, file.type === 'encrypted' ? await passphrase?.() : undefined, path)
}
