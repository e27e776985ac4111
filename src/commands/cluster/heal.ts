/** `musig cluster heal`: removes all injected network faults. */
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { changeWarnings, healCluster, type NetworkChange } from '../../lib/tools/cluster/local/inject-network-faults.js'

export default class ClusterHeal extends MusigCommand {
  static override summary = 'Remove the partition and all injected link faults.'
  static override description =
    'Paused or killed signers are not affected: use “cluster resume” or “cluster restart” for them. See docs/guide.md.'
  static override examples = ['<%= config.bin %> cluster heal']
  static override flags = { ...clusterFlag }

  async run(): Promise<NetworkChange> {
    const { flags } = await this.parse(ClusterHeal)
    const changed = await healCluster(this.home(flags), flags.cluster)
    this.log(`Cluster “${changed.cluster}” has no injected network faults.`)
    for (const line of changeWarnings(changed)) this.warn(line)
    return changed
  }
}
