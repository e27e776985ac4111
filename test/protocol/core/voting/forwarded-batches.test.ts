/** Nobody is blamed for a batch that the protocol lets it forward unverified (PROPOSE-3). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { emptyView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const ROOT = 0

/** Returns a cluster that rejects every transaction, and a proposal that is signed with the key of `signer`. */
function proposalSignedBy(signer: number) {
  const cluster = new SmallCluster({ n: 15, check: () => 'no' })
  const { manifest, keys } = cluster
  const transaction = { deps: ['k'], payload: utf8('x'), client: null, nonce: utf8('n'), expiry: null, signature: null }
  const content = { epoch: 0, initiator: ROOT, sequence: 0, time: 0, transactions: [transaction] }
  const batch = makeBatch(FAKE.ed25519, manifest.clusterId, present(keys[signer], 'keys').link, content)
  const tree = treeOf(batch.id, ROOT, manifest, batch.bytes.length)
  const sendTo = (signers: readonly number[]) => {
    for (const to of signers) cluster.inject(ROOT, to, { type: 'propose', batch, reference: emptyView() })
    cluster.run(5 * HOP_MS)
  }
  return { tree, sendTo, suspects: () => [...new Set(cluster.suspicions.map(({ signer }) => signer))] }
}

test('only the root signer is suspected of a proposal with a wrong signature', () => {
  const { tree, sendTo, suspects } = proposalSignedBy(1)
  sendTo(tree.childrenOf(ROOT))
  assert.equal(suspects(), [ROOT])
})

test('a signer that has rejected a batch does not suspect the parent that forwards it later', () => {
  const { tree, sendTo, suspects } = proposalSignedBy(ROOT)
  sendTo(tree.childrenOf(ROOT).flatMap((child) => tree.childrenOf(child)))
  sendTo(tree.childrenOf(ROOT))
  assert.equal(suspects(), [ROOT])
})

test.run()
