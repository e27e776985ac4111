// time limit: 900 s
/**
 * Attacks on the port of a signer process in a real cluster under light load. The signer closes
 * each connection, keeps executing transactions, and stays within its memory bound.
 * `signer-process.test.ts` is the short version.
 */
import { test } from 'uvu'
import { ATTACKS, type Target } from './attacks.js'
import { SignerProcesses } from './processes.js'
import { targetOf, warmUp, withstand } from './under-attack.js'

const N = 5
const TARGET = 3
const EFFORT = { rounds: 2, leastMs: 1000, transactions: 4 }

let cluster: SignerProcesses
let target: Target

test.before(async () => {
  cluster = await SignerProcesses.start(N, 'attacked')
  target = await targetOf(cluster, TARGET, 0)
  await warmUp(cluster, TARGET)
})
test.after(() => cluster?.end())

for (const attack of ATTACKS) test(attack.name, () => withstand(cluster, attack, target, EFFORT))

test.run()
