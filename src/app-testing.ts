/** `musig-paxos/app/testing`: tests an application without a cluster (docs/building/testing.md). */

export {
  AppTestKit,
  type AppTestKitOptions,
  type TestCaller,
  type TestSignInOptions,
} from './lib/tools/test-kit/app-test-kit.js'
export { publicKeyOf } from './lib/tools/test-kit/starting-state.js'
