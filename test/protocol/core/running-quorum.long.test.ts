// runs in CI
// time limit: 400 s
/**
 * Signer 4 dies while an epoch ends or a batch is contested. Signer 0 is left behind, and returns
 * from a snapshot if the others still serve one (protocol/waiting.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeSnapshot, encodeSnapshot } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import type { ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import { change } from './membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster } from './small-cluster.js'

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

function replacementOf({ manifest }: SmallCluster, signer: number): ReconfigurationStep {
  const secretKey = new Uint8Array(32).fill(7)
  const publicKey = manifest.signers[signer]?.publicKey ?? new Uint8Array()
  return { type: 'replace', publicKey, signer: signerEntry(FAKE, secretKey, secretKey, 'new') }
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

test('a contested batch waits for a silent signer until that one is stopped, and can then be replaced', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.crash(0)
  cluster.delay = ({ to, message }) =>
    to === 3 && ['certificate', 'finals', 'page', 'have'].includes(message.type) ? undefined : HOP_MS
  const { id } = cluster.propose(1, ['k'])
  assert.ok(cluster.runUntil(() => cluster.sentOf('notice', id).some(({ from }) => from === 3)))
  cluster.delay = ({ from }) => (from === DYING ? undefined : HOP_MS)
  returnFromSnapshot(cluster)
  cluster.run(120_000)
  assert.equal(
    CURRENT.map((signer) => cluster.orderAt(signer)),
    [[id], [id], []],
  )
  assert.ok(cluster.signers[3]?.journal.get(id)?.provisional)
  cluster.submit(1, change(cluster, replacementOf(cluster, DYING), cluster.manifest, 2).transaction)
  assert.not.ok(reachesNextEpoch(cluster, 60_000))
  cluster.crash(DYING)
  assert.ok(reachesNextEpoch(cluster, 180_000))
})

for (const [n, isEnough] of [
  [5, false],
  [7, true],
] as const)
  test(`a crash during a replacement leaves ${isEnough ? 'enough' : 'too few'} of ${n} signers to confirm a snapshot`, () => {
    const cluster = new SmallCluster({ n, deltaMs: 50 })
    cluster.crash(0)
    cluster.delay = ({ from, message }) => (from === DYING && message.type === 'finals' ? undefined : HOP_MS)
    const { transaction, next } = change(cluster, replacementOf(cluster, 3), cluster.manifest, 2)
    cluster.submit(1, transaction)
    assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.closingReconfiguration !== undefined))
    cluster.crash(DYING)
    cluster.run(60_000)
    const entered = cluster.signers.filter(
      (running, signer) => running && cluster.recordsOf(signer, 'epoch').length > 0,
    )
    assert.is(entered.length, next.syncByzantineBound + (isEnough ? 1 : 0))
    if (isEnough) return
    reachesNextEpoch(cluster, 1_000)
    cluster.delay = () => HOP_MS
    cluster.restart(DYING)
    assert.ok(cluster.runUntil(() => cluster.recordsOf(DYING, 'epoch').length > 0))
  })

test.run()
