/** `musig cluster rm`: stops a cluster and removes all its data. */
import { existsSync } from 'node:fs'
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { CLIENT_KEY_FILE } from '../../lib/tools/cluster/client-key.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import { previewRemoval, stopCluster } from '../../lib/tools/cluster/local/stop-cluster.js'
import { describeProcess } from '../../lib/tools/cluster/process-control.js'

export default class ClusterRm extends MusigCommand {
  static override summary = 'Stop a local cluster and remove its signers’ keys, records and logs.'
  static override description =
    'The key that signed your transactions is kept, because it owns their accounts in every export. See docs/guide.md.'
  static override examples = ['<%= config.bin %> cluster rm --dry-run', '<%= config.bin %> cluster rm --cluster large']
  static override flags = {
    ...clusterFlag,
    'dry-run': Flags.boolean({ description: 'Only list what would be stopped and removed.', default: false }),
  }

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterRm)
    const home = this.home(flags)
    if (!flags['dry-run']) {
      const done = await stopCluster(home, flags.cluster, { purge: true })
      if (done.elsewhere) this.log(`Cluster “${done.cluster}” is no longer registered here; its signers keep running.`)
      else
        this.log(
          `Cluster “${done.cluster}” is removed${done.stopped > 0 ? ` (${done.stopped} ${done.stopped === 1 ? 'process' : 'processes'} stopped)` : ''}.`,
        )
      if (done.keptKey !== null)
        this.log(`The key that signed your transactions there is kept: musig tx … --as ${done.keptKey}`)
      else if (done.keptKeyFile !== null)
        this.log(`The key that signed your transactions is kept for a restore: ${done.keptKeyFile}`)
      return { ...done, dryRun: false }
    }
    const { folder, running, entries } = await previewRemoval(home, flags.cluster)
    for (const { pid, name } of running) this.log(`would stop process ${pid} (${describeProcess(name)})`)
    for (const entry of entries)
      this.log(`would ${entry === CLIENT_KEY_FILE ? 'keep a copy of' : 'remove'} ${folder}/${entry}`)
    const { passphraseFile } = new ClusterFolder(home, flags.cluster)
    if (existsSync(passphraseFile)) this.log(`would remove ${passphraseFile}`)
    return {
      cluster: flags.cluster,
      folder,
      stopped: 0,
      removed: false,
      dryRun: true,
      wouldStop: running.map(({ pid }) => pid),
      wouldRemove: entries,
    }
  }
}
