/**
 * The package's exports for tests of new state machines: the compliance tests, and a function that
 * loads a machine from its file as a signer does.
 */
import { type LoadedMachine, loadMachine, newMachineName } from './lib/node/execution/state-machine-loader.js'

export {
  clientKey,
  positionOf,
  type Sample,
  type Suite,
  transactionOf,
} from './lib/state-machines/compliance-test-harness.js'
export { complies } from './lib/state-machines/compliance-tests.js'
export type { LoadedMachine }

/**
 * Opens a state machine from a JavaScript file or an executable, as a signer of a new cluster runs
 * it. The caller must close it. Throws `BAD_INPUT`, `NOT_FOUND` or `MACHINE_FAILED`.
 */
export async function openMachine(file: string): Promise<LoadedMachine> {
  return loadMachine(await newMachineName(file), file)
}
