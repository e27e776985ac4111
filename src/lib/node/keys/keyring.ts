/**
 * A folder of named keys. NAME.json holds the secret key (`keystore.ts`). NAME.pub.json holds the
 * public data, including a signer's proof of possession and signed link key, so that it can be
 * exported without a passphrase. This file is responsible for key names, key lookup and the format
 * of the public files.
 */

import { readdir, unlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, toHex } from '../../base/bytes.js'
import { bytes, type Codec, fromJson, object, oneOf, text, toJson } from '../../base/codec.js'
import { MusigError, reasonOf, shellWord } from '../../base/errors.js'
import { homeFlagSuffix } from '../../base/home-flag-for-suggested-commands.js'
import { bareHex, hexDigits, listOf, trimPasted } from '../../base/normalize-user-input.js'
import type { LockedKey, Passphrase } from '../../base/passphrase.js'
import { readJsonText } from '../../base/text-decoding.js'
import { linkDigest, proofDigest, signerEntry } from '../../protocol/model/manifest.js'
import { checkPrivateFolder, readPrivateFile, systemCode, writePrivateFile } from '../../system/private-files.js'
import { makeSecretFolder } from '../../system/secret-folder.js'
import { NotAKeyFileError } from './eip-2335-parser.js'
import { type KeyFile, type KeyKind, keyFileText, type OpenKey, readKeyFile, unlockKey } from './keystore.js'

const SECRET_SUFFIX = '.json'
const PUBLIC_SUFFIX = '.pub.json'
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/

const signerCodec = object({
  kind: oneOf(['signer']),
  name: text(64, 1),
  region: text(64),
  publicKey: bytes(48),
  linkKey: bytes(32),
  proof: bytes(96),
  linkSignature: bytes(96),
})
const clientCodec = object({ kind: oneOf(['client']), name: text(64, 1), publicKey: bytes(32) })

/** The public data of a signer's key, as it appears in a manifest. */
export type PublicSigner = ReturnType<(typeof signerCodec)['decode']>
/** The public data of a client's key. */
type PublicClient = ReturnType<(typeof clientCodec)['decode']>
export type PublicKeyFile = PublicSigner | PublicClient

/** A key as stored in the folder. An encrypted key has not yet been decrypted. */
export interface StoredKey {
  name: string
  /** The path of the key file. */
  path: string
  kind: KeyKind
  publicKey: Uint8Array
  insecure: boolean
  file: KeyFile
}

/** A file in the key folder that is not a usable key. */
export interface SkippedFile {
  name: string
  file: string
  /** Why the file was skipped, including the file's name. */
  reason: string
  /** Whether the file may be a real key that is damaged or accessible to other users. */
  mayBeKey: boolean
}

/**
 * Returns the public data of a decrypted key, with new proofs for a signer key. Throws `BAD_INPUT`
 * if the region is too long for a manifest.
 */
export function publicKeyFile(crypto: Crypto, key: OpenKey, name: string, region = ''): PublicKeyFile {
  if (key.kind === 'client') return { kind: 'client', name, publicKey: key.publicKey }
  if (Buffer.byteLength(region) > 64)
    throw new MusigError('BAD_INPUT', `the region “${region}” is longer than 64 bytes; give a shorter name`)
  return { kind: 'signer', ...signerEntry(crypto, key.secretKey, key.linkSecretKey, name, region) }
}

/** Returns the fields of a public key file, with bytes encoded as hex. */
export function publicKeyFields(file: PublicKeyFile): object {
  return (file.kind === 'signer' ? toJson(signerCodec, file) : toJson(clientCodec, file)) as object
}

/** The content of a public key file. */
export function publicKeyJson(file: PublicKeyFile): object {
  return { schema: 1, ...publicKeyFields(file) }
}

/**
 * Parses the JSON of a public key file. Checks only the format; `checkPublicKey` checks the key.
 * Throws `BAD_ENCODING` with the path of the invalid field.
 */
export function readPublicKey(json: unknown, what = 'public key file'): PublicKeyFile {
  if (typeof json !== 'object' || json === null) throw new MusigError('BAD_ENCODING', `${what}: not an object`)
  const { schema, ...rest } = json as Record<string, unknown>
  if (schema !== 1) throw new MusigError('BAD_ENCODING', `${what}.schema: unsupported version, expected 1`)
  const codec: Codec<PublicKeyFile> = (rest.kind === 'client' ? clientCodec : signerCodec) as Codec<PublicKeyFile>
  return fromJson(codec, rest, what)
}

/**
 * Validates the key, proof of possession and signed link key in a public key file. Returns the
 * reason if one is invalid, otherwise undefined.
 */
export function checkPublicKey(crypto: Crypto, file: PublicKeyFile): string | undefined {
  if (file.kind === 'client') return undefined
  const { publicKey, linkKey, proof, linkSignature } = file
  if (!crypto.bls.isPublicKey(publicKey))
    return 'the public key is not a valid group point, or is the point at infinity'
  if (!crypto.bls.verify([{ message: proofDigest(publicKey), publicKeys: [publicKey] }], proof))
    return 'the proof of possession is invalid'
  if (!crypto.bls.verify([{ message: linkDigest(publicKey, linkKey), publicKeys: [publicKey] }], linkSignature))
    return 'the link key is not signed by the BLS key'
  return undefined
}

/** A folder of keys. */
export class Keyring {
  readonly folder: string

  constructor(folder: string) {
    this.folder = resolve(folder)
  }

  /**
   * Returns the sorted names of all files that may be keys, or none if the folder does not exist.
   * Throws `BAD_INPUT` if other users can access the folder.
   */
  async names(): Promise<string[]> {
    return (await this.files()).filter((name) => NAME.test(name))
  }

  /** Returns the names of the folder's secret key files, without their suffix. */
  private async files(): Promise<string[]> {
    const entries = await readdir(this.folder).catch((error: unknown) => {
      if (systemCode(error) === 'ENOENT') return undefined
      if (systemCode(error) === 'ENOTDIR') throw new MusigError('BAD_INPUT', `${this.folder} is not a folder`)
      throw new MusigError('BAD_INPUT', `cannot read ${this.folder}: ${reasonOf(error)}`, {
        cause: error,
      })
    })
    if (!entries) return []
    await checkPrivateFolder(this.folder)
    return entries
      .filter((entry) => entry.endsWith(SECRET_SUFFIX) && !entry.endsWith(PUBLIC_SUFFIX) && !entry.startsWith('.'))
      .map((entry) => entry.slice(0, -SECRET_SUFFIX.length))
      .sort()
  }

  /** Returns all keys, and the files that are not readable keys. Throws like `names`. */
  async list(): Promise<{ keys: StoredKey[]; skipped: SkippedFile[] }> {
    const keys: StoredKey[] = []
    const skipped: SkippedFile[] = []
    for (const name of await this.files()) {
      try {
        keys.push(await this.read(name))
      } catch (error) {
        if (!(error instanceof MusigError)) throw error
        skipped.push({
          name,
          file: join(this.folder, name + SECRET_SUFFIX),
          reason: error.message,
          mayBeKey: !(error instanceof NotAKeyFileError),
        })
      }
    }
    return { keys, skipped }
  }

  /**
   * Finds a key by its name or by the first 6 or more digits of its public key. Without `wanted`,
   * returns the only key in the folder, or the only key of `kind`. Throws `NOT_FOUND` with the
   * existing names, or `BAD_INPUT` if several keys match.
   */
  async find(wanted?: string, kind?: KeyKind): Promise<StoredKey> {
    const taken = await this.names()
    const name = wanted === undefined ? undefined : [wanted, trimPasted(wanted)].find((each) => taken.includes(each))
    if (name !== undefined) return this.read(name)
    const { keys, skipped } = await this.list()
    if (wanted === undefined) {
      const candidates = kind ? keys.filter((key) => key.kind === kind) : keys
      const names = [...candidates, ...skipped.filter(({ mayBeKey }) => mayBeKey)].map((key) => key.name).sort()
      const [only, ...others] = names
      if (only !== undefined && others.length === 0) return this.read(only)
      if (only !== undefined)
        throw new MusigError('BAD_INPUT', `there are ${names.length} keys; choose one by its name: ${listOf(names)}`)
      throw new MusigError('NOT_FOUND', `no keys in ${this.folder}; make one with: musig keys gen${homeFlagSuffix()}`)
    }
    // Text that starts with 0x or exceeds 64 characters is treated as hex, not as a name.
    const prefix = /^0x|.{65}/i.test(trimPasted(wanted)) ? hexDigits(wanted, 'the key') : bareHex(wanted)
    const found = /^[0-9a-f]{6,}$/.test(prefix) ? keys.filter((key) => toHex(key.publicKey).startsWith(prefix)) : []
    const [first, ...others] = found
    if (first && others.length === 0) return first
    if (first)
      throw new MusigError(
        'BAD_INPUT',
        `the prefix ${wanted} matches several keys: ${listOf(found.map((key) => key.name))}`,
      )
    const names = keys.map((key) => key.name)
    throw new MusigError(
      'NOT_FOUND',
      `no key “${wanted}” in ${this.folder}${names.length > 0 ? `; there are: ${listOf(names)}` : ''}`,
    )
  }

  private async read(name: string): Promise<StoredKey> {
    const path = join(this.folder, name + SECRET_SUFFIX)
    const file = await readKeyFile(path)
    const { kind, publicKey } = file
    if (!publicKey)
      throw new MusigError(
        'BAD_INPUT',
        `${path} does not contain its public key; import it with: musig keys import ${shellWord(path)}${homeFlagSuffix()}`,
      )
    return { name: checkName(name), path, kind, publicKey, insecure: file.type === 'insecure', file }
  }

  /**
   * Decrypts a key of this folder. `getPassphrase` is called only if the key is encrypted. Throws
   * like `unlockKey`.
   */
  async open(key: StoredKey, crypto: Crypto, getPassphrase: (key: LockedKey) => Promise<Passphrase>): Promise<OpenKey> {
    return unlockKey(key.file, crypto, key.insecure ? undefined : await getPassphrase(key), `the key ${key.name}`)
  }

  secretPath(name: string): string {
    return join(this.folder, checkName(name) + SECRET_SUFFIX)
  }

  publicPath(name: string): string {
    return join(this.folder, checkName(name) + PUBLIC_SUFFIX)
  }

  /**
   * Reads the public key file that is stored with a key. Returns undefined if the file is missing,
   * is damaged or belongs to another key, because it can be regenerated.
   */
  async readPublicFile(key: StoredKey): Promise<PublicKeyFile | undefined> {
    const path = this.publicPath(key.name)
    try {
      const publicFile = readPublicKey(readJsonText(await readPrivateFile(path, { loose: true }), path), path)
      return publicFile.kind === key.kind && equalBytes(publicFile.publicKey, key.publicKey) ? publicFile : undefined
    } catch (error) {
      if (error instanceof MusigError) return undefined
      throw error
    }
  }

  /** Writes the public key file of an existing key. */
  async writePublicFile(publicFile: PublicKeyFile): Promise<void> {
    await writePrivateFile(this.publicPath(publicFile.name), publicText(publicFile), { replace: true })
  }

  /**
   * Returns names for `count` new keys: `name` for one key, or `name-0`, `name-1`, … for several.
   * Without `name`, returns the next unused default names.
   */
  async newNames(count: number, name: string | undefined, kind: KeyKind): Promise<string[]> {
    const taken = new Set(await this.names())
    if (name !== undefined) {
      checkName(name)
      const names = count === 1 ? [name] : Array.from({ length: count }, (_, i) => checkName(`${name}-${i}`))
      const clash = names.find((one) => taken.has(one))
      if (clash !== undefined)
        throw new MusigError(
          'ALREADY_EXISTS',
          `there is a key “${clash}” in ${this.folder} already; choose another --name`,
        )
      return names
    }
    const names: string[] = []
    for (let i = 0; names.length < count; i++) if (!taken.has(`${kind}-${i}`)) names.push(`${kind}-${i}`)
    return names
  }

  /**
   * Writes either all new keys or none. Throws `ALREADY_EXISTS`, or `BAD_INPUT` on a permission or
   * disk error.
   */
  async add(keys: readonly { file: KeyFile; half: PublicKeyFile }[]): Promise<void> {
    await makeSecretFolder(this.folder)
    const written: string[] = []
    try {
      for (const { file, half: publicFile } of keys) {
        for (const [path, content] of [
          [this.secretPath(publicFile.name), keyFileText(file)],
          [this.publicPath(publicFile.name), publicText(publicFile)],
        ] as const) {
          await writePrivateFile(path, content, { replace: path.endsWith(PUBLIC_SUFFIX) })
          written.push(path)
        }
      }
    } catch (error) {
      for (const path of written) await unlink(path).catch(() => undefined)
      throw error
    }
  }
}

function publicText(publicFile: PublicKeyFile): string {
  return `${JSON.stringify(publicKeyJson(publicFile), null, 2)}\n`
}

/** Returns the name. Throws `BAD_INPUT` if it is not a valid name for a key file. */
function checkName(name: string): string {
  if (!NAME.test(name) || name.endsWith('.pub')) {
    throw new MusigError(
      'BAD_INPUT',
      `“${name}” is not a valid key name; use up to 64 letters, digits, “.”, “_” or “-”, starting with a letter or digit`,
    )
  }
  return name
}
