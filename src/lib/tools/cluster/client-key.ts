/**
 * Provides the key that signs a user's transactions: either a named key from the keyring, or the
 * cluster's default client key. The default key is generated on first use, so that a local cluster
 * needs no setup.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import type { LockedKey, Passphrase } from '../../base/passphrase.js'
import { insecureKey, type OpenKey, openKeyFile, openSecret, writeKeyFile } from '../../node/keys/keystore.js'
import { blst } from '../../system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../system/crypto/ed25519.js'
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
 * unencrypted file (0600) in the cluster's folder.
 */
export async function clusterClientKey(folder: ClusterFolder): Promise<ClientKey> {
  const path = folder.resolve(CLIENT_KEY_FILE)
  try {
    return requireClientKey(await openKeyFile(path, CRYPTO), path)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
  }
  try {
    await writeKeyFile(path, insecureKey(openSecret('client', Uint8Array.from(randomBytes(32)), CRYPTO)))
  } catch (error) {
    // A concurrent command created the key first, so that key is used.
    if (!(error instanceof MusigError) || error.code !== 'ALREADY_EXISTS') throw error
  }
  return requireClientKey(await openKeyFile(path, CRYPTO), path)
}

/**
 * Copies the cluster's default client key into the keyring, because the data that the key owns in a
 * remote cluster outlives the local folder. Returns the key's name in the keyring, or undefined if
 * the cluster has no such key.
 */
export async function saveClientKeyToKeyring(home: string, folder: ClusterFolder): Promise<string | undefined> {
  const path = folder.resolve(CLIENT_KEY_FILE)
  if (!existsSync(path)) return undefined
  const [{ Keyring, publicKeyFile }, key] = await Promise.all([
    import('../../node/keys/keyring.js'),
    openKeyFile(path, CRYPTO),
  ])
  const ring = new Keyring(join(home, 'keys'))
  const [name = ''] = await ring.newNames(1, undefined, 'client')
  await ring.add([{ file: insecureKey(key), half: publicKeyFile(CRYPTO, key, name) }])
  return name
}

function requireClientKey(key: OpenKey, what: string): ClientKey {
  if (key.kind !== 'client') throw new MusigError('BAD_INPUT', `${what} holds a signer’s key, not a client’s`)
  return key
}
