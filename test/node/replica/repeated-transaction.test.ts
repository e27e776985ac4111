// runs in CI
/** A Byzantine root signer can put one transaction into a batch twice. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { present } from '../../../src/lib/base/errors.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { FAKE } from '../../simulation/replicas/host.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import { Subscriber } from '../../simulation/replicas/subscriber.js'

for (const keys of [['hot'], []])
  test(`a verifying subscriber receives it once and goes on, with the keys [${keys}]`, () =>
    scenario({ n: 6 }, async (s) => {
      const { cluster } = s
      const subscriber = new Subscriber(cluster, s.client)
      await s.advance(2_000)
      await s.commit(0)
      await subscriber.check()
      const streamed = cluster.totals['streamed transactions']
      const { epoch, clusterId } = cluster.manifest
      const write = s.client.newWrite(keys)
      const nowMs = Math.floor(cluster.time.newClock().wallMs())
      const batch = makeBatch(FAKE.ed25519, clusterId, present(cluster.keys[5], 'the keys').link, {
        ...{ epoch, initiator: 5, sequence: 1, time: Math.floor(nowMs / 1000), ms: nowMs % 1000 },
        transactions: [write.transaction, write.transaction],
      })
      for (let to = 0; to < 5; to++)
        cluster.network.inject(s.host(5).identity, to, { type: 'have', batch, certificate: null })
      await s.expect('the batch is executed', () => s.replica(0).journal.isExecuted(batch.id))
      await s.commit(0)
      await subscriber.check()
      assert.equal(cluster.totals['streamed transactions'], streamed + 2)
    }))

test.run()
