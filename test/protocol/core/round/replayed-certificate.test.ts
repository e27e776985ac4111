/** A certificate must not make a signer hold an executed batch in memory again (ACCEPT-11). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

test('a replayed certificate opens no round for an executed batch', () => {
  const cluster = new SmallCluster({ n: 7 })
  const { id, tree } = cluster.propose(0, ['k'])
  const holders = () => cluster.signers.filter((signer) => signer?.components.rounds.get(id)).length
  assert.ok(cluster.settle(id))
  assert.is(holders(), 7)
  cluster.run(6 * cluster.manifest.timing.hopTimeoutMs)
  assert.is(holders(), 0)
  const { certificate } = present(cluster.recordsOf(0, 'certificate')[0], 'a certificate')
  for (const child of tree.childrenOf(0)) cluster.inject(0, child, { type: 'certificate', certificate })
  cluster.run(3 * HOP_MS)
  assert.is(holders(), 0)
})

test.run()
