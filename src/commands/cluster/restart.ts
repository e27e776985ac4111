/** `musig cluster restart`: starts signers and peers again, whether they run or not. */
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { nodeListArgs, othersText, parseNodes, sentenceSubjectOf } from '../../lib/tools/cli/parse-node-names.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import { provokeHint } from '../../lib/tools/cluster/local/byzantine-demo-instructions.js'
import { SOLO_STRATEGIES } from '../../lib/tools/cluster/local/configure-byzantine-signers.js'
import { type Killed, restartNodes } from '../../lib/tools/cluster/local/kill-pause-restart.js'
import { clusterStatus } from '../../lib/tools/cluster/status/collect-status.js'
import { provedBesideLoss } from '../../lib/tools/cluster/status/poll-cluster.js'
import { haltWarnings } from '../../lib/tools/cluster/status/state-machine-warnings.js'
import { nonVotingWarnings } from '../../lib/tools/cluster/status/warn-about-non-participating-nodes.js'

export default class ClusterRestart extends MusigCommand {
  static override summary = 'Restart signers or peers, whether or not they are running, and wait until they are ready.'
  static override description =
    'A signer is ready when it is connected to a quorum of voting signers and has caught up with them. A peer is ready when it has caught up with the signers. See docs/operating/runbook.md.'
  static override examples = [
    '<%= config.bin %> cluster restart 3',
    '<%= config.bin %> cluster restart 2-4 peer:0',
    '<%= config.bin %> cluster restart 3 --byzantine equivocate',
  ]
  static override strict = false
  static override args = nodeListArgs
  static override flags = {
    ...clusterFlag,
    'accept-lost-history': Flags.boolean({
      description:
        'Let a signer that has lost records recover and vote again. The signer first catches up, from a snapshot if necessary, asks the others to end the epoch, and votes in the next one.',
      default: false,
    }),
    'accept-fork-risk': Flags.boolean({
      description:
        'With --accept-lost-history: let the signer sign again within the current epoch, once all other signers have returned the statements that it signed earlier. Use this only if the others are too few to end the epoch. The signer counts as Byzantine until the epoch ends, so one Byzantine signer that withholds a statement may be able to fork the order.',
    }),
    byzantine: Flags.string({
      description: `Make one signer Byzantine with this attack strategy, as “cluster up --byzantine” does: ${SOLO_STRATEGIES.join(', ')}.`,
      helpValue: 'STRATEGY',
    }),
  }

  async run(): Promise<Killed> {
    const { argv, flags } = await this.parse(ClusterRestart)
    if (flags['accept-fork-risk'] && !flags['accept-lost-history'])
      throw new MusigError('BAD_INPUT', '--accept-fork-risk applies only to a lost store; add --accept-lost-history')
    const home = this.home(flags)
    const nodes = parseNodes(argv)
    const restarted = await this.interruptible((signal) =>
      restartNodes(home, flags.cluster, nodes, signal, {
        acceptsLoss: flags['accept-lost-history'],
        acceptsForkRisk: flags['accept-fork-risk'],
        lie: flags.byzantine,
        onCatchingUp: (line) => this.note(line),
      }),
    )
    this.log(`${sentenceSubjectOf(nodes)} up again${othersText(nodes, restarted.signers)}.`)
    const folder = new ClusterFolder(home, flags.cluster)
    if (flags.byzantine !== undefined) for (const line of provokeHint(folder)) this.log(line)
    const status = await clusterStatus(folder, { digests: 'none' })
    const proved = await provedBesideLoss({ home, cluster: flags.cluster }, status)
    for (const line of [...nonVotingWarnings(status, restarted.signers, proved), ...haltWarnings(status)])
      this.warn(line)
    return restarted
  }
}
