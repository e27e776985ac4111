/**
 * Lets a local cluster use a user's signer keys. The cluster gets copies, so the user's files are
 * never changed or removed.
 *
 * Signers restart and approve reconfigurations without anybody to ask. The copy of an encrypted key
 * is therefore encrypted with a random passphrase of the cluster, which is stored outside the
 * cluster's folder and is removed with it. The user's own passphrase is stored nowhere.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes } from '../../../base/bytes.js'
import { MusigError, shellWord } from '../../../base/errors.js'
import { homeFlagSuffix } from '../../../base/home-flag-for-suggested-commands.js'
import { generatePassphrase } from '../../../node/keys/generated-passphrases.js'
import type { Keyring, StoredKey } from '../../../node/keys/keyring.js'
import { encryptKey, insecureKey, type KeyFile, type OpenKey, openKeyFile } from '../../../node/keys/keystore.js'
import { isInside } from '../../../system/is-inside.js'
import { readPrivateFile } from '../../../system/private-files.js'
import { type ClusterFolder, clusterFlagSuffix, type SignerRecord } from '../cluster-folder.js'

/** The key of a new signer. Only a user's key has a name, and may be encrypted. */
export interface NewSignerKey {
  key: OpenKey & { kind: 'signer' }
  name?: string
  isEncrypted?: boolean
}

/** Nobody can guess 256 random bits, so a slow key derivation would only delay every start. */
const KDF_ROUNDS = 1024

/**
 * Returns the different signer keys of a folder, in the order of their names. Throws `NOT_FOUND` if
 * there is none, and `BAD_INPUT` if a key is unusable or an existing cluster has none of them.
 */
export async function listOwnKeys(ring: Keyring, folder: ClusterFolder): Promise<StoredKey[]> {
  if (isInside(ring.folder, folder.path))
    throw new MusigError(
      'BAD_INPUT',
      `${ring.folder} is within the cluster’s folder, and would be removed with it; move the keys elsewhere`,
    )
  const { keys, skipped } = await ring.list()
  // Otherwise a random key would silently take the place of this one.
  const unusable = skipped.find(({ mayBeKey }) => mayBeKey)
  if (unusable) throw new MusigError('BAD_INPUT', unusable.reason)
  const found = keys
    .filter(({ kind }) => kind === 'signer')
    .sort((x, y) => x.name.localeCompare(y.name, 'en', { numeric: true }))
    .filter((key, i, all) => all.findIndex((other) => equalBytes(other.publicKey, key.publicKey)) === i)
  if (found.length === 0)
    throw new MusigError(
      'NOT_FOUND',
      `there is no signer’s key in ${ring.folder}; make one with: musig keys gen --out ${shellWord(ring.folder)}${homeFlagSuffix()}`,
    )
  if (folder.hasRecord() && signersWith(found, folder.read().signers).length === 0)
    throw new MusigError(
      'BAD_INPUT',
      `the cluster “${folder.name}” already exists, and has none of the keys in ${ring.folder}; leave --keys out, give another --cluster, or remove it with: musig cluster rm${clusterFlagSuffix(folder.name)}`,
    )
  return found
}

/** Returns the number of each signer that has one of these keys, with the key's name. */
export function signersWith(
  keys: readonly StoredKey[],
  signers: readonly SignerRecord[],
): { signer: number; key: string }[] {
  return signers.flatMap(({ index, publicKey }) => {
    const key = keys.find((each) => equalBytes(each.publicKey, publicKey))
    return key ? [{ signer: index, key: key.name }] : []
  })
}

/** Returns the key files for a new cluster, and stores its passphrase if one of them needs it. */
export async function keyFilesOf(keys: readonly NewSignerKey[], folder: ClusterFolder): Promise<KeyFile[]> {
  const needsPassphrase = keys.some(({ isEncrypted }) => isEncrypted)
  const passphrase = needsPassphrase ? await generatePassphrase(folder.passphraseFile) : ''
  const files: KeyFile[] = []
  for (const { key, isEncrypted } of keys) {
    const params = { dklen: 32, c: KDF_ROUNDS, prf: 'hmac-sha256', salt: randomBytes(32).toString('hex') } as const
    files.push(
      isEncrypted ? await encryptKey(key, passphrase, { kdf: { function: 'pbkdf2', params } }) : insecureKey(key),
    )
  }
  return files
}

/** The signers' setting for the cluster's passphrase, if it has one. */
export function passphraseSetting({ passphraseFile }: ClusterFolder): { passphraseFile?: string } {
  return existsSync(passphraseFile) ? { passphraseFile } : {}
}

/** Opens the key of a local signer. Throws `NOT_FOUND` or `BAD_INPUT`. */
export function openSignerKey(folder: ClusterFolder, signer: SignerRecord, crypto: Crypto): Promise<OpenKey> {
  const passphrase = async () => (await readPrivateFile(folder.passphraseFile)).trimEnd()
  return openKeyFile(folder.resolve(signer.key), crypto, passphrase)
}
