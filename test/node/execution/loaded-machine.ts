/** Wraps a state machine as a loaded one, without any guards. */

import type { LoadedMachine } from '../../../src/lib/node/execution/loaded-machine.js'
import { MachineMonitor } from '../../../src/lib/node/execution/state-machine-monitor.js'
import type { StateMachine } from '../../../src/lib/protocol/machines/state-machine.js'

export function loaded<M extends StateMachine>(machine: M): M & LoadedMachine {
  return Object.assign(machine, { watch: new MachineMonitor('test'), close: () => {} })
}
