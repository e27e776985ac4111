/** A fast certificate in which too few votes give the highest height (GUARD-40). */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import { signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Liars, view } from '../../model/evidence-samples.js'
import { Attack } from '../attack.js'
import { executesOnKey, fastWith, propose } from '../finality/votes-with-heights.js'
import { change } from '../membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const test = suite('doubtful certificates')
const DELTA_MS = 50
const AT_HEIGHT_1 = view([], [['k', 1]])

for (const [n, voters] of [
  [5, [0, 1, 2, 4]],
  [5, [0, 1, 2, 3, 4]],
  [7, [0, 1, 2, 3, 4, 6]],
] as const)
  test(`a height that no log reaches does not stop a key: n = ${n}, ${voters.length} votes`, () => {
    const story = new Attack({ n, liars: [n - 1], deltaMs: DELTA_MS })
    const b = story.batch(n - 1)
    story.arrive(b, story.honest)
    story.give(fastWith(story, b, voters, AT_HEIGHT_1), story.honest)
    assert.ok(executesOnKey(story))
  })

test('a certificate that the others may disregard is not final for lack of a NOTICE', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster } = story
  const [w, u] = [
    story.batchWith(3, 0, cluster.transaction(['j'])),
    story.batchWith(3, 1, cluster.transaction(['j', 'k'])),
  ]
  const b = story.batch(4)
  // Only signer 0 executes W, and only its vote on U names W by a height.
  story.isHeld = ({ message }) => message.type === 'page'
  story.arrive(w, story.honest)
  story.give(story.fast(w, [0, 1, 3, 4]), [0])
  propose(story, u, [0], view([], [['j', 1]]))
  story.arrive(u, [1])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  story.give(fastWith(story, u, [0, 1, 3, 4], view([w.id])), [0])
  const alone = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  story.order(alone, [1, 2], 3 * DELTA_MS)
  story.give(story.certified(alone), [1, 2])
  assert.equal(cluster.orderAt(1), [b.id])
  assert.not.ok(story.fork(b, u))
})

/** All honest signers have just executed U, so they still list it by its id. */
function afterFirstBatch() {
  const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
  const u = story.batch(4)
  story.arrive(u, story.honest)
  story.give(story.fast(u, story.honest), story.honest)
  return { story, u }
}

test('a doubtful copy does not keep the original certificate from becoming final', () => {
  const { story, u } = afterFirstBatch()
  const b = story.batchWith(4, 1, story.cluster.transaction(['k']))
  propose(story, b, story.honest, view([u.id]))
  story.give(fastWith(story, b, [0, 1, 2, 4], AT_HEIGHT_1), [0])
  assert.equal(story.cluster.orderAt(0), [u.id])
  story.give(story.fast(b, story.honest), [0])
  assert.equal(story.cluster.orderAt(0), [u.id, b.id])
})

/**
 * Signer 0 is cut off while the others execute B, signer 1 with a doubtful copy. Signers 2 and 3
 * then start from snapshots. Returns whether signer 0 executes B once it reaches these signers.
 */
function catchesUpFrom(reachable: readonly number[]): boolean {
  const { story, u } = afterFirstBatch()
  const { cluster } = story
  const others = [1, 2, 3]
  for (const signer of others) cluster.cut(0, signer)
  const b = story.batchWith(4, 1, cluster.transaction(['k']))
  propose(story, b, others, view([u.id]))
  story.give(fastWith(story, b, [...others, 4], view([u.id])), [2, 3])
  story.give(fastWith(story, b, [...others, 4], AT_HEIGHT_1), [1])
  // The other certificate has the same value, so signer 1 keeps its copy if the reports come first.
  const { value } = present(cluster.signers[2]?.journal.get(b.id)?.committed, 'the decision')
  const items = [{ batchId: b.id, valueDigest: valueDigest(cluster.manifest.clusterId, value) }]
  for (const from of [2, 3, 4]) cluster.inject(from, 1, { type: 'finals', items })
  assert.equal(cluster.orderAt(1), [u.id, b.id])
  for (const signer of [2, 3]) {
    cluster.crash(signer)
    cluster.beginFrom(signer, 1)
    cluster.restart(signer)
  }
  for (const signer of reachable) cluster.join(0, signer)
  story.isHeld = ({ to, from }) => to === 0 && !reachable.includes(from)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.hasArrived(b.id) === true))
  return cluster.runUntil(() => cluster.orderAt(0).includes(b.id), 10 * cluster.manifest.timing.recoveryTimeoutMs)
}

test('a signer catches up from the only holder of a doubtful certificate if the others have a snapshot', () =>
  assert.ok(catchesUpFrom([1, 2, 3])))

test('the logs of f_s signers do not make a doubtful certificate final', () => assert.not.ok(catchesUpFrom([1, 2])))

for (const isReconnected of [false, true])
  test(`a log counts for a doubtful certificate ${isReconnected ? 'no longer on a new' : 'on its'} connection`, () => {
    const { story } = afterFirstBatch()
    const { cluster } = story
    const b = story.batchWith(4, 1, cluster.transaction(['k']))
    propose(story, b, story.honest, view(cluster.orderAt(0)))
    story.give(fastWith(story, b, [0, 1, 2, 4], AT_HEIGHT_1), [0])
    const page = { type: 'page' as const, from: 1, ids: [b.id], executed: 2, pruned: 0 }
    cluster.inject(1, 0, page)
    if (isReconnected) for (const change of ['cut', 'join'] as const) cluster[change](0, 1)
    for (const from of [2, 4]) cluster.inject(from, 0, page)
    story.isHeld = () => true
    cluster.run(3 * DELTA_MS)
    assert.is(cluster.orderAt(0).includes(b.id), !isReconnected)
  })

test('a root signer does without a vote that would make its fast certificate doubtful', () => {
  const { story } = afterFirstBatch()
  const { cluster } = story
  const { id } = cluster.propose(0, ['k'])
  const votes = new Liars(FAKE, cluster).votes(id, [[4, AT_HEIGHT_1]])
  cluster.inject(4, 0, { type: 'vote', batchId: id, votes, postponed: bitmapOf(5, []) })
  cluster.run(3 * HOP_MS)
  for (const signer of story.honest) assert.is(cluster.executed[signer]?.[1]?.certificate.type, 'fast')
})

test('a certificate does not become doubtful when a later epoch raises f_s', () => {
  const cluster = new SmallCluster({ n: 1, deltaMs: DELTA_MS, entersEpochs: true })
  // Signer 1 of this cluster stands for the newcomer, which has executed nothing yet.
  const empty = new SmallCluster({ n: 2, deltaMs: DELTA_MS })
  for (let i = 0; i < 2; i++) {
    cluster.propose(0, ['k'])
    cluster.run(cluster.manifest.timing.reachBackMs + 10 * DELTA_MS)
  }
  // These keys give the newcomer the index 1.
  const keys = { bls: new Uint8Array(32).fill(12), link: new Uint8Array(32).fill(8) }
  const step = { type: 'admit', signer: signerEntry(FAKE, keys.bls, keys.link, 'newcomer') } as const
  cluster.submit(0, change(cluster, step, cluster.manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.manifest.epoch === 1))
  cluster.join(0, 1)
  const isOver = () => {
    for (const { message } of cluster.sent.splice(0)) {
      if (!/^(logs|heads|certified)-request$/.test(message.type)) continue
      empty.forget()
      empty.inject(0, 1, message)
      for (const response of empty.sent) cluster.inject(1, 0, response.message)
    }
    return cluster.signers[0]?.isVerifyingLog === false || cluster.recordsOf(0, 'forget').length > 0
  }
  assert.ok(cluster.signers[0]?.isVerifyingLog)
  assert.ok(cluster.runUntil(isOver))
  assert.equal(cluster.recordsOf(0, 'forget'), [])
})

test.run()
