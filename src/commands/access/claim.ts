/** `musig access claim`: moves entries of the signers' access files into the operator's own list. */
import { Args } from '@oclif/core'
import { listOf } from '../../lib/base/normalize-user-input.js'
import { ownListFlags } from '../../lib/tools/cli/access-flags.js'
import { clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { AccessCommand } from '../../lib/tools/cluster/members/access-command.js'
import { claimEntries } from '../../lib/tools/cluster/members/change-own-list.js'

export default class AccessClaim extends AccessCommand {
  static override summary = 'Make tokens and peers of the signers’ access files your own.'
  static override description =
    'The entries keep their rights, and their holders notice nothing. Your operator’s token and your token for customers are claimed too, if they are in your signer’s file. The files go on counting until “musig access ignore-file”. See docs/operating/upgrades.md.'
  static override examples = ['<%= config.bin %> access claim erp reports --cluster bank']
  static override strict = false
  static override args = {
    names: Args.string({ ignoreStdin: true, description: 'The names of the tokens and peers.' }),
  }
  static override flags = ownListFlags

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(AccessClaim)
    const { claimed, delivery } = await this.withOwnList(flags, (own) => claimEntries(own, argv.map(String)))
    const names = claimed.map(({ name }) => name)
    this.log(names.length > 0 ? `Your list has ${listOf(names)}.` : 'There was nothing to claim.')
    const result = { cluster: flags.cluster, claimed: names, ...this.reportDelivery(delivery) }
    this.log(
      `Next, once all operators have claimed theirs: musig access ignore-file${clusterFlagSuffix(flags.cluster)}`,
    )
    return result
  }
}
