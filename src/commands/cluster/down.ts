/** `musig cluster down`: stops the processes of a cluster and keeps its data. */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { type Removal, stopCluster } from '../../lib/tools/cluster/local/stop-cluster.js'

export default class ClusterDown extends MusigCommand {
  static override summary = 'Stop a local cluster. Its keys, records and ports are kept for the next “cluster up”.'
  static override description =
    'Sends SIGTERM to the nodes, and kills those that do not exit within a few seconds. Also works if nodes have crashed or are paused. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> cluster down',
    '<%= config.bin %> cluster down --cluster large --purge',
  ]
  static override flags = {
    ...clusterFlag,
    purge: Flags.boolean({ description: 'Also remove the cluster’s keys, records and logs.', default: false }),
  }

  async run(): Promise<Removal> {
    const { flags } = await this.parse(ClusterDown)
    const done = await stopCluster(this.home(flags), flags.cluster, { purge: flags.purge })
    const ended =
      done.stopped === 0
        ? 'was down already'
        : `is down (${done.stopped} ${done.stopped === 1 ? 'process' : 'processes'} stopped)`
    this.log(`Cluster “${done.cluster}” ${ended}${done.removed ? '; its data is removed' : ''}.`)
    return done
  }
}
