/** `musig keys list`: lists the keys in a folder without decrypting them. */
import { join } from 'node:path'
import { toHex } from '../../lib/base/bytes.js'
import { homeFlagSuffix } from '../../lib/base/home-flag-for-suggested-commands.js'
import { Keyring } from '../../lib/node/keys/keyring.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { keysFlag } from '../../lib/tools/cli/keyring-flag.js'

export default class KeysList extends MusigCommand {
  static override summary = 'List the keys.'
  static override description = 'See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> keys list',
    '<%= config.bin %> keys list --json',
    '<%= config.bin %> keys list --keys ./throw-away',
  ]
  static override flags = { ...keysFlag }

  async run(): Promise<object> {
    const { flags } = await this.parse(KeysList)
    const ring = new Keyring(flags.keys ?? join(this.home(flags), 'keys'))
    const { keys: stored, skipped } = await ring.list()
    const keys = stored.map(({ name, kind, publicKey, path, insecure }) => ({
      name,
      kind,
      publicKey: toHex(publicKey),
      file: path,
      insecure,
    }))
    if (keys.length === 0 && !this.jsonEnabled())
      this.log(`No keys in ${ring.folder}; make one with: musig keys gen${homeFlagSuffix()}`)
    else
      this.table(
        ['name', 'kind', 'form', 'public key'],
        keys.map((key) => [key.name, key.kind, key.insecure ? 'insecure' : 'encrypted', key.publicKey]),
        { cut: ['public key'] },
      )
    for (const { reason } of skipped) this.warn(reason)
    return { keys, skipped: skipped.map(({ file, reason }) => ({ file, reason })) }
  }
}
