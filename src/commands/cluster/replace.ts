/** `musig cluster replace`: exchanges a signer of a local cluster for a new one, in one step. */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { forceFlag } from '../../lib/cli/flag-to-skip-quorum-check.js'
import { signerArg } from '../../lib/cli/parse-node-names.js'
import { reconfigurationVersionFlag } from '../../lib/cli/reconfiguration-version-flag.js'
import { admitSigner, type SignerSetChange } from '../../lib/cluster/reconfiguration/reconfigure-local-cluster.js'

export default class ClusterReplace extends MusigCommand {
  static override summary = 'Replace a signer of a local cluster with a new one that has new keys.'
  static override description =
    'Evicts the signer and admits a new one in a single reconfiguration, so that the number of signers and the quorum never change. The command then starts the new signer, as “musig cluster admit” does, and the new signer gets the next free number. The replaced signer’s process keeps running, but its signatures no longer count. While nodes of earlier releases run, the replacement takes two reconfigurations.'
  static override examples = [
    '<%= config.bin %> cluster replace 3',
    '<%= config.bin %> cluster replace 3 --name eve --json',
  ]
  static override args = {
    signer: signerArg({ ignoreStdin: true, description: 'The signer to replace, by its number.', required: true }),
  }
  static override flags = {
    name: Flags.string({
      description: 'The new signer’s name in the manifest (default: signer-I).',
      helpValue: 'NAME',
    }),
    ...forceFlag,
    ...reconfigurationVersionFlag,
    ...clusterFlag,
  }

  async run(): Promise<SignerSetChange & { replaced: number }> {
    const { args, flags } = await this.parse(ClusterReplace)
    const { name, force, cluster, 'reconfiguration-version': version } = flags
    const replaces = args.signer
    const changed = await this.interruptible((signal) =>
      admitSigner(this.home(flags), cluster, {
        name,
        replaces,
        force,
        version,
        signal,
        warn: (line) => this.warn(line),
        onCatchingUp: (line) => this.note(line),
      }),
    )
    const { epoch, signer, n, quorum } = changed
    this.log(
      `Signer ${signer} replaces signer ${replaces}: epoch ${epoch} has ${n} signers, and a quorum of ${quorum}.`,
    )
    return { ...changed, replaced: replaces }
  }
}
