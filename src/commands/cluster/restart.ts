/** `musig cluster restart`: starts signers and peers again, whether they run or not. */
import { Args, Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { othersText, parseNodes, sentenceSubjectOf } from '../../lib/cli/parse-node-names.js'
import { ClusterFolder } from '../../lib/cluster/cluster-folder.js'
import { provokeHint } from '../../lib/cluster/local/byzantine-demo-instructions.js'
import { SOLO_STRATEGIES } from '../../lib/cluster/local/configure-byzantine-signers.js'
import { type Killed, restartNodes } from '../../lib/cluster/local/kill-pause-restart.js'
import { clusterStatus } from '../../lib/cluster/status/collect-status.js'
import { haltWarnings } from '../../lib/cluster/status/state-machine-warnings.js'
import { nonVotingWarnings } from '../../lib/cluster/status/warn-about-non-participating-nodes.js'

export default class ClusterRestart extends MusigCommand {
  static override summary = 'Restart signers or peers, whether or not they are running, and wait until they are ready.'
  static override description =
    'A signer is ready when it is connected to a quorum of voting signers. A peer is ready when it has caught up with the signers.'
  static override examples = [
    '<%= config.bin %> cluster restart 3',
    '<%= config.bin %> cluster restart 2 3 peer:0',
    '<%= config.bin %> cluster restart 3 --byzantine equivocate',
  ]
  static override strict = false
  static override args = {
    members: Args.string({
      ignoreStdin: true,
      description:
        'The nodes to act on. Name a signer by its number, such as 3, and a peer (a non-voting node) as in peer:0.',
      required: true,
    }),
  }
  static override flags = {
    ...clusterFlag,
    'accept-lost-history': Flags.boolean({
      description:
        'Let a signer that has lost records recover and vote again. The signer first catches up, from a snapshot if necessary, and waits until all other signers have sent back the statements that it signed before the loss.',
      default: false,
    }),
    byzantine: Flags.string({
      description: `Make one signer Byzantine with this attack strategy, as “cluster up --byzantine” does: ${SOLO_STRATEGIES.join(', ')}.`,
      helpValue: 'STRATEGY',
    }),
  }

  async run(): Promise<Killed> {
    const { argv, flags } = await this.parse(ClusterRestart)
    const home = this.home(flags)
    const nodes = parseNodes(argv)
    const restarted = await this.interruptible((signal) =>
      restartNodes(home, flags.cluster, nodes, signal, {
        acceptsLoss: flags['accept-lost-history'],
        lie: flags.byzantine,
      }),
    )
    this.log(`${sentenceSubjectOf(nodes)} up again${othersText(nodes, restarted.signers)}.`)
    const folder = new ClusterFolder(home, flags.cluster)
    if (flags.byzantine !== undefined) for (const line of provokeHint(folder)) this.log(line)
    const status = await clusterStatus(folder, { digests: 'none' })
    for (const line of [...nonVotingWarnings(status, restarted.signers), ...haltWarnings(status)]) this.warn(line)
    return restarted
  }
}
