/** The package's exports for tests of state machines: the test kit and the compliance tests. */

export type { LoadedMachine } from './lib/node/execution/loaded-machine.js'
export {
  clientKey,
  positionOf,
  type Sample,
  type Suite,
  transactionOf,
} from './lib/protocol/machines/compliance-test-harness.js'
export { complies } from './lib/protocol/machines/compliance-tests.js'
export { openMachine } from './lib/tools/test-kit/open-machine.js'
export { type InitialValues, publicKeyOf } from './lib/tools/test-kit/starting-state.js'
export {
  type FiredTimer,
  TestKit,
  type TestKitOptions,
  type TestReadOptions,
  type TestSecretOptions,
  type TestSubmitOptions,
} from './lib/tools/test-kit/test-kit.js'
