/**
 * Provides the key that signs a user's transactions: either a named key from the keyring, or the
 * cluster's default client key. The default key is generated on first use, so that a local cluster
 * needs no setup.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, type Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { LockedKey, Passphrase } from '../../base/passphrase.js'
import { insecureKey, type OpenKey, openKeyFile, openSecret, writeKeyFile } from '../../node/keys/keystore.js'
import { blst } from '../../system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../system/crypto/ed25519.js'
import { copyPrivateFile } from '../../system/private-files.js'
import { makeSecretFolder } from '../../system/secret-folder.js'
import type { ClusterFolder } from './cluster-folder.js'

type ClientKey = OpenKey & { kind: 'client' }

/** The file of a cluster's default client key, in the cluster's folder. */
export const CLIENT_KEY_FILE = 'client.json'

/** Client keys are ed25519 keys, so the choice of BLS implementation does not matter. */
const CRYPTO: Crypto = { bls: blst, ed25519: nodeEd25519 }

/**
 * Opens a client key of the keyring by name. `getPassphrase` supplies the passphrase of an
 * encrypted key. Throws `NOT_FOUND` or `BAD_INPUT`.
 */
export async function namedClientKey(
  home: string,
  name: string,
  getPassphrase: (key: LockedKey) => Promise<Passphrase>,
): Promise<ClientKey> {
  // Loaded on demand, so that other commands start faster.
  const { Keyring } = await import('../../node/keys/keyring.js')
  const ring = new Keyring(join(home, 'keys'))
  const stored = await ring.find(name)
  if (stored.kind !== 'client')
    throw new MusigError(
      'BAD_INPUT',
      `“${stored.name}” is a signer’s key, but transactions need a client key; create one with: musig keys gen --kind client`,
    )
  return requireClientKey(await ring.open(stored, CRYPTO, getPassphrase), stored.name)
}

/** Like `namedClientKey`, for the path of a key file. */
export async function clientKeyInFile(
  path: string,
  getPassphrase: (key: LockedKey) => Promise<Passphrase>,
): Promise<ClientKey> {
  return requireClientKey(await openKeyFile(path, CRYPTO, () => getPassphrase({ name: path, path })), path)
}

/**
 * Opens the cluster's default client key, and generates it if it is missing. The key is an
 * unencrypted file (0600) in the cluster's folder. A cluster that has the id of a removed one, as with `--seed`,
 * gets the key that was kept of that one.
 */
export async function clusterClientKey(folder: ClusterFolder): Promise<ClientKey> {
  const path = folder.resolve(CLIENT_KEY_FILE)
  try {
    return requireClientKey(await openKeyFile(path, CRYPTO), path)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
  }
  const id = readableIdOf(folder)
  const kept = id === undefined ? undefined : keptKeyFile(folder, id)
  const key =
    kept !== undefined && existsSync(kept)
      ? await openKeyFile(kept, CRYPTO)
      : openSecret('client', Uint8Array.from(randomBytes(32)), CRYPTO)
  try {
    await writeKeyFile(path, insecureKey(key))
  } catch (error) {
    // A concurrent command created the key first, so that key is used.
    if (!(error instanceof MusigError) || error.code !== 'ALREADY_EXISTS') throw error
  }
  return requireClientKey(await openKeyFile(path, CRYPTO), path)
}

/** Where `keepClientKey` has put a key. Both fields are null if the cluster had none. */
export interface KeptKey {
  /** The key's name in the keyring, if it was saved there. */
  keptKey: string | null
  /** The file in which a cluster from an export finds the key. */
  keptKeyFile: string | null
}

/** Returns the file for the default client key of the removed cluster `id`, in the home folder of `folder`. */
export function keptKeyFile(folder: ClusterFolder, id: Id): string {
  return join(dirname(dirname(folder.path)), 'kept-keys', `${id}.json`)
}

/**
 * Keeps the default client key of a cluster that is about to be removed, because the accounts that it owns
 * live on in every export. The keyring gets the key only if it is needed there, because a further key would
 * make commands ask which one is meant.
 */
export async function keepClientKey(home: string, folder: ClusterFolder, isRemote: boolean): Promise<KeptKey> {
  const path = folder.resolve(CLIENT_KEY_FILE)
  if (!existsSync(path)) return { keptKey: null, keptKeyFile: null }
  // Users remove a cluster when their disk is full, and the copy needs more room than the logs may free.
  for (const name of ['logs', 'peers', 'signers']) await rm(folder.resolve(name), { recursive: true, force: true })
  const file = await copyToKeptKeys(path, folder)
  const keptKey = isRemote || file === null ? await saveToKeyring(home, path) : null
  return { keptKey, keptKeyFile: file }
}

/** Returns null if the cluster's id is unknown, or a copy of the cluster has left another key under it. */
async function copyToKeptKeys(path: string, folder: ClusterFolder): Promise<string | null> {
  const id = readableIdOf(folder)
  if (id === undefined) return null
  const file = keptKeyFile(folder, id)
  if (existsSync(file)) return equalBytes(await readFile(file), await readFile(path)) ? file : null
  await makeSecretFolder(dirname(file))
  await copyPrivateFile(path, file)
  return file
}

/** Returns the id of a cluster, or undefined if its cluster.json is missing or damaged. */
export function readableIdOf(folder: ClusterFolder): Id | undefined {
  try {
    return folder.read().id
  } catch {
    return undefined
  }
}

/** Returns the key's name in the keyring. */
async function saveToKeyring(home: string, path: string): Promise<string> {
  const [{ Keyring, publicKeyFile }, key] = await Promise.all([
    import('../../node/keys/keyring.js'),
    openKeyFile(path, CRYPTO),
  ])
  const ring = new Keyring(join(home, 'keys'))
  const known = (await ring.list()).keys.find(({ publicKey }) => equalBytes(publicKey, key.publicKey))
  if (known) return known.name
  const [name = ''] = await ring.newNames(1, undefined, 'client')
  await ring.add([{ file: insecureKey(key), half: publicKeyFile(CRYPTO, key, name) }])
  return name
}

function requireClientKey(key: OpenKey, what: string): ClientKey {
  if (key.kind !== 'client') throw new MusigError('BAD_INPUT', `${what} holds a signer’s key, not a client’s`)
  return key
}
