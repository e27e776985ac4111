// runs in CI
/**
 * Signer 0 objects in time with a final certificate, and the attacker tries to make the others
 * overlook it. No honest signer is ever down or cut off here.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { type Certificate, digestsOf, type Order } from '../../../../src/lib/protocol/model/certificate.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { newIds } from '../../../held-memory.js'
import { view } from '../../model/evidence-samples.js'
import { Attack, HIDING_LOGS } from '../attack.js'
import { fastWith } from '../finality/votes-with-heights.js'

const DELTA_MS = 50
const ACCEPTORS = [1, 2]

class Story extends Attack {
  #sequence = 0

  constructor(liars = [3, 4]) {
    super({ n: 3 + liars.length, liars, deltaMs: DELTA_MS, rules: HIDING_LOGS })
  }

  next(...keys: string[]): Batch {
    return this.batchWith(4, this.#sequence++, this.cluster.transaction(keys))
  }

  /** Signer 4 lists batches that it never supplies, so that the acceptors read no other log. */
  distract(ids: string[]): void {
    for (const signer of ACCEPTORS) {
      this.cluster.inject(4, signer, { type: 'sync', executed: 1000, digest: 'ab'.repeat(32), from: 0 })
      const from = present(this.cluster.signers[signer], 'a signer').components.logSync.cursorOf(4)
      this.cluster.inject(4, signer, { type: 'page', from, ids, executed: from + ids.length, pruned: 0 })
    }
  }

  /** Builds the ORDER of a fast certificate's votes, which need not be decisive. */
  orderOf(batch: Batch, certificate: Certificate): Order {
    if (certificate.type !== 'fast') throw new Error('there are no votes')
    const { votes } = certificate
    const tally = tallyOf(batch.keys, countedViews(votes), present(this.cluster.signers[0], 'a signer').journal.logs)
    if (!tally || 'behindOn' in tally) throw new Error('the votes do not count together')
    return this.forged(batch, slowValue(tally, this.cluster.manifest), { type: 'votes', votes })
  }
}

/**
 * Signer 0 executes U without B. Its INQUIRE about V makes the acceptors forward a NOTICE for B,
 * before they get the ORDER that leaves out U. Returns whether that ORDER gets a certificate.
 */
function certifiesAfterForwardedNotice({ history = 0, isPostponed = false }): boolean {
  const story = new Story()
  const { cluster, honest } = story
  for (let i = 0; i < history; i++) {
    const old = story.next('k')
    story.arrive(old, honest)
    const votes = present(cluster.signers[0]?.journal.get(old.id)?.vote, 'a vote').view
    story.give(fastWith(story, old, [0, 1, 3, 4], votes), honest)
  }
  assert.is(cluster.orderAt(2).length, history)
  cluster.run(cluster.manifest.timing.reachBackMs + 1)
  const earlier = view([], history > 0 ? [['k', history]] : [])
  const [v, u] = [story.next('j'), story.next('k')]
  const b = story.batchWith(3, 0, cluster.transaction(['j', 'k']))
  story.arrive(v, honest)
  story.arrive(u, [0, 1])
  story.arrive(b, isPostponed ? honest : ACCEPTORS)
  story.arrive(u, [2])
  story.give(fastWith(story, u, [0, 1, 3, 4], earlier), [0])
  assert.ok(cluster.orderAt(0).includes(u.id))
  story.distract(isPostponed ? [u.id, ...newIds(15)] : newIds(1))
  const order = story.orderOf(b, fastWith(story, b, [1, 2, 3, 4], { ...earlier, pending: [v.id] }))
  assert.equal(order.value.predecessors, [v.id])
  const round = { type: 'order', ...digestsOf(cluster.manifest, order) } as const
  for (const signer of ACCEPTORS)
    cluster.inject(3, signer, { type: 'notice', batchId: b.id, ballot: 0, heights: new Map(), round })
  cluster.inject(4, 0, { type: 'have', batch: v, certificate: story.fast(v, [0, 1, 3, 4]) })
  cluster.run(2 * DELTA_MS)
  assert.ok(cluster.sentOf('notice', b.id).some(({ to }) => to === 0))
  story.order(order, ACCEPTORS, 3 * DELTA_MS)
  return story.certified(order) !== undefined
}

test('GUARD-32: the response to a forwarded NOTICE does not wait to be vouched for', () => {
  assert.not.ok(certifiesAfterForwardedNotice({ isPostponed: true }))
})

for (const history of [0, 64 * 5 + 20])
  test(`GUARD-4: a NOTICE that came before its batch is answered again, after ${history} batches on its key`, () => {
    assert.not.ok(certifiesAfterForwardedNotice({ history }))
  })

for (const sendsLock of [false, true])
  test(`GUARD-31: an objection stays in force ${sendsLock ? 'after' : 'without'} a doubtful copy from its sender`, () => {
    const story = new Story()
    const { cluster, honest } = story
    const { reachBackMs, hopTimeoutMs } = cluster.manifest.timing
    const [first, second, u] = [story.next('k'), story.next('k'), story.next('k')]
    const b = story.batch(3, [4])
    story.distract(newIds(1))
    for (const batch of [first, second]) story.arrive(batch, honest)
    const ofFirst = story.fast(first, [0, 1, 3, 4])
    story.give(ofFirst, [0])
    story.give(fastWith(story, second, [0, 1, 3, 4], view([first.id])), [0])
    cluster.run(reachBackMs + 1)
    story.arrive(u, [2])
    story.arrive(b, honest)
    story.arrive(u, [0, 1])
    if (sendsLock) {
      // Only the vote of signer 0 gives the height 2. It sends this lock in response to TIMEOUT.
      story.give(fastWith(story, b, [0, 1, 3, 4], view([first.id, second.id].sort())), [0])
      for (const signer of ACCEPTORS) cluster.cut(3, signer)
      cluster.run(hopTimeoutMs + DELTA_MS)
      for (const signer of ACCEPTORS) cluster.join(3, signer)
      assert.ok(cluster.sentOf('certificate', b.id).some(({ from, to }) => from === 0 && to === 1))
    }
    story.give(fastWith(story, b, [0, 1, 3, 4], view([], [['k', 2]])), [0])
    assert.equal(cluster.orderAt(0), [first.id, second.id, b.id])
    // The acceptors can count the votes of this ORDER before those of either certificate.
    const order = story.orderOf(b, fastWith(story, b, [1, 2, 3, 4], view([second.id, u.id].sort(), [['k', 1]])))
    story.order(order, ACCEPTORS, 3 * DELTA_MS)
    // The INQUIRE about this certificate gets the third report from signer 0.
    const { value } = present(cluster.signers[0]?.journal.get(first.id)?.committed, 'a decision')
    const items = [{ batchId: first.id, valueDigest: valueDigest(cluster.manifest.clusterId, value) }]
    for (const signer of ACCEPTORS) {
      cluster.inject(4, signer, { type: 'have', batch: first, certificate: ofFirst })
      for (const liar of [3, 4]) cluster.inject(liar, signer, { type: 'finals', items })
    }
    cluster.run(3 * DELTA_MS)
    assert.equal(cluster.orderAt(1), [first.id])
    assert.not.ok(story.certified(order))
  })

for (const listsItself of [false, true])
  test(`GUARD-11: uncounted votes forbid a value that ${listsItself ? 'lists' : 'omits'} its own batch`, () => {
    const story = new Story([3, 4, 5])
    const { cluster, honest } = story
    const [first, u, b] = [story.next('k'), story.next('k'), story.batch(3, [4])]
    story.distract(newIds(1))
    story.arrive(first, honest)
    story.give(story.fast(first, [0, 1, 3, 4, 5]), [0])
    cluster.run(cluster.manifest.timing.reachBackMs + 1)
    for (const batch of [b, u]) story.arrive(batch, honest)
    story.give(fastWith(story, b, [0, 1, 3, 4, 5], view([], [['k', 1]])), [0])
    assert.equal(cluster.orderAt(0), [first.id, b.id])
    for (const signer of ACCEPTORS) cluster.cut(3, signer)
    story.prepare(b, 1, ACCEPTORS)
    // Three of six signers can force a value that nobody has accepted.
    const predecessors = [first.id, u.id, ...(listsItself ? [b.id] : [])].sort()
    const proof = { type: 'votes', votes: story.votes(b, [1, 2, 3, 4, 5]) } as const
    const accepted = story.forged(b, { base: new Map(), predecessors, tallies: null }, proof)
    const order = story.orderOfPromises(b, 1, [], { accepted })
    assert.equal(order.value.predecessors, predecessors)
    story.order(order, ACCEPTORS, 3 * DELTA_MS)
    assert.not.ok(story.certified(order))
  })

test.run()
