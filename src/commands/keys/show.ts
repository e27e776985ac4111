/** `musig keys show`: prints the public data of one key without decrypting it. */
import { join } from 'node:path'
import { Args } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { homeFlagSuffix } from '../../lib/base/home-flag-for-suggested-commands.js'
import { Keyring, publicKeyJson } from '../../lib/node/keys/keyring.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag } from '../../lib/tools/cli/keyring-flag.js'

export default class KeysShow extends MusigCommand {
  static override summary = 'Show the kind, public key, proof of possession and file of a key, but never its secret.'
  static override description = 'See docs/reference/files.md.'
  static override examples = ['<%= config.bin %> keys show alice', '<%= config.bin %> keys show b5bfd7 --json']
  static override args = {
    key: Args.string({
      ignoreStdin: true,
      description:
        'The key’s name, or the first 6 or more digits of its public key; optional if there is only one key.',
    }),
  }
  static override flags = { ...keysFlag }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KeysShow)
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const key = await ring.find(args.key)
    const publicFile = await ring.readPublicFile(key)
    const path = key.file.type === 'encrypted' ? key.file.keystore.path : ''
    const shown: Record<string, unknown> = {
      name: key.name,
      kind: key.kind,
      publicKey: toHex(key.publicKey),
      ...(publicFile ? publicKeyJson(publicFile) : {}),
      ...(path ? { path } : {}),
      file: key.path,
      insecure: key.insecure,
    }
    if (!publicFile && key.kind === 'signer')
      this.warn(
        `no proof of possession is stored for this key; create it with: musig keys prove ${key.name}${homeFlagSuffix()}`,
      )
    this.table(
      ['field', 'value'],
      Object.entries(shown)
        .filter(([field, value]) => field !== 'schema' && value !== '')
        .map(([field, value]) => [field, String(value)]),
    )
    return shown
  }
}
