/** `musig cluster resume`: resumes paused signers and peers. */
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { nodeListArgs, othersText, parseNodes, sentenceSubjectOf } from '../../lib/tools/cli/parse-node-names.js'
import { type PauseResult, resumeNodes } from '../../lib/tools/cluster/local/kill-pause-restart.js'

export default class ClusterResume extends MusigCommand {
  static override summary = 'Resume paused signers or peers (SIGCONT).'
  static override description = 'See docs/guide.md.'
  static override examples = ['<%= config.bin %> cluster resume 3', '<%= config.bin %> cluster resume 2-4']
  static override strict = false
  static override args = nodeListArgs
  static override flags = { ...clusterFlag }

  async run(): Promise<PauseResult> {
    const { argv, flags } = await this.parse(ClusterResume)
    const nodes = parseNodes(argv)
    const pausing = await resumeNodes(this.home(flags), flags.cluster, nodes)
    this.log(`${sentenceSubjectOf(nodes)} running again${othersText(nodes, pausing.signers)}.`)
    return pausing
  }
}
