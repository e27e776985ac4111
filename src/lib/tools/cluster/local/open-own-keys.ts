/** Decrypts the keys of `cluster up --keys`, and asks at most once for their passphrase. */
import { setImmediate as yieldToEvents } from 'node:timers/promises'
import { invariant } from '../../../base/errors.js'
import type { Passphrase } from '../../../base/passphrase.js'
import { generatedPassphraseOf } from '../../../node/keys/generated-passphrases.js'
import type { StoredKey } from '../../../node/keys/keyring.js'
import { unlockKey } from '../../../node/keys/keystore.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import type { NewSignerKey } from './own-keys.js'
import type { UpStep } from './start-cluster.js'

interface Options {
  home: string
  /** The file with the passphrase of those keys that have no generated one. */
  passphraseFile: string | undefined
  /** Reads the file, or asks the user if there is none. */
  readPassphrase: (file: string | undefined, key: StoredKey) => Promise<Passphrase>
  show: (steps: readonly UpStep[]) => Promise<void>
}

/**
 * Returns the decrypted keys, and whether the user's own passphrase protects one of them. Throws the
 * errors of `readPassphrase` and `unlockKey`.
 */
export async function openOwnKeys(
  stored: readonly StoredKey[],
  { home, passphraseFile, readPassphrase, show }: Options,
): Promise<{ keys: NewSignerKey[]; hasOwnPassphrase: boolean }> {
  // A prompt cannot share the terminal with the progress display, so it comes first.
  const passphrases = new Map<StoredKey, Passphrase>()
  let own: Passphrase | undefined
  for (const key of stored.filter(({ insecure }) => !insecure)) {
    const generated = generatedPassphraseOf(home, key.file)
    if (generated === undefined) {
      own ??= await readPassphrase(passphraseFile, key)
      passphrases.set(key, own)
    } else passphrases.set(key, await readPassphrase(generated, key))
  }
  const keys: NewSignerKey[] = []
  const run: UpStep['run'] = async (report) => {
    for (const each of stored) {
      const key = await unlockKey(each.file, loadCrypto(), passphrases.get(each), `the key ${each.name}`)
      invariant(key.kind === 'signer', 'only the keys of signers are listed')
      keys.push({ key, name: each.name, isEncrypted: !each.insecure })
      report(`${keys.length} of ${stored.length}`)
      // Decryption blocks the thread, which also draws the progress.
      await yieldToEvents()
    }
  }
  await show([{ title: `Open ${stored.length} ${stored.length === 1 ? 'key' : 'keys'}`, run }])
  return { keys, hasOwnPassphrase: own !== undefined }
}
