/** `musig access rotate`: replaces tokens of the operator's own list by new ones. */
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { ownListFlags } from '../../lib/tools/cli/access-flags.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { AccessCommand } from '../../lib/tools/cluster/members/access-command.js'
import { rotateListed } from '../../lib/tools/cluster/members/change-own-list.js'

export default class AccessRotate extends AccessCommand {
  static override summary = 'Replace a token of yours by a new one with the same name and rights, as after a leak.'
  static override description =
    'The new token is written to NAME.token, and the old one is revoked at all signers. If the old one is registered on this machine, the new one takes its place. The exit codes are those of “musig access remove”. See docs/operating/network.md.'
  static override examples = [
    '<%= config.bin %> access rotate erin --cluster bank',
    '<%= config.bin %> access rotate operator-bob customers-bob --keep-old --cluster bank',
  ]
  static override strict = false
  static override args = {
    names: Args.string({
      ignoreStdin: true,
      description: 'The names of the tokens, or the ids that “musig access list” shows.',
      required: true,
    }),
  }
  static override flags = {
    'keep-old': Flags.boolean({
      description: 'Leave the old token valid, so that its holder can switch first. Revoke it later by its id.',
    }),
    out: fileFlag({ description: 'File to write the token to, if you name only one (default: NAME.token).' }),
    ...ownListFlags,
  }

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(AccessRotate)
    const names = argv.map(String)
    if (flags.out !== undefined && names.length > 1)
      throw new MusigError('BAD_INPUT', '--out is the file of one token; leave it out, or rotate one token at a time')
    const { tokens, delivery, survivors } = await this.withOwnList(flags, (own) =>
      rotateListed(own, names, { out: flags.out, keepsOld: flags['keep-old'] }),
    )
    for (const { name, file, isRegistered } of tokens)
      this.log(
        `Wrote the new token for ${name} to ${file}${isRegistered ? ', and registered it on this machine' : ''}. The old one ${flags['keep-old'] ? 'still works' : 'is revoked'}.`,
      )
    this.reportSurvivors(survivors)
    return { cluster: flags.cluster, tokens, ...this.reportDelivery(delivery), stillAccepted: survivors }
  }
}
