// runs in CI
/** Recovery does not wait for signers that are known to be gone (TIMEOUT-16 and TIMEOUT-17). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { coordinatorsOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { DISTANT_MS, delaysToWrite, distantCluster } from '../distant-cluster.js'
import type { SmallCluster } from '../small-cluster.js'

const ROOT = 0

/** Lets the root signer propose a batch on the key `k`, and then loses all packets of its machine. */
function silenceRoot(cluster: SmallCluster): void {
  cluster.propose(ROOT, ['k'])
  cluster.delay = ({ from, to }) => (from === ROOT || to === ROOT ? undefined : DISTANT_MS)
}

test('TIMEOUT-16: each dead coordinator costs about two round trips', () => {
  for (const dead of [1, 2, 3]) {
    const cluster = distantCluster(10)
    const coordinators = coordinatorsOf(cluster.manifest, { id: '', initiator: ROOT })
    cluster.propose(ROOT, ['k'])
    cluster.run(DISTANT_MS + 10)
    for (const signer of coordinators.slice(0, dead)) cluster.crash(signer)
    const delays = delaysToWrite(cluster, present(coordinators.at(-1), 'a signer'), 'k')
    assert.ok(delays <= 10 + 4 * dead, `${dead} dead signers block the key for ${delays} delays`)
  }
})

test('TIMEOUT-16: a signer that has lost only its own link to the root signer starts no ballot', () => {
  const cluster = distantCluster(4)
  const { id } = cluster.propose(ROOT, ['k'])
  cluster.run(DISTANT_MS + 10)
  cluster.cut(ROOT, 1)
  assert.ok(cluster.settle(id))
  assert.equal(cluster.sentOf('prepare'), [])
})

test('TIMEOUT-17: a write behind the batch of a silent root signer waits for that signer nowhere', () => {
  const cluster = distantCluster(4)
  silenceRoot(cluster)
  cluster.run(30 * DISTANT_MS)
  const delays = delaysToWrite(cluster, 1, 'k')
  assert.ok(delays <= 15, `${delays} delays`)
})

test('TIMEOUT-17: the vote of a silent root signer is not awaited', () => {
  const cluster = distantCluster(4)
  silenceRoot(cluster)
  cluster.run(30 * DISTANT_MS)
  assert.is(delaysToWrite(cluster, 1, 'another key'), 5)
})

test('TIMEOUT-17: a signer that has merely had nothing to say is awaited', () => {
  const cluster = distantCluster(4, { timing: { syncIntervalMs: 60_000 } })
  cluster.run(10_000)
  cluster.delay = ({ from }) => (from === ROOT ? 2 : 1) * DISTANT_MS
  assert.is(delaysToWrite(cluster, 1, 'k'), 3)
  assert.equal(cluster.sentOf('order'), [])
})

test.run()
