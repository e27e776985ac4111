/** `musig machine upgrade`: replaces the state machine of a running local cluster. */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { fileArg } from '../../lib/cli/path-flags.js'
import { executionTimeoutFlag, skipRehearsalFlag } from '../../lib/cli/upgrade-and-repair-flags.js'
import {
  changeLocalStateMachine,
  type MachineChange,
} from '../../lib/cluster/reconfiguration/change-local-state-machine.js'
import { preparationLines } from '../../lib/cluster/reconfiguration/describe-prepared-step.js'

/** The base of `machine upgrade` and `machine repair`. */
export abstract class ChangeMachineCommand extends MusigCommand {
  static override args = {
    file: fileArg({ description: 'The new state machine’s JavaScript module or executable.', required: true }),
  }
  static override flags = {
    'dry-run': Flags.boolean({ description: 'Stop after the rehearsal, without installing or ordering anything.' }),
    ...skipRehearsalFlag,
    force: Flags.boolean({
      description:
        'Order the step even if nodes run an earlier release or lack the file, or too few signers can vote. Such nodes stop at the step.',
    }),
    ...executionTimeoutFlag,
    ...clusterFlag,
  }

  protected async change(type: 'upgrade' | 'repair'): Promise<MachineChange> {
    const { args, flags } = await this.parse(ChangeMachineCommand)
    const change = await this.interruptible((signal) =>
      changeLocalStateMachine(this.home(flags), flags.cluster, {
        ...{ type, file: args.file, signal, force: flags.force, timeoutMs: flags.timeout },
        dryRun: flags['dry-run'],
        skipRehearsal: flags['skip-rehearsal'],
        warn: (line) => this.warn(line),
        progress: (line) => (this.jsonEnabled() ? undefined : this.note(line)),
        onPrepared: (prepared) => {
          for (const line of preparationLines(prepared)) this.log(line)
        },
      }),
    )
    const { cluster, machine, epoch } = change
    this.log(
      epoch === null ? 'Nothing was ordered (--dry-run).' : `Since epoch ${epoch}, “${cluster}” runs ${machine}.`,
    )
    return change
  }
}

export default class MachineUpgrade extends ChangeMachineCommand {
  static override summary = 'Upgrade the state machine of a running local cluster, and migrate its state.'
  static override description =
    'Rehearses the migration twice on a copy of the state, shows what it changes, and orders nothing if it fails or the two runs differ. Then installs the file at every signer and peer, orders the upgrade with the keys in the cluster’s folder, and waits until the signers have executed it and agree on the result. Transactions that are ordered before the upgrade run on the old version, and later ones on the new version. The history, the certificates and the cluster id stay. Between operators, use “musig manifest propose --machine FILE”.'
  static override examples = [
    '<%= config.bin %> machine upgrade dist/machine.js --cluster counters',
    '<%= config.bin %> machine upgrade machine.py --dry-run',
  ]

  run(): Promise<object> {
    return this.change('upgrade')
  }
}
