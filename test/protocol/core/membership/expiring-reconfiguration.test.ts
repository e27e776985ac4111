/** Approvals do not cover the expiry of a reconfiguration, so anyone can add one (EPOCH-59). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster } from '../small-cluster.js'
import { change } from './eviction.js'
import { withExpiry } from './with-expiry.js'

const FAR_AHEAD = 2 ** 35
const LIAR = 6

for (const version of [1, 2] as const) {
  const renewalOf = (cluster: SmallCluster) =>
    change(cluster, { type: 'renew', time: 1 }, cluster.manifest, version).transaction

  test(`a signer rejects a client's version ${version} reconfiguration with an expiry, and orders the original`, () => {
    const cluster = new SmallCluster({ n: 7 })
    const renewal = renewalOf(cluster)
    cluster.submit(1, { ...renewal, expiry: FAR_AHEAD })
    const [reply] = cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? effect : []))
    assert.match(JSON.stringify(reply), /rejected.*must not have an expiry/)
    const txId = cluster.submit(1, renewal)
    assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.hasExecuted(txId))))
  })

  test(`a version ${version} one ends the epoch even if only one signer admitted it before its upgrade`, () => {
    const cluster = new SmallCluster({ n: 7 })
    const batch = withExpiry(cluster, renewalOf(cluster), FAR_AHEAD)
    cluster.crash(LIAR)
    cluster.crash(0)
    cluster.records[0]?.push({ type: 'batch', batch })
    cluster.restart(0)
    const honest = cluster.signers.slice(0, LIAR)
    assert.ok(cluster.runUntil(() => honest.every((signer) => signer?.journal.closingReconfiguration === batch.id)))
  })
}

test.run()
