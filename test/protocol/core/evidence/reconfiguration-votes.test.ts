/** Honest votes on a fence and on a version 1 reconfiguration never contradict each other (EVID-5). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import { findVoteContradiction, verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { change } from '../membership/eviction.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

const [LIAR, REMOVED] = [2, 3]

/** The removed signer has executed the fence, and waits for the others when the second step arrives. */
function votesAfterFence(referenceKey: string) {
  const story = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const { cluster } = story
  const { manifest } = cluster
  const { journal } = present(cluster.signers[REMOVED], 'a signer')
  const step = { type: 'evict', publicKey: present(manifest.signers[REMOVED], 'a signer').publicKey } as const
  story.delayOf = ({ message }) => (message.type === 'finals' ? 10 * HOP_MS : HOP_MS)
  cluster.submit(0, change(cluster, step, manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => journal.closingReconfiguration !== undefined))
  const fence = present(journal.get(journal.closingReconfiguration ?? ''), 'the fence').batch
  const late = story.batchWith(LIAR, 0, change(cluster, step, manifest, 1).transaction)
  const reference = { heights: new Map([[referenceKey, 1]]), pending: [] }
  cluster.inject(LIAR, REMOVED, { type: 'propose', batch: late, reference })
  const voted = (batch: Batch) => {
    const { view, signature } = present(journal.get(batch.id)?.vote, 'a vote')
    return { batch, votes: { entries: [{ view, signers: bitmapOf(manifest.n, [REMOVED]) }], signature } }
  }
  const [first, second] = fence.id < late.id ? [fence, late] : [late, fence]
  return { manifest, evidence: { type: 'incoherent-votes', first: voted(first), second: voted(second) } as const }
}

for (const key of ['musig:epoch', 'musig:fence'])
  test(`a vote that names the fence by the height of ${key} is no evidence`, () => {
    const { manifest, evidence } = votesAfterFence(key)
    assert.equal(verifyEvidence(FAKE, manifest, evidence), {
      type: 'fault',
      fault: 'no signer contradicts itself in it',
    })
  })

test('votes that name neither step still contradict each other', () => {
  const { manifest, evidence } = votesAfterFence('musig:fence')
  const view = { heights: new Map(), pending: [] }
  assert.ok(findVoteContradiction(manifest, { ...evidence.first, view }, { ...evidence.second, view }))
})

test.run()
