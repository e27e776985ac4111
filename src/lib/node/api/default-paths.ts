/** Remembers which paths the state machine leaves to the default query, which saves most reads a call of its code. */
import { dropOldest, getOrAdd } from '../../base/collections.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import type { CallerSignal } from '../../system/caller.js'
import type { MachineRuntime } from '../execution/machine-runtime.js'

const MAX_KNOWN = 65_536
/** `keysOf` sees no state, so its answer lasts for a version. */
const known = new WeakMap<MachineRuntime, { version: string | undefined; isDefault: Map<string, boolean> }>()

/** Returns the answers that the runtime's present version has given. */
export function knownDefaultPaths(runtime: MachineRuntime): ReadonlyMap<string, boolean> {
  return answersOf(runtime)
}

/** Asks the state machine, and remembers its answer. Returns undefined if it cannot say. */
export async function askIsDefaultPath(
  runtime: MachineRuntime,
  path: string,
  signal: CallerSignal,
): Promise<boolean | undefined> {
  // If the version changes meanwhile, the answer must not count for the new one.
  const answers = answersOf(runtime)
  const isDefault = await runtime.isDefaultPath?.(path, signal)
  if (isDefault !== undefined && path.length <= LIMITS.keyBytes) dropOldest(answers.set(path, isDefault), MAX_KNOWN)
  return isDefault
}

function answersOf(runtime: MachineRuntime): Map<string, boolean> {
  if (known.get(runtime)?.version !== runtime.name) known.delete(runtime)
  return getOrAdd(known, runtime, () => ({ version: runtime.name, isDefault: new Map() })).isDefault
}
