/** A signer does not bypass children to which it is still sending a large batch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

for (const n of [13, 21])
  test(`among ${n} signers, slow copies in a wide tree cause no further copies`, () => {
    const cluster = new SmallCluster({ n, tolerance: '1/3', fanout: 10 })
    const copiesMs = 0.6 * cluster.manifest.timing.hopTimeoutMs
    // Everything that the root signer sends queues up behind the copies.
    cluster.delay = ({ from }) => (from === 0 ? copiesMs : HOP_MS)
    const large = () => ({ ...cluster.transaction(['k']), payload: new Uint8Array(32_000) })
    cluster.submitAll(0, [large(), large(), large()])
    assert.ok(cluster.runUntil(() => cluster.orderAt(0).length > 0))
    assert.is(cluster.sentOf('propose').length, n - 1)
  })

test.run()
