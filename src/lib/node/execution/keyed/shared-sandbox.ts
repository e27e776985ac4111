/**
 * Lets the test instances of a sandboxed file share one thread. The sandbox keeps nothing between
 * calls, and loading it for each of the compliance tests' instances would take half a minute.
 */
import { InMemoryKeyedMachine } from '../../../protocol/machines/in-memory-keyed-machine.js'
import type { MachineCode } from '../machine-code.js'
import { type BlockingKeyedMachine, startBlockingKeyedMachine } from './blocking-keyed-machine.js'

interface SharedSandbox {
  digest: string
  host: BlockingKeyedMachine
  instances: Set<object>
}

/** Stays loaded without instances. An idle thread does not keep the process alive. */
let latest: SharedSandbox | undefined

/** Returns an instance with an empty state of its own, which throws the code's errors. */
export async function openInSharedSandbox(code: MachineCode): Promise<BlockingKeyedMachine> {
  let shared = latest
  if (shared?.digest !== code.digest) {
    const host = await startBlockingKeyedMachine(code, { throwsErrors: true, failed: () => setLatest(undefined) })
    shared = { digest: code.digest, host, instances: new Set() }
    setLatest(shared)
  }
  const machine = new InMemoryKeyedMachine(shared.host.application)
  shared.instances.add(machine)
  const close = () => {
    shared.instances.delete(machine)
    closeIfUnused(shared)
  }
  const { watch, dryRun, isDefaultPath, dataFormat } = shared.host
  return Object.assign(machine, { watch, dryRun, isDefaultPath, dataFormat, close })
}

function setLatest(shared: SharedSandbox | undefined): void {
  const previous = latest
  latest = shared
  if (previous) closeIfUnused(previous)
}

function closeIfUnused(shared: SharedSandbox): void {
  if (shared !== latest && shared.instances.size === 0) shared.host.close()
}
