/** A root signer does without a slow or boasting signer early, and suspects it only much later. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

/** Runs a round in which `disturb` affects one signer, and returns why that signer is suspected. */
function suspicionsAfter(
  position: number,
  disturb: (cluster: SmallCluster, signer: number, parent: number, batchId: string) => void,
): string[] {
  const cluster = new SmallCluster({ n: 7 })
  const { hopTimeoutMs } = cluster.manifest.timing
  const { id, tree } = cluster.propose(0, ['k'])
  const faulty = tree.permutation[position] ?? 0
  disturb(cluster, faulty, tree.parentOf(faulty) ?? 0, id)
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id), hopTimeoutMs / 4))
  cluster.run(3 * hopTimeoutMs)
  const suspicions = cluster.done.flatMap(({ signer, effect }) =>
    effect.type === 'suspect' && signer !== faulty ? [effect] : [],
  )
  assert.ok(suspicions.every(({ signer }) => signer === faulty))
  return [...new Set(suspicions.map(({ reason }) => reason))]
}

for (const [name, position] of Object.entries({ 'inner signer': 1, leaf: 2 })) {
  const delayedBy = (ms: number | undefined) =>
    suspicionsAfter(position, (cluster, signer) => {
      cluster.delay = ({ from }) => (from === signer ? ms : HOP_MS)
    })
  test(`a slow ${name} is bypassed and not suspected`, () => assert.equal(delayedBy(400), []))
  test(`a silent ${name} is bypassed and suspected`, () => assert.equal(delayedBy(undefined), ['late in 1b']))
}

test('a vote with invented heights is left out, and its signer is suspected', () => {
  const reasons = suspicionsAfter(2, (cluster, signer, parent, batchId) => {
    const { manifest, keys } = cluster
    const view = { heights: new Map([['k', 9]]), pending: [] }
    const signature = FAKE.bls.sign(keys[signer]?.bls ?? new Uint8Array(), voteDigest(manifest, batchId, view))
    const votes = { entries: [{ view, signers: bitmapOf(manifest.n, [signer]) }], signature }
    cluster.run(HOP_MS)
    cluster.inject(signer, parent, { type: 'vote', batchId, votes, postponed: bitmapOf(manifest.n, []) })
  })
  assert.equal(reasons, ['a vote that refers to history that its signer did not supply'])
})

test.run()
