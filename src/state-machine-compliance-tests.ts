/**
 * The package's exports for tests of new state machines: the compliance tests, and a function that
 * loads a machine from its file as a signer does.
 */

import { startBlockingKeyedMachine } from './lib/execution/keyed/blocking-keyed-machine.js'
import { openInSharedSandbox } from './lib/execution/keyed/shared-sandbox.js'
import type { LoadedMachine } from './lib/execution/loaded-machine.js'
import { machineFileName, readMachineCode } from './lib/execution/machine-code.js'
import { loadMachine, newMachineName } from './lib/execution/state-machine-loader.js'
import { isKeyedMachine } from './lib/machines/state-machine-versions.js'

export {
  clientKey,
  positionOf,
  type Sample,
  type Suite,
  transactionOf,
} from './lib/machines/compliance-test-harness.js'
export { complies } from './lib/machines/compliance-tests.js'
export type { LoadedMachine }

/** The names of files by their digests. Finding a name starts the file, which tests open often. */
const names = new Map<string, string>()

/**
 * Opens a state machine from a JavaScript file or an executable, as a signer of a new cluster runs
 * it. The values of a keyed state machine are in memory, and its errors are thrown as by
 * `inMemory`. The caller must close it. Throws `BAD_INPUT`, `NOT_FOUND` or `MACHINE_FAILED`.
 */
export async function openMachine(file: string): Promise<LoadedMachine> {
  const digest = await machineFileName(file)
  const name = names.get(digest) ?? (await newMachineName(file))
  names.set(digest, name)
  if (!isKeyedMachine(name)) return loadMachine(name, file)
  const code = await readMachineCode(name, file)
  return code.sandbox ? openInSharedSandbox(code) : startBlockingKeyedMachine(code, { throwsErrors: true })
}
