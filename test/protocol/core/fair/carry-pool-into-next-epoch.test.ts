/** The pool of a new epoch has only transactions that its retention period allows (REPORT-4). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import { transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { change } from '../membership/eviction.js'
import { FAKE, SmallCluster, START_MS } from '../small-cluster.js'

const LIAR = 6

/** Runs the cluster. Like replicas, its signers take their pools into each new epoch. */
function run(cluster: SmallCluster, ms: number): void {
  const hasEnded = () => cluster.done.filter(({ effect }) => effect.type === 'next-epoch').length === cluster.manifest.n
  for (const end = cluster.now + ms; cluster.runUntil(hasEnded, end - cluster.now); ) {
    cluster.forget()
    for (const [self, { bls, link }] of cluster.keys.entries()) {
      const { journal, arrivals } = present(cluster.signers[self], 'a running signer')
      journal.apply({ type: 'epoch' })
      const keys = { blsSecretKey: bls, linkSecretKey: link }
      const options = { self, manifest: cluster.manifest, crypto: FAKE, check: () => undefined }
      const next = new Signer({ ...options, ...keys, journal, arrivals, isToCompare: false })
      next.step({ type: 'start', now: cluster.now, time: (START_MS + cluster.now) / 1000 })
      cluster.signers[self] = next
    }
    for (const one of cluster.signers.keys()) for (let other = 0; other < one; other++) cluster.join(one, other)
  }
}

for (const [action, retentionSeconds, lifetime] of [
  ['adopts', 0, null],
  ['shortens', 3600, 3000],
] as const)
  test(`a cluster that ${action} its retention period drops what no epoch allows, and executes the rest`, () => {
    const cluster = new SmallCluster({ n: 7, timeBoundMs: 10_000, order: 'fair', retentionSeconds })
    const write = (seconds: number | null) =>
      cluster.transaction(['key'], '', { expiry: seconds && Math.floor((START_MS + cluster.now) / 1000) + seconds })
    const journal = () => present(cluster.signers[0], 'a running signer').journal
    cluster.broadcast([write(50)])
    run(cluster, 10_000)
    cluster.submit(0, change(cluster, { type: 'retention', seconds: 60 }, journal().manifest, 2).transaction)
    assert.ok(cluster.runUntil(() => journal().fences.length > 0))
    const transactions = [write(lifetime), write(50)]
    for (let to = 0; to < LIAR; to++) cluster.inject(LIAR, to, { type: 'relay', transactions })
    assert.is(cluster.signers[0]?.arrivals.length, 2)
    run(cluster, 10_000)
    const later = cluster.broadcast([write(50)])
    run(cluster, 10_000)
    const txIds = [...transactions.map((one) => transactionId(cluster.manifest.clusterId, one)), ...later]
    assert.equal(
      txIds.map((txId) => journal().hasExecuted(txId)),
      [false, true, true],
    )
  })

test.run()
