/** The transactions with which `npm run bench` measures the state machine. */
import { randomBytes } from 'node:crypto'

const USERS = 1000
const secretKeys = Array.from({ length: USERS }, () => randomBytes(32))

/** Called with 0, 1, 2, … To create state beforehand, also export `async function setup(client)`. */
export function transaction(index) {
  const user = index % USERS
  return {
    payload: { op: 'add', counter: `user-${user}`, amount: 1 },
    // 'auto' works too, and then the benchmark includes the request that finds the keys.
    deps: [`counter:user-${user}`],
    secretKey: secretKeys[user],
  }
}
