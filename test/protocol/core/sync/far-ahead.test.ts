/**
 * Tests claims that would move a signer to a very high ballot. No signer writes data that cannot be
 * decoded again.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { MAX_BALLOT } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { SmallCluster } from '../small-cluster.js'

test('a nack of an order that was never sent does not move a signer to another ballot', () => {
  const cluster = new SmallCluster({ n: 4, delay: () => undefined })
  const { id, tree } = cluster.propose(0, ['k'])
  const ballot = 4000 + tree.permutation.indexOf(0)
  assert.is(treeOf(id, 0, cluster.manifest).permutation[ballot % 4], 0)
  for (const from of [1, 2, 3]) cluster.inject(from, 0, { type: 'refuse', batchId: id, ballot, backings: [] })
  assert.is(cluster.signers[0]?.components.ballots.ballotOf(id), 0)
})

test('no timeout requests a ballot that does not fit into a message', () => {
  const cluster = new SmallCluster({ n: 5, timing: { recoveryTimeoutMs: 200 } })
  cluster.delay = ({ message }) => (message.type === 'vote' || message.type === 'order' ? undefined : 10)
  const { id } = cluster.propose(0, ['k'])
  cluster.run(50)
  for (let to = 0; to < 4; to++)
    cluster.inject(4, to, { type: 'timeout', batchId: id, ballot: MAX_BALLOT, signature: new Uint8Array(96) })
  cluster.run(5000)
  for (const { message } of cluster.sentOf('timeout')) assert.ok(message.ballot <= MAX_BALLOT)
})

test.run()
