/** `musig cluster kill`: kills the processes of signers and peers, as a crash would. */
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { nodeListArgs, othersText, parseNodes, sentenceSubjectOf } from '../../lib/tools/cli/parse-node-names.js'
import { type Killed, killNodes } from '../../lib/tools/cluster/local/kill-pause-restart.js'
import { quorumWarning } from '../../lib/tools/cluster/status/poll-cluster.js'

export default class ClusterKill extends MusigCommand {
  static override summary = 'Kill the processes of signers or peers (SIGKILL), as a crash would.'
  static override description =
    'A signer that shares a process is first moved to its own process, so that no other signer is killed. See docs/guide.md.'
  static override examples = ['<%= config.bin %> cluster kill 3', '<%= config.bin %> cluster kill 2-4 peer:0']
  static override strict = false
  static override args = nodeListArgs
  static override flags = { ...clusterFlag }

  async run(): Promise<Killed> {
    const { argv, flags } = await this.parse(ClusterKill)
    const nodes = parseNodes(argv)
    const killed = await this.interruptible((signal) => killNodes(this.home(flags), flags.cluster, nodes, signal))
    const processes = killed.pids ? `processes ${killed.pids.join(', ')}` : `process ${killed.pid}`
    this.log(`${sentenceSubjectOf(nodes)} killed${othersText(nodes, killed.signers) || ` (${processes})`}.`)
    const warning = await quorumWarning({ home: this.home(flags), cluster: flags.cluster })
    if (warning !== undefined) this.warn(warning)
    return killed
  }
}
