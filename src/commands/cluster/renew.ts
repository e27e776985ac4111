/**
 * `musig cluster renew`: starts a garbage-collection epoch with the same signers. Signers that
 * prune then discard the earlier history.
 */
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { forceFlag } from '../../lib/cli/force-flag.js'
import { reconfigurationVersionFlag } from '../../lib/cli/reconfiguration-version-flag.js'
import { type GcEpochResult, startGcEpoch } from '../../lib/cluster/reconfiguration/reconfigure-local-cluster.js'

export default class ClusterRenew extends MusigCommand {
  static override summary =
    'Start a garbage-collection epoch, so that the signers of a local cluster discard old history.'
  static override description =
    'Submits a reconfiguration that keeps the same signers, approved with the keys in the cluster’s folder. The current epoch ends when the reconfiguration is executed. Signers that prune (cluster up --snapshot-every) then discard the earlier history from disk and memory while they keep running. They retain the application state, the number of batches executed on each dependency key, and the transactions that have not expired. Afterwards no node has the whole history. Under load, commits pause for about half a second.'
  static override examples = ['<%= config.bin %> cluster renew', '<%= config.bin %> cluster renew --json']
  static override flags = { ...forceFlag, ...reconfigurationVersionFlag, ...clusterFlag }

  async run(): Promise<GcEpochResult> {
    const { flags } = await this.parse(ClusterRenew)
    const renewed = await this.interruptible((signal) =>
      startGcEpoch(this.home(flags), flags.cluster, signal, undefined, {
        force: flags.force,
        version: flags['reconfiguration-version'],
        warn: (line) => this.warn(line),
      }),
    )
    this.log(
      `Epoch ${renewed.epoch} has begun, with the same ${renewed.n} signers: the earlier history can now be garbage-collected.`,
    )
    return renewed
  }
}
