/** `musig machine upgrade`: replaces the state machine of a running local cluster. */
import { ChangeMachineCommand } from '../../lib/cli/upgrade-and-repair-commands.js'

export default class MachineUpgrade extends ChangeMachineCommand {
  static override summary = 'Upgrade the state machine of a running local cluster, and migrate its state.'
  static override description =
    'Rehearses the migration on a copy of the state, and orders nothing if it fails. Then installs the file at every signer and peer, orders the upgrade with the keys in the cluster’s folder, and waits until the signers have executed it. Transactions that are ordered before the upgrade run on the old version, and later ones on the new version. The history, the certificates and the cluster id stay. Between operators, use “musig manifest propose --machine FILE”.'
  static override examples = [
    '<%= config.bin %> machine upgrade dist/machine.js --cluster counters',
    '<%= config.bin %> machine upgrade machine.py --dry-run',
  ]

  run(): Promise<object> {
    return this.change('upgrade')
  }
}
