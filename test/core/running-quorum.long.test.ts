// runs in CI
// time limit: 400 s
/**
 * Signer 4 dies after each of its messages in turn while an epoch ends. Signer 0 is left behind,
 * and returns from a snapshot if the others still serve one (protocol/waiting.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeSnapshot, encodeSnapshot } from '../../src/lib/core/journal/snapshot.js'
import { change } from './membership/eviction.js'
import { HOP_MS, SmallCluster } from './small-cluster.js'

const CURRENT = [1, 2, 3]
const DYING = 4

function returnFromSnapshot(cluster: SmallCluster): void {
  const { clusterId } = cluster.manifest
  cluster.beginFrom(0, 1)
  const [base] = cluster.bases
  assert.ok(base)
  base.journal = encodeSnapshot(clusterId, { ...decodeSnapshot(clusterId, base.journal), isIntact: true })
  cluster.restart(0)
}

/** Lets time pass, and starts each signer again that enters the next epoch. */
function reachesNextEpoch(cluster: SmallCluster, limitMs: number): boolean {
  const isIn = (signer: number) => cluster.signers[signer]?.journal.manifest.epoch === 1
  const isDue = (signer: number) => !isIn(signer) && cluster.recordsOf(signer, 'epoch').length > 0
  while (!CURRENT.every(isIn) && cluster.runUntil(() => [0, ...CURRENT].some(isDue), limitMs))
    for (const signer of [0, ...CURRENT].filter(isDue)) {
      cluster.crash(signer)
      cluster.restart(signer)
    }
  return CURRENT.every(isIn)
}

for (const hasOutage of [false, true])
  test(`the epoch ends wherever a signer dies${hasOutage ? ', although the others restart' : ''}`, () => {
    for (let delivered = 0; ; delivered++) {
      const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
      cluster.crash(0)
      assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
      let sent = 0
      cluster.delay = ({ from }) => (from === DYING && sent++ >= delivered ? undefined : HOP_MS)
      cluster.submit(1, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
      if (!cluster.runUntil(() => sent > delivered)) return assert.ok(delivered > 10)
      cluster.crash(DYING)
      cluster.run(2_000)
      if (hasOutage) for (const action of ['crash', 'restart'] as const) for (const one of CURRENT) cluster[action](one)
      if (reachesNextEpoch(cluster, 15_000)) continue
      const where = `after ${delivered} messages`
      for (const signer of CURRENT) assert.is(cluster.signers[signer]?.journal.logs.count, 1, where)
      returnFromSnapshot(cluster)
      assert.ok(reachesNextEpoch(cluster, 120_000), where)
    }
  })

test.run()
