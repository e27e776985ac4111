/** Approvals do not cover the expiry of a reconfiguration, so anyone can add one (EPOCH-59). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster } from '../small-cluster.js'
import { change } from './eviction.js'
import { supplyWithExpiry } from './supply-with-expiry.js'

const FAR_AHEAD = 2 ** 35

for (const version of [1, 2] as const) {
  const renewalOf = (cluster: SmallCluster) =>
    change(cluster, { type: 'renew', time: 1 }, cluster.manifest, version).transaction
  const endsOf = ({ signers }: SmallCluster) => signers.map((signer) => signer?.journal.closingReconfiguration)

  test(`signers turn away a version ${version} reconfiguration with an expiry, and order the original`, () => {
    const cluster = new SmallCluster({ n: 7 })
    const renewal = renewalOf(cluster)
    const copy = supplyWithExpiry(cluster, renewal, FAR_AHEAD, [6])
    cluster.submit(1, { ...renewal, expiry: FAR_AHEAD })
    const [reply] = cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? effect : []))
    assert.match(JSON.stringify(reply), /rejected.*must not have an expiry/)
    cluster.run(30_000)
    assert.not.ok(cluster.signers.some((signer) => signer?.journal.hasArrived(copy.id)))
    const txId = cluster.submit(1, renewal)
    assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.hasExecuted(txId))))
  })

  test(`they do order a version ${version} one that two signers hold, which may be of an earlier release`, () => {
    const cluster = new SmallCluster({ n: 7 })
    const copy = supplyWithExpiry(cluster, renewalOf(cluster), FAR_AHEAD, [5, 6])
    assert.ok(cluster.runUntil(() => endsOf(cluster).every((batchId) => batchId === copy.id)))
  })
}

test.run()
