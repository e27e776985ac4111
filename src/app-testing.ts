/** `musig-paxos/app/testing`: tests an application without a cluster (docs/building/testing.md). */

export {
  AppTestKit,
  type AppTestKitOptions,
  type TestCaller,
  type TestSignInOptions,
} from './lib/test-kit/app-test-kit.js'
export { publicKeyOf } from './lib/test-kit/starting-state.js'
