// time limit: 240 s
// runs in CI
/**
 * A subset of the attacks on a signer process: each connection ends as expected, and the signer
 * keeps working. `signer-process.long.test.ts` runs all attacks.
 */
import { test } from 'uvu'
import { ATTACKS } from './attacks.js'
import { SignerProcesses } from './processes.js'
import { targetOf, withstand } from './under-attack.js'

/** Some of the attacks that finish immediately. */
const SHORT = ['oversize frame', 'replayed handshake', 'foreign Origin on the API']
const TARGET = 1
const EFFORT = { rounds: 1, leastMs: 200, transactions: 3 }

let cluster: SignerProcesses

test.before(async () => {
  cluster = await SignerProcesses.start(2, 'attacked')
})
test.after(() => cluster?.end())

for (const attack of ATTACKS.filter(({ name }) => SHORT.includes(name)))
  test(attack.name, async () => {
    await withstand(cluster, attack, await targetOf(cluster, TARGET, 0), EFFORT)
  })

test.run()
