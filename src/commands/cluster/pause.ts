/** `musig cluster pause`: pauses the processes of signers and peers. */
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { nodeListArgs, othersText, parseNodes, sentenceSubjectOf } from '../../lib/tools/cli/parse-node-names.js'
import { type PauseResult, pauseNodes } from '../../lib/tools/cluster/local/kill-pause-restart.js'
import { quorumWarning } from '../../lib/tools/cluster/status/poll-cluster.js'

export default class ClusterPause extends MusigCommand {
  static override summary =
    'Pause the processes of signers or peers (SIGSTOP): they stop responding, but their connections stay open.'
  static override description =
    'Continue them with “cluster resume”. The commands down, rm and restart also work on paused nodes. A signer that shares a process is first moved to its own process. See docs/guide.md.'
  static override examples = ['<%= config.bin %> cluster pause 3', '<%= config.bin %> cluster pause 2-4 peer:0']
  static override strict = false
  static override args = nodeListArgs
  static override flags = { ...clusterFlag }

  async run(): Promise<PauseResult> {
    const { argv, flags } = await this.parse(ClusterPause)
    const nodes = parseNodes(argv)
    const pausing = await this.interruptible((signal) => pauseNodes(this.home(flags), flags.cluster, nodes, signal))
    this.log(`${sentenceSubjectOf(nodes)} paused${othersText(nodes, pausing.signers)}.`)
    const warning = await quorumWarning({ home: this.home(flags), cluster: flags.cluster })
    if (warning !== undefined) this.warn(warning)
    return pausing
  }
}
