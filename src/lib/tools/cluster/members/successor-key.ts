/**
 * Creates the key of a signer that replaces another one under the same name. The new key waits in
 * `successors` until the replacement has been executed, because the running signer needs the old one
 * for its approvals until then.
 */

import { existsSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { encryptKeys } from '../../../node/keys/encrypt-keys.js'
import { describedWith, generatedPassphraseOf } from '../../../node/keys/generated-passphrases.js'
import { randomSecretKey } from '../../../node/keys/key-derivation.js'
import { Keyring, publicKeyFile, type StoredKey } from '../../../node/keys/keyring.js'
import { insecureKey, openSecret } from '../../../node/keys/keystore.js'
import type { Manifest, SignerEntry } from '../../../protocol/model/manifest.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { makePrivateFolder } from '../../../system/private-files.js'
import { makeSecretFolder } from '../../../system/secret-folder.js'

const successorsOf = (ring: Keyring) => new Keyring(join(ring.folder, 'successors'))

/** Returns the signer keys of a keyring, after those that wait to replace one of them. */
export async function signerKeysIn(ring: Keyring): Promise<StoredKey[]> {
  const lists = await Promise.all([successorsOf(ring).list(), ring.list()])
  return lists.flatMap(({ keys }) => keys).filter(({ kind }) => kind === 'signer')
}

/** Drops each of the keys from `signerKeysIn` whose successor is among them. */
export function withoutPredecessors(keys: readonly StoredKey[]): StoredKey[] {
  return keys.filter((key) => keys.find(({ name }) => name === key.name) === key)
}

/**
 * Gives each successor that a confirmed manifest contains the place of the key with its name, and
 * returns the paths to which the replaced keys have gone.
 */
export async function adoptSuccessors(ring: Keyring, manifest: Manifest): Promise<string[]> {
  const [waiting, replaced] = [successorsOf(ring), new Keyring(join(ring.folder, 'replaced'))]
  const isMember = ({ publicKey }: StoredKey) => signerIndexOf(manifest, publicKey) >= 0
  const paths: string[] = []
  for (const { name } of (await waiting.list()).keys.filter(isMember)) {
    const old = (await ring.list()).keys.find((key) => key.name === name)
    if (old ? isMember(old) : existsSync(ring.secretPath(name))) continue
    if (old) {
      const oldName = toHex(old.publicKey).slice(0, 12)
      await moveKey(ring, name, replaced, oldName)
      paths.push(replaced.secretPath(oldName))
    }
    await moveKey(waiting, name, ring, name)
  }
  return paths
}

/**
 * Returns the public file of the key that is to replace `leaver`. If the keyring has a key of that name other than the
 * leaver's, that is the one, so that the command can be repeated. A new key is encrypted unless the
 * leaver's is not, and shares the leaver's generated passphrase unless a file is given. Throws `BAD_INPUT`.
 */
export async function prepareSuccessorKey(
  ring: Keyring,
  leaver: SignerEntry,
  crypto: Crypto,
  passphrase: { home: string; file: string | undefined; read: (file: string | undefined) => Promise<string> },
): Promise<string> {
  const { name, region } = leaver
  const { keys } = await ring.list()
  const named = keys.find((key) => key.name === name)
  const old = keys.find((key) => equalBytes(key.publicKey, leaver.publicKey))
  if (!named && existsSync(ring.secretPath(name)))
    throw new MusigError('BAD_INPUT', `${ring.secretPath(name)} is not a readable key; repair it, or move it away`)
  const isReady = named !== undefined && named !== old
  const waiting = successorsOf(ring)
  if (!isReady && !existsSync(waiting.secretPath(name))) {
    const key = openSecret('signer', randomSecretKey(), crypto)
    const generated = old && !passphrase.file ? generatedPassphraseOf(passphrase.home, old.file) : undefined
    const description = describedWith(`musig signer ${name}`, generated && basename(generated))
    const [file] = old?.insecure
      ? [insecureKey(key)]
      : await encryptKeys([{ key, path: '', description }], await passphrase.read(generated ?? passphrase.file))
    await makePrivateFolder(ring.folder)
    await waiting.add([{ file: present(file, 'the new key'), half: publicKeyFile(crypto, key, name, region) }])
  }
  return (isReady ? ring : waiting).publicPath(name)
}

async function moveKey(from: Keyring, name: string, to: Keyring, newName: string): Promise<void> {
  await makeSecretFolder(to.folder)
  if (existsSync(from.publicPath(name))) await rename(from.publicPath(name), to.publicPath(newName))
  await rename(from.secretPath(name), to.secretPath(newName))
}
