/** Chooses and starts the runtime that executes a node's application. */
import type { MusigError } from '../../base/errors.js'
import type { MachineRuntime } from './machine-runtime.js'
import { loadMachine } from './state-machine-loader.js'
import type { MachineLog } from './state-machine-monitor.js'
import { SynchronousRuntime } from './synchronous-runtime.js'

export interface RuntimeOptions {
  /** The state machine's name in the manifest with which the node starts. */
  name: string
  /** The state machine's file, unless it is built in. */
  file: string | undefined
  /** The node's store folder. The store is already open. */
  folder: string
  log: MachineLog
  /** Called with a failure after which the node cannot go on. The process must exit. */
  failed: (error: MusigError) => void
}

/** Starts a node's runtime. Throws the same errors as `loadMachine`. */
export async function openRuntime({ name, file, log, failed }: RuntimeOptions): Promise<MachineRuntime> {
  return new SynchronousRuntime(await loadMachine(name, file, { log, failed }))
}
