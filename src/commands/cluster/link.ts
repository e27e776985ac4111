/** `musig cluster link`: makes the link between two signers delay or lose messages. */
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { shareFlag } from '../../lib/tools/cli/flags-from-settings.js'
import { signerArg } from '../../lib/tools/cli/parse-node-names.js'
import {
  changeLink,
  changeWarnings,
  type NetworkChange,
  networkLines,
} from '../../lib/tools/cluster/local/inject-network-faults.js'

export default class ClusterLink extends MusigCommand {
  static override summary = 'Delay or drop messages on the link between two signers.'
  static override description =
    'The fault applies in both directions unless --one-way is given. It lasts until “cluster heal”, even if the signers restart. An omitted flag keeps its previous value, and 0 removes the delay or loss. A loss of 1 drops every message. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> cluster link 0 1 --delay 200',
    '<%= config.bin %> cluster link 0 1 --loss 0.3 --one-way',
    '<%= config.bin %> cluster link 0 1 --delay 0 --loss 0',
  ]
  static override args = {
    from: signerArg({ ignoreStdin: true, description: 'The index of a signer.', required: true }),
    to: signerArg({ ignoreStdin: true, description: 'The index of another signer.', required: true }),
  }
  static override flags = {
    delay: Flags.integer({
      description: 'The delay added to each message, in milliseconds.',
      min: 0,
      max: 60_000,
      helpValue: 'MS',
    }),
    loss: shareFlag({ description: 'The fraction of messages to drop: 0.3 or 30%.', helpValue: 'P' }),
    'one-way': Flags.boolean({
      description: 'Affect only messages from the first signer to the second.',
      default: false,
    }),
    ...clusterFlag,
  }

  async run(): Promise<NetworkChange> {
    const { args, flags } = await this.parse(ClusterLink)
    const { delay: delayMs, loss } = flags
    if (delayMs === undefined && loss === undefined)
      throw new MusigError('BAD_INPUT', 'give --delay MS, --loss P or both')
    if (loss !== undefined && loss > 0 && loss < 0.001)
      throw new MusigError('BAD_INPUT', `--loss ${loss} is too small: give 0, or at least 0.001 (0.1%)`)
    const changed = await changeLink(this.home(flags), flags.cluster, {
      ...args,
      delayMs,
      loss,
      oneWay: flags['one-way'],
    })
    const own = changed.links.filter(
      ({ from, to }) => [args.from, args.to].includes(from) && [args.from, args.to].includes(to),
    )
    const lines = networkLines({ partition: [], links: own })
    for (const line of lines.length > 0 ? lines : [`link ${args.from} – ${args.to}: no injected faults`]) this.log(line)
    for (const line of changeWarnings(changed)) this.warn(line)
    return changed
  }
}
