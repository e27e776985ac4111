/** `musig keys passwd`: encrypts a key with a new passphrase, in the same file. */

import { basename, join } from 'node:path'
import { Args } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { describedWith } from '../../lib/node/keys/generated-passphrases.js'
import { Keyring } from '../../lib/node/keys/keyring.js'
import {
  encryptKey,
  keyFileText,
  parseKeyFile,
  readKeyFile,
  unlockKey,
  writeKeyFile,
} from '../../lib/node/keys/keystore.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { withFileLock } from '../../lib/system/lock-file.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag, passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readNewPassphrase, readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

export default class KeysPasswd extends MusigCommand {
  static override summary = 'Change the passphrase of a key.'
  static override description =
    'The key file is replaced only after the re-encrypted key has been decrypted successfully, so the key cannot be lost. An unencrypted key becomes encrypted. Existing copies of the file keep their old passphrase. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys passwd alice',
    '<%= config.bin %> keys passwd /etc/musig/alice/key.json --passphrase-file old.txt --new-passphrase-file new.txt',
  ]
  static override args = {
    key: Args.string({
      ignoreStdin: true,
      description: 'The key’s name, the first 6 or more digits of its public key, or its file.',
    }),
  }
  static override flags = {
    'new-passphrase-file': fileFlag({
      description: 'A file (mode 0600) whose first line is the new passphrase (default: prompt for it).',
    }),
    ...keysFlag,
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KeysPasswd)
    const crypto = loadCrypto()
    const path = args.key?.endsWith('.json')
      ? args.key
      : (await new Keyring(flags.keys ?? join(this.home(flags), 'keys')).find(args.key)).path
    const file = await readKeyFile(path)
    const name = basename(path, '.json')
    const currentPassphrase =
      file.type === 'encrypted'
        ? await readPassphrase(flags['passphrase-file'], { name, path }, this.homePath(flags))
        : undefined
    // Prompt before decrypting the key: decryption takes a second, and text typed meanwhile would
    // be visible on the terminal.
    const passphrase = await readNewPassphrase(flags['new-passphrase-file'], `New passphrase for the key ${name}`)
    const key = await unlockKey(
      file,
      crypto,
      typeof currentPassphrase === 'object' ? { ...currentPassphrase, outdated: () => undefined } : currentPassphrase,
      path,
    )
    const encrypted = await encryptKey(
      key,
      passphrase,
      file.type === 'encrypted'
        ? { ...file.keystore, description: describedWith(file.keystore.description ?? '', undefined) }
        : { description: `musig ${key.kind} ${name}` },
    )
    await unlockKey(parseKeyFile(keyFileText(encrypted), path), crypto, passphrase, path)
    // The lock is taken only now, because a prompt may stay open for any time.
    await withFileLock(path, async () => {
      if (keyFileText(await readKeyFile(path)) !== keyFileText(file))
        throw new MusigError(
          'BUSY',
          `another command has changed ${path} meanwhile, so this passphrase was not set; try again`,
        )
      await writeKeyFile(path, encrypted, { replace: true })
    })
    if (!this.jsonEnabled()) this.log(`${path} is encrypted with the new passphrase`)
    return { file: path, kind: key.kind, publicKey: toHex(key.publicKey) }
  }
}
