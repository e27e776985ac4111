/**
 * `musig keys export`: prints the public part of a key, or its encrypted keystore for use on
 * another machine. Never prints an unencrypted secret.
 */
import { join } from 'node:path'
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { jsonText } from '../../lib/base/sanitize-output.js'
import { Keyring, publicKeyFile, publicKeyJson, type StoredKey } from '../../lib/node/keys/keyring.js'
import { encryptKey, insecureKey, type KeyFile, keyFileText } from '../../lib/node/keys/keystore.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { writePrivateFile } from '../../lib/system/private-files.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag, passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readNewPassphrase, readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

export default class KeysExport extends MusigCommand {
  static override summary = 'Print the public part of a key, or its encrypted keystore.'
  static override description =
    'By default, prints the public part of the key in the form that a manifest uses. --keystore prints the EIP-2335 keystore, and encrypts the key first if it is stored unencrypted. --insecure --out FILE writes the unencrypted key to a file (mode 0600), never to the terminal. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys export alice > alice.pub.json',
    '<%= config.bin %> keys export alice --keystore --out alice-keystore.json',
    '<%= config.bin %> keys export alice --insecure --out alice-plain.json',
  ]
  static override args = {
    key: Args.string({
      ignoreStdin: true,
      description: 'The key’s name, or the first 6 or more digits of its public key.',
    }),
  }
  static override flags = {
    keystore: Flags.boolean({ description: 'Export the encrypted keystore.', exclusive: ['insecure'] }),
    insecure: Flags.boolean({ description: 'Export the unencrypted key file; requires --out.', dependsOn: ['out'] }),
    out: fileFlag({ description: 'Write to this file (0600), which must not exist.' }),
    ...keysFlag,
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KeysExport)
    const insecure = flags.insecure === true
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const key = await ring.find(args.key)
    const file = flags['passphrase-file']
    const text =
      insecure || flags.keystore
        ? keyFileText(await this.keyFile(ring, key, insecure, file, this.homePath(flags)))
        : await this.publicText(ring, key, file, this.homePath(flags))
    if (flags.out !== undefined) {
      await writePrivateFile(flags.out, text)
      if (insecure) this.warn('the file is not encrypted: anyone who can read it can sign with the key')
      if (!this.jsonEnabled()) this.log(`Wrote ${flags.out}`)
      return { name: key.name, out: flags.out, insecure }
    }
    const document: unknown = JSON.parse(text)
    if (typeof document !== 'object' || document === null)
      throw new MusigError('INTERNAL', 'the key file is not a JSON object')
    this.draw(() => jsonText(document, 2))
    return document
  }

  private async keyFile(
    ring: Keyring,
    key: StoredKey,
    insecure: boolean,
    file: string | undefined,
    home: string,
  ): Promise<KeyFile> {
    if (insecure === key.insecure) return key.file
    const open = await ring.open(key, loadCrypto(), (locked) => readPassphrase(file, locked, home))
    if (insecure) return insecureKey(open)
    return encryptKey(open, await readNewPassphrase(file, `New passphrase for the keystore of ${key.name}`), {
      description: `musig ${key.kind} ${key.name}`,
    })
  }

  private async publicText(ring: Keyring, key: StoredKey, file: string | undefined, home: string): Promise<string> {
    const crypto = loadCrypto()
    const publicFile =
      (await ring.readPublicFile(key)) ??
      publicKeyFile(crypto, await ring.open(key, crypto, (locked) => readPassphrase(file, locked, home)), key.name)
    return JSON.stringify(publicKeyJson(publicFile), null, 2)
  }
}
