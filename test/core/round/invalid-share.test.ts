/** A root signer suspects the author of an invalid share only if the author itself has sent it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const N = 7
const WRONG = FAKE.bls.sign(new Uint8Array(32).fill(1), utf8('wrong'))

/** Lets a leaf or its parent send an invalid share of the leaf in place of each of its votes. */
function suspectsAfter(culprit: 'leaf' | 'parent'): { leaf: number; suspects: number[] } {
  const cluster = new SmallCluster({ n: N })
  const { id, tree } = cluster.propose(0, ['k'])
  const parent = tree.permutation[1] ?? 0
  const leaf = tree.subtreeOf(parent).find((signer) => signer !== parent) ?? 0
  const held: Sent[] = []
  cluster.delay = (sent) => {
    if (sent.message.type !== 'vote' || sent.from !== { leaf, parent }[culprit]) return HOP_MS
    held.push(sent)
    return undefined
  }
  for (let hops = 0; hops < 30; hops++) {
    cluster.run(HOP_MS)
    for (const { from, to, message } of held.splice(0)) {
      if (message.type !== 'vote' || !message.votes) continue
      const entries = message.votes.entries.map((entry) => ({ ...entry, signers: bitmapOf(N, [leaf]) }))
      cluster.inject(from, to, { ...message, votes: { entries, signature: WRONG } })
      // The other shares of the subtree complete a quorum, which the root signer then verifies.
      if (culprit === 'parent') cluster.inject(to, from, { type: 'ask', batchId: id, phase: 'vote', ballot: 0 })
    }
  }
  assert.ok(cluster.settle(id))
  assert.is(cluster.sentOf('propose', id).filter(({ from, to }) => from === 0 && to === leaf).length, 1)
  const invalid = cluster.suspicions.filter(({ reason }) => reason === 'invalid vote share')
  return { leaf, suspects: [...new Set(invalid.map(({ signer }) => signer))] }
}

test('a signer is not suspected if its parent corrupts its share', () => {
  assert.equal(suspectsAfter('parent').suspects, [])
})

test('a leaf that corrupts its own share is suspected, although the batch is decided without it', () => {
  const { leaf, suspects } = suspectsAfter('leaf')
  assert.equal(suspects, [leaf])
})

test.run()
