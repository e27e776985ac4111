// time limit: 900 s
/**
 * A signer process of a real cluster serves hostile anonymous peers. Its memory and the rate
 * of its responses are bounded, and it keeps executing transactions.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../../src/lib/base/bytes.js'
import { PEER_RATE_LIMITS } from '../../../src/lib/node/links/rate-limit-requests-from-peers.js'
import { putDocument } from '../cluster-fixture.js'
import type { Target } from './attacks.js'
import { peerAttacks } from './hostile-peers.js'
import { SignerProcesses } from './processes.js'
import { targetOf, warmUp, withstand } from './under-attack.js'

const N = 5
const TARGET = 3
const EFFORT = { rounds: 2, leastMs: 1000, transactions: 4 }
/** Responses leave garbage behind, so the attacks that request batches run for longer. */
const REQUESTING_EFFORT = { ...EFFORT, rounds: 8 }
/** The number of batches that the peers request, 240 KB each. */
const LARGE = 40

let cluster: SignerProcesses
let target: Target
const ids: Id[] = []

test.before(async () => {
  cluster = await SignerProcesses.start(N, 'hostile-peers')
  target = await targetOf(cluster, TARGET, 0)
  for (let i = 0; i < LARGE; i++) {
    const transaction = putDocument(cluster.files.manifest, `large-${i}`, 'x'.repeat(240_000))
    const { batchId } = await cluster.client.submit(transaction, { to: TARGET, timeoutMs: 60_000 })
    if (batchId) ids.push(batchId)
  }
  assert.is(ids.length, LARGE)
  await warmUp(cluster, TARGET)
})
test.after(() => cluster?.end())

// The names of the attacks are known before a cluster exists.
for (const [i, { name }] of peerAttacks('00'.repeat(32), [], () => {}).entries())
  test(name, async () => {
    const begun = performance.now()
    let received = 0
    const attack = peerAttacks(cluster.files.manifest.clusterId, ids, (bytes) => (received += bytes))[i]
    assert.ok(attack)
    await withstand(cluster, attack, target, name.startsWith('peers that ask') ? REQUESTING_EFFORT : EFFORT)
    // The allowance grows with the time taken, so a slow machine cannot exceed it.
    const { burstBytes, bytesPerSecond } = PEER_RATE_LIMITS
    const allowed = 2 * burstBytes + (bytesPerSecond * (performance.now() - begun)) / 1000
    assert.ok(received < allowed, `the peers received ${received} bytes, but the rate limit allows ${allowed}`)
  })

test.run()
