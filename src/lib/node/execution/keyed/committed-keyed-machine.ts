/** Presents the committed state of a keyed state machine to the parts of a node that need it. */
import { MusigError } from '../../../base/errors.js'
import type { KeyedApplication } from '../../../protocol/machines/keyed-application.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import type { LoadedMachine } from '../loaded-machine.js'
import type { MachineMonitor } from '../state-machine-monitor.js'

/** The `check` of a user's file is not part of consensus, so only a built-in one is passed here. */
export function committedKeyedMachine(
  values: DurableValueStore,
  watch: MachineMonitor,
  builtIn?: KeyedApplication,
): LoadedMachine {
  const unsupported = (): never => {
    throw new MusigError('UNSUPPORTED', 'the state of a keyed state machine is available only through its runtime')
  }
  return {
    watch,
    values,
    check: (transaction) => builtIn?.check(transaction),
    objection: (transaction) => builtIn?.objection?.(transaction),
    digest: () => values.digest(),
    apply: unsupported,
    query: unsupported,
    snapshot: unsupported,
    restore: unsupported,
    close() {},
  }
}
