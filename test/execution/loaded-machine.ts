/** Wraps a state machine as a loaded one, without any guards. */

import type { LoadedMachine } from '../../src/lib/execution/loaded-machine.js'
import { MachineMonitor } from '../../src/lib/execution/state-machine-monitor.js'
import type { StateMachine } from '../../src/lib/machines/state-machine.js'

export function loaded<M extends StateMachine>(machine: M): M & LoadedMachine {
  return Object.assign(machine, { watch: new MachineMonitor('test'), close: () => {} })
}
