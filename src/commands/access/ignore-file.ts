/** `musig access ignore-file`: makes the operator's signer accept only the members' lists. */
import { Flags } from '@oclif/core'
import { ownListFlags } from '../../lib/tools/cli/access-flags.js'
import { AccessCommand } from '../../lib/tools/cluster/members/access-command.js'
import { ignoreOwnFile } from '../../lib/tools/cluster/members/change-own-list.js'

export default class AccessIgnoreFile extends AccessCommand {
  static override summary = 'Make your signer ignore its access file for ever, also after you restore a backup of it.'
  static override description =
    'The signer then accepts only its own token and the members’ lists. The command refuses while the file has entries that no member lists, unless you have revoked them. See docs/operating/upgrades.md.'
  static override examples = ['<%= config.bin %> access ignore-file --cluster bank']
  static override flags = {
    force: Flags.boolean({ description: 'Also end the entries that no member lists.' }),
    ...ownListFlags,
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(AccessIgnoreFile)
    const delivery = await this.withOwnList(flags, (own) => ignoreOwnFile(own, flags.force))
    this.log('Your list now tells your signer to ignore its access file.')
    return { cluster: flags.cluster, ...this.reportDelivery(delivery) }
  }
}
