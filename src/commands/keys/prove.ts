/** `musig keys prove`: prints a signer's proof of possession in the form that a manifest uses. */
import { join } from 'node:path'
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import {
  checkPublicKey,
  Keyring,
  type PublicSigner,
  publicKeyFile,
  publicKeyJson,
  type StoredKey,
} from '../../lib/node/keys/keyring.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag, passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'

export default class KeysProve extends MusigCommand {
  static override summary = 'Print a signer’s proof of possession and its signed link key.'
  static override description =
    'Prints the proof that is stored with the key if it is still valid. Otherwise, or with --fresh, decrypts the key and creates a new proof. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys prove alice',
    '<%= config.bin %> keys prove alice --json > alice.pub.json && <%= config.bin %> verify pop alice.pub.json',
  ]
  static override args = {
    key: Args.string({
      ignoreStdin: true,
      description: 'The key’s name, or the first 6 or more digits of its public key.',
    }),
  }
  static override flags = {
    fresh: Flags.boolean({ description: 'Create a new proof even if the stored proof is valid.' }),
    ...keysFlag,
    ...passphraseFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KeysProve)
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const key = await ring.find(args.key)
    if (key.kind !== 'signer')
      throw new MusigError('BAD_INPUT', `${key.name} is a client’s key; only signers prove possession`)
    const storedProof = flags.fresh ? undefined : await this.storedProof(ring, key)
    const publicFile =
      storedProof ?? (await this.createProof(ring, key, flags['passphrase-file'], this.homePath(flags)))
    const json = publicKeyJson(publicFile)
    this.table(
      ['field', 'value'],
      Object.entries(json)
        .filter(([field]) => ['publicKey', 'proof', 'linkKey', 'linkSignature'].includes(field))
        .map(([field, value]) => [field, String(value)]),
    )
    return json
  }

  private async storedProof(ring: Keyring, key: StoredKey): Promise<PublicSigner | undefined> {
    const publicFile = await ring.readPublicFile(key)
    return publicFile?.kind === 'signer' && checkPublicKey(loadCrypto(), publicFile) === undefined
      ? publicFile
      : undefined
  }

  private async createProof(
    ring: Keyring,
    key: StoredKey,
    file: string | undefined,
    home: string,
  ): Promise<PublicSigner> {
    const crypto = loadCrypto()
    const open = await ring.open(key, crypto, (locked) => readPassphrase(file, locked, home))
    const earlier = await ring.readPublicFile(key)
    const publicFile = publicKeyFile(crypto, open, key.name, earlier?.kind === 'signer' ? earlier.region : '')
    if (publicFile.kind !== 'signer')
      throw new MusigError('INTERNAL', 'the public key file of a signer key has the kind “client”')
    await ring.writePublicFile(publicFile)
    return publicFile
  }
}
