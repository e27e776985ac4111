/** `musig access remove`: revokes an API token, or removes a peer. */
import { Args } from '@oclif/core'
import { removeAccess } from '../../lib/node/api/access/token-file.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

export default class AccessRemove extends MusigCommand {
  static override summary = 'Revoke an API token or a peer’s key; a running signer stops accepting it within a second.'
  static override description = 'See docs/operating/network.md.'
  static override examples = ['<%= config.bin %> access remove alice --file access.json']
  static override args = {
    name: Args.string({
      ignoreStdin: true,
      description: 'The name of the token’s holder, or of the peer.',
      required: true,
    }),
  }
  static override flags = {
    file: fileFlag({ description: 'The signer’s access file.', default: 'access.json' }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(AccessRemove)
    const kind = await removeAccess(flags.file, args.name)
    this.log(`Revoked the ${kind === 'peer' ? 'peer key' : 'token'} of ${args.name}.`)
    return { name: args.name, file: flags.file }
  }
}
