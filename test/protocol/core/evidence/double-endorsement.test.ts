/** Two endorsements in one ballot are evidence (EVID-30), and nothing that an honest signer signs is. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Evidence, verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import { makeAcceptMessage } from '../../../../src/lib/protocol/model/message.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Liars } from '../../model/evidence-samples.js'
import { Attack } from '../attack.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const LIAR = 3

function accusationsIn({ done, manifest }: SmallCluster): string[] {
  const accused = done.flatMap(({ effect }) => {
    if (effect.type !== 'accuse') return []
    const verdict = verifyEvidence(FAKE, manifest, effect.evidence)
    return `${effect.evidence.type} ${verdict.type === 'guilty' ? verdict.signers : verdict.fault}`
  })
  return [...new Set(accused)].sort()
}

test('only the signers of both endorsements are guilty, and only with a lock round', () => {
  const [third, half] = ['1/3', '1/2'].map((tolerance) => new Liars(FAKE, new SmallCluster({ n: 4, tolerance })))
  if (!third || !half) throw new Error('no clusters')
  const guiltyIn = (evidence: Evidence, { manifest } = third) => {
    const verdict = verifyEvidence(FAKE, manifest, evidence)
    return verdict.type === 'guilty' ? verdict.signers : []
  }
  const [evidence, accepts] = [third.doubleEndorsement(), third.doubleEndorsement('accept')]
  assert.equal(guiltyIn(evidence), [1])
  assert.equal(guiltyIn(half.doubleEndorsement(), half), [])
  for (const other of [
    { ...evidence, ballot: 3 },
    { ...evidence, second: evidence.first },
    { ...evidence, first: evidence.second, second: evidence.first },
    // An honest signer may endorse one value and accept another.
    { ...evidence, second: accepts.second },
    { ...evidence, second: accepts.second, type: 'double-accept' as const },
  ])
    assert.equal(guiltyIn(other), [])
})

test('a signer finds two endorsements in its messages, but not without a lock round', () => {
  for (const tolerance of ['1/3', '1/2']) {
    const cluster = new SmallCluster({ n: 4, tolerance })
    const { batchId, ballot, first, second } = new Liars(FAKE, cluster).doubleEndorsement()
    for (const set of [first, second])
      cluster.inject(1, 0, { type: 'endorse', batchId, ballot, accepts: { ...set, ballot } })
    cluster.run(2000)
    assert.equal(accusationsIn(cluster), tolerance === '1/3' ? ['double-endorsement 1'] : [])
    if (tolerance === '1/2') assert.equal(cluster.sentOf('heard'), [])
  }
})

/** The root signer has two ORDER messages for one batch. Signer 2 gets only the second. */
function twoOrders() {
  const story = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const b = story.batch(LIAR)
  story.arrive(b, story.honest)
  const first = story.orderOfVotes(b, story.votes(b, [0, 1, LIAR]))
  const second = story.orderOfVotes(b, story.votes(b, [0, 1, 2, LIAR]))
  story.order(first, [0, 1])
  story.order(second, [2])
  story.showLock(b, story.lock(first), story.honest)
  return { story, first, second }
}

test('a second ORDER is found although the deciding one is not gossiped', () => {
  const { story, first, second } = twoOrders()
  assert.is(story.cluster.recordsOf(2, 'endorse')[0]?.order.value.tallies?.m, second.value.tallies?.m)
  assert.is(story.cluster.recordsOf(2, 'accept-lock').length, 1)
  story.give(story.certified(first), story.honest)
  story.cluster.run(3000)
  assert.equal(accusationsIn(story.cluster), [`double-order ${LIAR}`])
})

test('an endorsement that contradicts a lock is evidence', () => {
  const { story, second } = twoOrders()
  const { cluster } = story
  const digest = valueDigest(cluster.manifest.clusterId, second.value)
  const { signature } = new Liars(FAKE, cluster).accepts(second.batchId, 0, digest, [LIAR], 'endorse')
  cluster.inject(LIAR, 0, makeAcceptMessage(cluster.manifest, second, LIAR, signature, 'endorse'))
  assert.equal(accusationsIn(cluster), [`double-endorsement ${LIAR}`])
})

test.run()
