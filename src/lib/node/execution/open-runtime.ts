/** Chooses and starts the runtime that executes a node's application. */

import type { MusigError } from '../../base/errors.js'
import { isKeyedMachine } from '../../protocol/machines/state-machine-versions.js'
import type { DurableValueStore } from '../storage/value-store.js'
import { openKeyedRuntime } from './keyed/open-keyed-runtime.js'
import type { MachineRuntime } from './machine-runtime.js'
import { loadMachine, machineCodeOf } from './state-machine-loader.js'
import type { MachineLog } from './state-machine-monitor.js'
import { SynchronousRuntime } from './synchronous-runtime.js'
import { WholeStateRuntime } from './whole-state/whole-state-runtime.js'

export interface RuntimeOptions {
  /** The state machine's name in the manifest with which the node starts. */
  name: string
  /** The state machine's file, unless it is built in. */
  file: string | undefined
  /** The node's store folder. The store is already open. */
  folder: string
  /** Opens the node's value store, which only a keyed state machine needs. */
  openValues: () => Promise<DurableValueStore>
  /** The maximum number of workers for a user's keyed state machine. */
  workers?: number | undefined
  /** Whether the node checks transactions, which a peer never does. */
  isSigner?: boolean
  log: MachineLog
  /** Called with a failure after which the node cannot go on. The process must exit. */
  failed: (error: MusigError) => void
}

/** Starts a node's runtime. Throws the same errors as `loadMachine`. */
export async function openRuntime(options: RuntimeOptions): Promise<MachineRuntime> {
  const { name, file, isSigner, log, failed } = options
  if (isKeyedMachine(name)) return openKeyedRuntime(options)
  const code = await machineCodeOf(name, file)
  if (code) return WholeStateRuntime.start(code, { isSigner, log, failed })
  return new SynchronousRuntime(await loadMachine(name, file, { log, failed }))
}
