// runs in CI
/** Neither a Byzantine signer nor a clock that was wrong keeps a transaction in a pool. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { encodedReportsOf, makeBatch } from '../../../src/lib/core/model/transaction.js'
import { FAKE, HOP_MS, SmallCluster, START_MS } from '../small-cluster.js'

const FAIR = { n: 4, timeBoundMs: 10_000, order: 'fair' } as const
const DAY_MS = 86_400_000

const journalOf = (cluster: SmallCluster, signer: number) => present(cluster.signers[signer], 'a signer').journal

/** Returns a transaction that expires in a minute, by a clock with this error. */
function write(cluster: SmallCluster, errorMs = 0) {
  return cluster.transaction(['key'], '', { expiry: Math.floor((START_MS + cluster.now + errorMs) / 1000) + 60 })
}

/** Returns a cluster with retention that has had its first renewal. */
function renewed(): SmallCluster {
  const cluster = new SmallCluster({ ...FAIR, retentionSeconds: 3600, entersEpochs: true })
  cluster.broadcast([write(cluster)])
  cluster.run(10_000)
  assert.is(journalOf(cluster, 0).manifest.epoch, 1)
  return cluster
}

test('a transaction at one signer is relayed although a root keeps replaying old reports (REPORT-22)', () => {
  const cluster = new SmallCluster({ ...FAIR, tolerance: '1/3' })
  cluster.broadcast([write(cluster)])
  cluster.run(500)
  const old = present(cluster.executed[1]?.[0], 'a batch').batch
  const { epoch, initiator, time, ms, transactions } = old
  const body = { epoch, initiator, time, ms, transactions, reports: encodedReportsOf(old) }
  const { link } = present(cluster.keys[initiator], 'keys')
  const honest = [0, 1, 2, 3].filter((signer) => signer !== initiator)
  const holder = present(honest[0], 'an honest signer')
  cluster.delay = ({ from, to }) => (from === initiator || to === initiator ? undefined : HOP_MS)
  const [txId = ''] = cluster.broadcast([write(cluster)], [holder])
  for (let sequence = 1; sequence <= 30; sequence++) {
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, link, { ...body, sequence })
    for (const to of honest) cluster.inject(initiator, to, { type: 'have', batch, certificate: null })
    cluster.run(700)
  }
  assert.ok(journalOf(cluster, holder).hasExecuted(txId))
})

test('a distant expiry that a wrong clock let in stops no report once the clock is right (REPORT-4)', () => {
  const cluster = renewed()
  cluster.clockErrorsMs.set(0, DAY_MS)
  cluster.broadcast([write(cluster, DAY_MS)], [0])
  assert.is(cluster.signers[0]?.arrivals.length, 1)
  cluster.run(50)
  cluster.clockErrorsMs.clear()
  cluster.broadcast([write(cluster)])
  cluster.run(1000)
  const [txId = ''] = cluster.broadcast([write(cluster)])
  assert.ok(cluster.runUntil(() => journalOf(cluster, 1).hasExecuted(txId), 20_000))
})

test('a transaction gets its renewal at once after all hosts were suspended (CLOCK-12)', () => {
  const cluster = renewed()
  for (const signer of cluster.signers.keys()) cluster.clockErrorsMs.set(signer, DAY_MS)
  cluster.run(2000)
  cluster.broadcast([write(cluster, DAY_MS)])
  assert.ok(cluster.runUntil(() => journalOf(cluster, 0).manifest.epoch === 2, 20_000))
})

test.run()
