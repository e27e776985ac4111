// runs in CI
/** A Byzantine signer cannot supply a replaced certificate to every rebuild of a peer's logs (PEER-10). */
import { test } from 'uvu'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { present } from '../../../src/lib/base/errors.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { acceptDigest, valueDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const PEER = 'peer 0'

/** Stands in for a replaced certificate, in which the batch has no predecessor. */
function withoutPredecessors(s: Scenario, batchId: string): Message {
  const { journal } = s.replica(0)
  const { manifest } = journal
  const value = { base: new Map(), predecessors: [], tallies: null }
  const digest = acceptDigest(manifest, batchId, 0, valueDigest(manifest.clusterId, value))
  const signature = present(FAKE.bls.aggregate(s.cluster.keys.map(({ bls }) => FAKE.bls.sign(bls, digest))), 'a sum')
  const signers = bitmapOf(manifest.n, [...manifest.signers.keys()])
  return {
    type: 'have',
    batch: present(journal.get(batchId), 'the batch').batch,
    certificate: { type: 'slow', epoch: manifest.epoch, batchId, ballot: 0, value, signers, signature },
  }
}

for (const [where, retention] of [
  ['within an epoch', {}],
  ['from an earlier epoch', { retentionSeconds: 3600 }],
] as const)
  test(`a peer rebuilds its logs ${where} from one signer at a time`, () =>
    scenario({ peers: 1, spareSigners: 0, deltaMs: 200, ...retention }, async (s) => {
      await s.commit(0, ['other'])
      await s.expectCaughtUp()
      await s.stop(PEER)
      await s.commit(0)
      const { batchId } = s.checkResult(0, await s.commit(0))
      await s.expectCaughtUp()
      const replaced = withoutPredecessors(s, present(batchId ?? undefined, 'a batch id'))
      s.cluster.network.tamper = (from, to, message) => (from === 'signer 0' && to === PEER ? replaced : message)
      let rebuilds = 0
      s.cluster.watchers.add((_, moment) => {
        if (moment === 'record forget' && ++rebuilds > s.cluster.genesis.n) s.cluster.fail(new Error('no end'))
      })
      await s.start(PEER)
      await s.expect('the peer rebuilds its logs', () => rebuilds > 0)
      await s.expectCaughtUp()
    }))

test.run()
