/** `musig cluster list`: lists the local clusters. */
import { homeFlagSuffix } from '../../lib/base/home-flag-for-suggested-commands.js'
import { timeText } from '../../lib/base/time.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { type ClusterSummary, listClusters } from '../../lib/tools/cluster/status/list-clusters.js'

export default class ClusterList extends MusigCommand {
  static override summary = 'List the clusters, and how many signers of each are running.'
  static override description = 'See docs/reference/files.md.'
  static override examples = ['<%= config.bin %> cluster list']

  async run(): Promise<{ clusters: ClusterSummary[] }> {
    const { flags } = await this.parse(ClusterList)
    const clusters = await listClusters(this.home(flags))
    if (clusters.length === 0) this.log(`No clusters; start one with: musig cluster up${homeFlagSuffix()}`)
    else {
      this.table(
        ['cluster', 'signers', 'running', 'made', 'folder'],
        clusters.map(({ cluster, n, running, elsewhere: isRemote, createdAt, folder }) => [
          cluster,
          n ?? 'damaged',
          isRemote ? 'elsewhere' : running,
          timeText(createdAt),
          folder,
        ]),
      )
    }
    return { clusters }
  }
}
