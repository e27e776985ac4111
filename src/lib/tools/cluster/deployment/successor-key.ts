/**
 * Creates the key of a signer that replaces another one under the same name. The new key waits in
 * `successors` until its proposal is written, so that a refused proposal leaves the keyring as it was.
 */

import { existsSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { encryptKeys } from '../../../node/keys/encrypt-keys.js'
import { randomSecretKey } from '../../../node/keys/key-derivation.js'
import { Keyring, publicKeyFile } from '../../../node/keys/keyring.js'
import { insecureKey, openSecret } from '../../../node/keys/keystore.js'
import type { SignerEntry } from '../../../protocol/model/manifest.js'
import { makePrivateFolder } from '../../../system/private-files.js'
import { makeSecretFolder } from '../../../system/secret-folder.js'

export interface SuccessorKey {
  /** The path of the new key's public file. */
  publicFile: string
  /** Makes it the keyring's key of that name, and returns where the replaced key has gone, if anywhere. */
  adopt: () => Promise<string | undefined>
}

/**
 * Returns the key that is to replace `leaver`. If the keyring has a key of that name other than the
 * leaver's, that is the one, so that the command can be repeated. A new key is encrypted unless the
 * leaver's is not. Throws `BAD_INPUT`.
 */
export async function prepareSuccessorKey(
  ring: Keyring,
  leaver: SignerEntry,
  crypto: Crypto,
  newPassphrase: () => Promise<string>,
): Promise<SuccessorKey> {
  const { name, region } = leaver
  const { keys } = await ring.list()
  const named = keys.find((key) => key.name === name)
  const old = keys.find((key) => equalBytes(key.publicKey, leaver.publicKey))
  if (!named && existsSync(ring.secretPath(name)))
    throw new MusigError('BAD_INPUT', `${ring.secretPath(name)} is not a readable key; repair it, or move it away`)
  const isReady = named !== undefined && named !== old
  const waiting = new Keyring(join(ring.folder, 'successors'))
  if (!isReady && !existsSync(waiting.secretPath(name))) {
    const key = openSecret('signer', randomSecretKey(), crypto)
    const toEncrypt = { key, path: '', description: `musig signer ${name}` }
    const [file] = old?.insecure ? [insecureKey(key)] : await encryptKeys([toEncrypt], await newPassphrase())
    await makePrivateFolder(ring.folder)
    await waiting.add([{ file: present(file, 'the new key'), half: publicKeyFile(crypto, key, name, region) }])
  }
  const replaced = new Keyring(join(ring.folder, 'replaced'))
  const oldName = toHex(leaver.publicKey).slice(0, 12)
  return {
    publicFile: (isReady ? ring : waiting).publicPath(name),
    async adopt() {
      if (old) await moveKey(ring, old.name, replaced, oldName)
      if (!isReady) await moveKey(waiting, name, ring, name)
      return old && replaced.secretPath(oldName)
    },
  }
}

async function moveKey(from: Keyring, name: string, to: Keyring, newName: string): Promise<void> {
  await makeSecretFolder(to.folder)
  if (existsSync(from.publicPath(name))) await rename(from.publicPath(name), to.publicPath(newName))
  await rename(from.secretPath(name), to.secretPath(newName))
}
