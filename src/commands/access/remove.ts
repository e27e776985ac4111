/** `musig access remove`: revokes an API token, or removes a peer. */
import { Args } from '@oclif/core'
import { removeAccess } from '../../lib/node/api/access/token-file.js'
import { accessFileFlag, ownListFlags } from '../../lib/tools/cli/access-flags.js'
import { AccessCommand } from '../../lib/tools/cluster/members/access-command.js'
import { removeListed } from '../../lib/tools/cluster/members/change-own-list.js'

export default class AccessRemove extends AccessCommand {
  static override summary = 'Revoke an API token or a peer’s key; the signers stop accepting it within a second.'
  static override description =
    'With --cluster, this permanently revokes an entry of your own list at all signers. The exit code is 1 if another member’s list or a signer’s access file still has it, and 3 if too few signers have stored the revocation. See docs/operating/network.md.'
  static override examples = [
    '<%= config.bin %> access remove erin --cluster bank',
    '<%= config.bin %> access remove alice --file access.json',
  ]
  static override args = {
    name: Args.string({
      ignoreStdin: true,
      description: 'The name of the token’s holder or of the peer, or the id that “musig access list” shows.',
      required: true,
    }),
  }
  static override flags = { ...accessFileFlag, ...ownListFlags }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(AccessRemove)
    const file = this.accessFile(flags)
    if (file !== undefined) {
      const kind = await removeAccess(file, args.name)
      this.log(`Revoked the ${kind === 'peer' ? 'peer key' : 'token'} of ${args.name}.`)
      return { name: args.name, file }
    }
    const { delivery, survivors } = await this.withOwnList(flags, (own) => removeListed(own, args.name))
    this.log(`Revoked ${args.name} in your list.`)
    this.reportSurvivors(survivors)
    return { name: args.name, cluster: flags.cluster, ...this.reportDelivery(delivery), stillAccepted: survivors }
  }
}
