/** `musig keys import`: copies an existing keystore into the key folder. */
import { join } from 'node:path'
import { Flags } from '@oclif/core'
import { generatedPassphraseOf } from '../../lib/node/keys/generated-passphrases.js'
import { Keyring, publicKeyFile, publicKeyJson } from '../../lib/node/keys/keyring.js'
import { parseKeyFile, unlockKey } from '../../lib/node/keys/keystore.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { checkPrivateFile, readPrivateFile } from '../../lib/system/private-files.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag, passphraseFlag, regionFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'
import { fileArg } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readTextInput } from '../../lib/tools/cli/read-input.js'

export default class KeysImport extends MusigCommand {
  static override summary = 'Import an EIP-2335 keystore or a musig key file.'
  static override description =
    'The key is decrypted once, to check that the secret key matches the public key and to create the proof of possession. The stored copy stays encrypted with the same passphrase. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys import keystore-m_12381_3600_0_0_0.json --name alice',
    '<%= config.bin %> keys import alice.json --passphrase-file pass.txt',
  ]
  static override args = { file: fileArg({ description: 'The keystore, or - for stdin.', required: true }) }
  static override flags = {
    name: Flags.string({
      description: 'The name of the imported key (default: the next unused name).',
      helpValue: 'NAME',
    }),
    region: regionFlag({ description: 'The signer’s region.' }),
    ...keysFlag,
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KeysImport)
    const crypto = loadCrypto()
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const [source, isStdin] = [nameOf(args.file), args.file === '-']
    const text = await (isStdin ? readTextInput(args.file) : readPrivateFile(args.file, { loose: true }))
    const file = parseKeyFile(text, source)
    // An encrypted file may be readable by other users, but an unencrypted file must be private.
    if (file.type === 'insecure' && !isStdin) await checkPrivateFile(args.file)
    const [name = ''] = await ring.newNames(1, flags.name, file.kind)
    // Use the new path, because the warning about outdated encryption must name the copy.
    const locked = { name: source, path: ring.secretPath(name) }
    const home = this.homePath(flags)
    const passphraseFile = flags['passphrase-file'] ?? generatedPassphraseOf(home, file)
    const passphrase = file.type === 'encrypted' ? await readPassphrase(passphraseFile, locked, home) : undefined
    const key = await unlockKey(file, crypto, passphrase, source)
    const publicFile = publicKeyFile(crypto, key, name, flags.region)
    await ring.add([{ half: publicFile, file: { ...file, publicKey: key.publicKey } }])
    if (file.type === 'insecure') this.warn('this key is not encrypted: anyone who can read the file can sign with it')
    const json = publicKeyJson(publicFile)
    if (!this.jsonEnabled()) this.log(`Imported ${publicFile.kind} ${name} as ${ring.secretPath(name)}`)
    return { ...json, file: ring.secretPath(name), insecure: file.type === 'insecure' }
  }
}
