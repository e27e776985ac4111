/** `musig cluster partition`: separates the signers into groups that cannot reach each other. */
import { Args } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import {
  changeWarnings,
  type NetworkChange,
  networkLines,
  partitionCluster,
} from '../../lib/tools/cluster/local/inject-network-faults.js'

export default class ClusterPartition extends MusigCommand {
  static override summary = 'Split the signers into groups that cannot reach one another, until “cluster heal”.'
  static override description =
    'Separate the groups with “/”; each group is a list of numbers and ranges. Signers that are not named form one more group. The partition replaces any earlier one. It also applies to signers that start later or share a process. Clients can still reach every signer. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> cluster partition 0-1/2-4',
    { description: 'Signer 3 alone, all others together:', command: '<%= config.bin %> cluster partition 3' },
  ]
  static override args = {
    groups: Args.string({
      ignoreStdin: true,
      description: 'The groups of signer numbers, separated by “/”, as in 0-9/10-30.',
      required: true,
    }),
  }
  static override flags = { ...clusterFlag }

  async run(): Promise<NetworkChange> {
    const { args, flags } = await this.parse(ClusterPartition)
    const changed = await partitionCluster(this.home(flags), flags.cluster, args.groups)
    this.log(`Cluster “${changed.cluster}” is ${networkLines({ ...changed, links: [] }).join()}.`)
    for (const line of changeWarnings(changed)) this.warn(line)
    return changed
  }
}
