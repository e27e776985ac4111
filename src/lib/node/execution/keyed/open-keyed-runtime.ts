/** Starts the runtime of a keyed state machine, which is either built in or a user's file. */
import { toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { keyedBuiltIn } from '../../../protocol/machines/built-in-machines.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import { MachineHistory } from '../state-digest-history.js'
import { machineCodeOf } from '../state-machine-loader.js'
import { type MachineLog, MachineMonitor } from '../state-machine-monitor.js'
import { InlineKeyedRuntime } from './inline-keyed-runtime.js'
import type { KeyedRuntime } from './keyed-runtime.js'
import { PooledKeyedRuntime } from './pooled-keyed-runtime.js'

export interface KeyedRuntimeOptions {
  name: string
  file: string | undefined
  /** Opens the node's value store. */
  openValues: () => Promise<DurableValueStore>
  /** The maximum number of workers for a user's file. */
  workers?: number | undefined
  log: MachineLog
  failed: (error: MusigError) => void
}

/** Throws the same errors as `loadMachine`, and `STORE_FAILED`. */
export async function openKeyedRuntime(options: KeyedRuntimeOptions): Promise<KeyedRuntime> {
  const { name, file, workers, log, failed } = options
  const { machine } = parseMachineName(name)
  const code = await machineCodeOf(name, file)
  const values = await options.openValues()
  if (code) {
    const monitor = new MachineMonitor(machine, new MachineHistory(toHex(values.digest())), log)
    return PooledKeyedRuntime.start({ code, values, monitor, log, workers })
  }
  const builtIn = keyedBuiltIn(name)
  invariant(builtIn, `${name} is a keyed state machine`)
  return new InlineKeyedRuntime(builtIn, values, new MachineMonitor(machine, undefined, log), (error) =>
    failed(error instanceof MusigError ? error : new MusigError('INTERNAL', String(error), { cause: error })),
  )
}
