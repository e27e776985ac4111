/** `musig machine repair`: resumes a halted local cluster with a fixed state machine. */
import { ChangeMachineCommand } from './upgrade.js'

export default class MachineRepair extends ChangeMachineCommand {
  static override summary = 'Resume a local cluster that a fatal transaction has halted, with a fixed state machine.'
  static override description =
    'Tries the transactions that a quorum of signers reports as fatal on the fixed version, with a copy of the state. Then installs the file at every node, orders the repair, and waits until execution has resumed. It repairs further fatal transactions too. Receipts that were already given do not change. The fixed version must have the same interface and the same format of the state. Between operators, use “musig manifest propose --machine FILE --repair”. See docs/operating/application-upgrades.md.'
  static override examples = ['<%= config.bin %> machine repair fixed.py --cluster counters']

  async run(): Promise<object> {
    return this.change('repair', await this.parse(ChangeMachineCommand))
  }
}
