/**
 * Signer 0 executes a batch, and the others decide it again while signer 0 is down, cut off or
 * frozen. Signer 4 is Byzantine, so at most f_s of the five signers are faulty at any moment.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import type { Certificate, Order } from '../../../../src/lib/protocol/model/certificate.js'
import { findVoteContradiction } from '../../../../src/lib/protocol/model/evidence.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { view } from '../../model/evidence-samples.js'
import { Attack, HIDING_LOGS } from '../attack.js'
import { executesOnKey, fastWith, propose, voteOf } from '../finality/votes-with-heights.js'
import { change } from '../membership/eviction.js'
import { HOP_MS } from '../small-cluster.js'

const test = suite('rollbacks')
const DELTA_MS = 50
const OTHERS = [1, 2, 3]
const AT_HEIGHT_1 = view([], [['k', 1]])

/** The order in a signer's log. Unlike `orderAt`, it also covers a restart after a rollback. */
const logAt = ({ cluster }: Attack, signer: number) => cluster.signers[signer]?.journal.logs.from(0) ?? []
const hasRolledBack = ({ cluster }: Attack) => cluster.recordsOf(0, 'forget').length > 0

/** Returns two batches of which B wins a tie. */
function start(): { story: Attack; a: Batch; b: Batch } {
  const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
  const [b, a] = [story.batch(4), story.batch(4)].sort((x, y) => (x.id < y.id ? -1 : 1))
  assert.ok(a && b)
  return { story, a, b }
}

/** Signer 0 alone executes A, and then names it by a height in its vote on B. */
function executeAlone() {
  const { story, a, b } = start()
  story.arrive(a, [0, 1, 2])
  story.arrive(b, OTHERS)
  story.arrive(a, [3])
  story.give(story.fast(a, [0, 1, 2, 4]), [0])
  propose(story, b, [0], AT_HEIGHT_1)
  assert.equal([logAt(story, 0), voteOf(story, 0, b)], [[a.id], AT_HEIGHT_1])
  return { story, a, b }
}

/** Runs the slow path without signer 0. The Byzantine signer votes that `earlier` came first. */
function certify(story: Attack, batch: Batch, earlier: Batch[] = []): Certificate {
  const order = story.orderOfVotes(batch, story.votes(batch, [...OTHERS, 4], earlier))
  story.order(order, OTHERS, 3 * DELTA_MS)
  const certificate = story.certified(order)
  assert.ok(certificate)
  return certificate
}

function assertCommonOrder(story: Attack, ...batches: Batch[]): void {
  const expected = batches.map(({ id }) => id)
  story.cluster.runUntil(() => story.honest.every((signer) => `${logAt(story, signer)}` === `${expected}`))
  for (const signer of story.honest) assert.equal(logAt(story, signer), expected, `signer ${signer}`)
}

/** Closes the links of signer 0, and returns the function that opens them again. */
function cutOff({ cluster }: Attack, others: readonly number[]): () => void {
  for (const other of others) cluster.cut(0, other)
  return () => {
    for (const other of others) cluster.join(0, other)
  }
}

/** The ways in which signer 0 can miss a ballot. Each returns the function that brings it back. */
const ABSENCES: Record<string, (story: Attack) => () => void> = {
  down({ cluster }) {
    cluster.crash(0)
    return () => cluster.restart(0)
  },
  'cut off': (story) => cutOff(story, OTHERS),
  'frozen, and its links keep the messages'(story) {
    const frozen = story.cluster.signers[0]
    const first = story.cluster.sent.length
    story.cluster.signers[0] = undefined
    return () => {
      story.cluster.signers[0] = frozen
      // Without a SYNC, the others cannot tell that signer 0 is back.
      story.isHeld = ({ message }) => message.type === 'sync' && !hasRolledBack(story)
      for (const { from, to, message } of story.cluster.sent.slice(first))
        if (to === 0 && from !== 4) story.cluster.inject(from, 0, message)
    }
  },
  'frozen, and its links drop the messages'({ cluster }) {
    const frozen = cluster.signers[0]
    cluster.signers[0] = undefined
    return () => {
      cluster.signers[0] = frozen
    }
  },
}

for (const [name, leave] of Object.entries(ABSENCES)) {
  test(`a signer returns to the common order after it was ${name}`, () => {
    const { story, a, b } = executeAlone()
    const comeBack = leave(story)
    for (const certificate of [certify(story, a, [b]), certify(story, b)]) story.give(certificate, OTHERS)
    assert.equal(logAt(story, 1), [b.id, a.id])
    comeBack()
    assertCommonOrder(story, b, a)
  })

  test(`a key goes on although a vote names a rolled-back height, after its signer was ${name}`, () => {
    const { story, a, b } = executeAlone()
    const comeBack = leave(story)
    story.give(certify(story, a, [b]), OTHERS)
    comeBack()
    assert.ok(executesOnKey(story))
    assert.ok(hasRolledBack(story))
    assert.equal(logAt(story, 0), logAt(story, 1))
  })
}

test('a signer that was cut off rolls back a batch that a later one omits, although nobody replaces it', () => {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS })
  const [a, b] = [story.batch(4), story.batch(4)]
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3])
  const comeBack = cutOff(story, OTHERS)
  story.give(story.fast(a, [0, 1, 2, 4, 5]), [0])
  story.cluster.run(3 * DELTA_MS)
  assert.equal(logAt(story, 0), [a.id])
  const order = story.orderOfVotes(b, story.votes(b, [...OTHERS, 4, 5], []))
  story.order(order, OTHERS, 3 * DELTA_MS)
  story.give(story.certified(order), OTHERS)
  story.cluster.run(3 * DELTA_MS)
  assert.equal(logAt(story, 1), [b.id])
  comeBack()
  story.cluster.runUntil(() => logAt(story, 0).includes(b.id))
  assert.equal(logAt(story, 0), [b.id])
})

/** Signer 0 is cut off and commits A, which waits for W. The others decide B, and it returns. */
function commitBehindW(isOmitted: boolean) {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS })
  const [w, a, b] = [story.batch(5), story.batch(4), story.batch(4)]
  story.arrive(w, story.honest)
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3])
  const comeBack = cutOff(story, OTHERS)
  story.give(fastWith(story, a, [0, 1, 2, 4, 5], view([w.id])), [0])
  story.cluster.run(3 * DELTA_MS)
  assert.is(story.committed(a)[0], w.id)
  const order = story.orderOfVotes(b, story.votes(b, [...OTHERS, 4, 5], isOmitted ? [w] : [w, a]))
  story.order(order, OTHERS, 3 * DELTA_MS)
  story.give(story.certified(order), OTHERS)
  comeBack()
  assert.ok(story.cluster.runUntil(() => story.committed(b)[0] !== undefined))
  return { story, w, a, b }
}

test('a signer that was cut off does not execute a committed batch that a later one omits', () => {
  const { story, w, b } = commitBehindW(true)
  story.give(story.fast(w, [0, ...OTHERS, 4]), story.honest)
  story.cluster.run(10 * DELTA_MS)
  assert.equal(logAt(story, 0), [w.id, b.id])
  assert.not.ok(hasRolledBack(story))
})

test('a signer that was cut off keeps a committed batch that a later one lists', () => {
  const { story, w, a } = commitBehindW(false)
  assert.is(story.committed(a)[0], w.id)
  assert.equal(story.cluster.recordsOf(0, 'certificate').length, 2)
})

/** W arrives first everywhere. The Byzantine signer 5 coordinates ballot 1 of A and of B. */
function startBehindW() {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS })
  const [w, a, b] = [story.batch(5), story.batch(4, [5]), story.batch(4, [5])]
  story.arrive(w, story.honest)
  story.arrive(a, [0, 1, 2])
  /** Leaves the signers the time to inquire about the certificate. */
  const show = (certificate: Certificate | undefined, signers: readonly number[]) => {
    story.give(certificate, signers)
    story.cluster.run(3 * DELTA_MS)
  }
  return { story, w, a, b, show }
}

const executedAt0 = ({ cluster }: Attack) =>
  cluster.done.flatMap(({ signer, effect }) =>
    signer === 0 && effect.type === 'execute' ? effect.executed.batch.id : [],
  )

test('nor does it execute both batches if the omitted one has a slow certificate', () => {
  const { story, w, a, b, show } = startBehindW()
  story.arrive(b, story.honest)
  story.arrive(a, [3])
  const first = story.orderOfVotes(a, story.votes(a, [0, 1, 2, 4, 5], [w]))
  story.order(first, [0, 1, 2], 3 * DELTA_MS)
  const comeBack = cutOff(story, OTHERS)
  story.isHeld = ({ from }) => from === 0
  show(story.certified(first), [0])
  assert.is(story.committed(a)[0], w.id)
  const decide = (batch: Batch, earlier: Batch[], signers: readonly number[]) => {
    story.prepare(batch, 1, OTHERS)
    const order = story.orderOfPromises(batch, 1, earlier)
    story.order(order, OTHERS, 3 * DELTA_MS)
    show(story.certified(order), signers)
  }
  decide(a, [w, b], OTHERS)
  decide(b, [w], story.honest)
  show(story.fast(w, [0, ...OTHERS, 4]), story.honest)
  assert.not.ok(executedAt0(story).includes(a.id))
  story.isHeld = () => false
  comeBack()
  assertCommonOrder(story, w, b, a)
})

test('nor if it reaches the base of the later batch only afterwards', () => {
  const { story, w, a, b, show } = startBehindW()
  const comeBack = cutOff(story, OTHERS)
  const ofW = story.orderOfVotes(w, story.votes(w, [...OTHERS, 4, 5]))
  story.order(ofW, OTHERS, 3 * DELTA_MS)
  show(story.certified(ofW), OTHERS)
  propose(story, b, story.honest, AT_HEIGHT_1)
  story.arrive(a, [3])
  show(fastWith(story, a, [0, 1, 2, 4, 5], view([w.id])), [0])
  assert.is(story.committed(a)[0], w.id)
  const certificate = fastWith(story, b, [...OTHERS, 4, 5], AT_HEIGHT_1)
  assert.ok(certificate.type === 'fast')
  const value = { base: AT_HEIGHT_1.heights, predecessors: [], tallies: { m: 5, inc: new Map([[a.id, 2]]) } }
  const order = story.forged(b, value, { type: 'votes', votes: certificate.votes })
  story.order(order, OTHERS, 3 * DELTA_MS)
  show(story.certified(order), story.honest)
  assert.equal(logAt(story, 1), [w.id, b.id])
  show(story.certified(ofW), [0])
  assert.not.equal(executedAt0(story).sort(), [w.id, a.id, b.id].sort())
  comeBack()
  assertCommonOrder(story, w, b)
})

/** Signer 0 alone executes A. Returns the certificate, and a batch B that most received later. */
function executeFast(story: Attack, a: Batch): { b: Batch; fast: Certificate } {
  const b = story.batch(4)
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3])
  const fast = story.fast(a, [0, 1, 2, 4])
  story.give(fast, [0])
  return { b, fast }
}

for (const [name, leave] of Object.entries(ABSENCES))
  test(`a replacement that was replaced itself rolls nothing back at a signer that was ${name}`, () => {
    const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
    const a = story.batch(4, [1])
    const { b, fast } = executeFast(story, a)
    const comeBack = leave(story)
    const hidden = certify(story, a, [b])
    // Ballot 1 decides the value of the fast certificate again.
    story.give(fast, OTHERS)
    story.helpCoordinator(a, 1, [])
    assert.equal(logAt(story, 1), [a.id])
    comeBack()
    story.isHeld = () => false
    story.cluster.run(4 * story.cluster.manifest.timing.syncIntervalMs)
    assert.ok(executesOnKey(story))
    story.give(hidden, [0])
    assert.not.ok(hasRolledBack(story))
  })

test('a replacement that was replaced itself rolls nothing back if the signer returned before', () => {
  const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
  const a = story.batch(4, [1])
  const { b } = executeFast(story, a)
  const comeBack = cutOff(story, OTHERS)
  const hidden = certify(story, a, [b])
  comeBack()
  assertCommonOrder(story, a, b)
  story.cluster.run(DELTA_MS)
  story.give(hidden, [0])
  assert.not.ok(hasRolledBack(story))
})

test('a signer that is never absent cannot be rolled back through reports of the final value', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster, honest } = story
  const [a, b] = [story.batch(4, [3]), story.batch(3)]
  story.arrive(a, honest)
  story.arrive(b, honest)
  const fast = story.fast(a, [0, 1, 2, 4])
  const order = story.orderOfVotes(a, story.votes(a, [1, 2, 3, 4], [b]))
  story.order(order, [1, 2], 3 * DELTA_MS)
  const hidden = story.certified(order)
  assert.ok(hidden)
  story.give(fast, honest)
  story.prepare(a, 1, [0, 2])
  const again = story.orderOfPromises(a, 1, [], { certificate: fast })
  story.order(again, [0, 2], 3 * DELTA_MS)
  story.give(story.certified(again), [1])
  // Signer 1 reports the value with its late NOTICE. Both Byzantine signers report it too.
  story.prepare(a, 1, [1])
  const items = [{ batchId: a.id, valueDigest: valueDigest(cluster.manifest.clusterId, again.value) }]
  for (const from of [3, 4]) cluster.inject(from, 0, { type: 'finals', items })
  assert.equal(logAt(story, 0), [a.id])
  story.give(hidden, [0])
  assert.not.ok(hasRolledBack(story))
})

/** A reconfiguration has a fast certificate, and a hidden slow one with another value. */
function contestReconfiguration() {
  const liars = [4, 5, 6]
  const story = new Attack({ n: 7, liars, deltaMs: DELTA_MS, rules: HIDING_LOGS })
  const { cluster, honest } = story
  const a = Array.from({ length: 40 }, (_, i) => change(cluster, { type: 'renew', time: i + 1 }).transaction)
    .map((transaction) => story.batchWith(4, 0, transaction))
    .find(({ id }) => treeOf(id, 4, cluster.manifest).permutation[1] === 5)
  assert.ok(a)
  const b = story.batch(5)
  story.arrive(a, honest)
  story.arrive(b, honest)
  const fast = story.fast(a, [...honest, 4, 5])
  const order = story.orderOfVotes(a, story.votes(a, [...OTHERS, ...liars], [b]))
  story.order(order, OTHERS, 3 * DELTA_MS)
  const hidden = story.certified(order)
  assert.ok(hidden)
  return { story, liars, a, fast, hidden }
}

function reportAsFinal({ cluster }: Attack, signers: readonly number[], { batchId, value }: Order): void {
  const items = [{ batchId, valueDigest: valueDigest(cluster.manifest.clusterId, value) }]
  for (const from of signers) cluster.inject(from, 0, { type: 'finals', items })
}

test('nor through the reports that follow a reconfiguration', () => {
  const { story, liars, a, fast, hidden } = contestReconfiguration()
  story.give(fast, story.honest)
  story.prepare(a, 1, story.honest)
  const again = story.orderOfPromises(a, 1, [], { certificate: fast })
  story.order(again, [0, 2, 3], 3 * DELTA_MS)
  // Signer 1 executes the reconfiguration and reports it to all, without a NOTICE.
  story.give(story.certified(again), [1])
  story.cluster.run(2 * DELTA_MS)
  reportAsFinal(story, liars, again)
  assert.equal(logAt(story, 0), [a.id])
  story.give(hidden, [0])
  assert.not.ok(hasRolledBack(story))
})

test('nor while a false log makes it wait for the others to vouch for the latest certificate', () => {
  const { story, liars, a, fast, hidden } = contestReconfiguration()
  const { cluster } = story
  story.prepare(a, 1, OTHERS)
  const again = story.orderOfPromises(a, 1, [], { certificate: fast })
  story.order(again, OTHERS, 3 * DELTA_MS)
  story.give(story.certified(again), [1])
  const ids = [a.id, ...Array.from({ length: 15 }, (_, i) => `${10 + i}`.repeat(32))]
  cluster.inject(4, 0, { type: 'sync', executed: ids.length, digest: '00'.repeat(32), from: 0 })
  cluster.inject(4, 0, { type: 'page', from: 0, ids, executed: ids.length, pruned: 0 })
  cluster.run(HOP_MS)
  // Signer 1's certificate and report have arrived. After the PREPARE, no certificate is postponed.
  reportAsFinal(story, liars, again)
  story.prepare(a, 1, [0], 0)
  story.give(fast, [0])
  assert.equal(logAt(story, 0), [a.id])
  story.give(hidden, [0])
  assert.not.ok(hasRolledBack(story))
})

test('a signer that verifies its log rolls back as soon as it holds a replacement', () => {
  const { story, a, b } = executeAlone()
  story.cluster.crash(0)
  const replacement = certify(story, a, [b])
  story.isHeld = ({ to }) => to === 0
  story.cluster.restart(0)
  story.give(replacement, [0])
  assert.equal(logAt(story, 0), [])
})

test('a committed batch that is not executed takes the value that replaced it during a partition', () => {
  const { story, a, b } = start()
  const w = story.batch(4)
  story.arrive(w, story.honest)
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3])
  story.give(fastWith(story, a, [0, 1, 2, 4], view([w.id])), [0])
  assert.is(story.committed(a)[0], w.id)
  const comeBack = cutOff(story, OTHERS)
  story.give(certify(story, a, [w, b]), OTHERS)
  comeBack()
  story.cluster.run(10 * DELTA_MS)
  assert.not.ok(story.disagree(a))
  assert.ok(executesOnKey(story))
  assert.not.ok(hasRolledBack(story))
})

/** Signer 0 executes the cycle A, B. A new ballot changes the tallies of B, which then wins. */
function replaceTallies(leave: (story: Attack) => () => void, beforeCommit = (_story: Attack, _b: Batch) => {}): void {
  const story = new Attack({ n: 7, liars: [5, 6], deltaMs: DELTA_MS })
  const [b, a] = [story.batch(5, [6]), story.batch(6, [5])].sort((x, y) => (x.id < y.id ? -1 : 1))
  assert.ok(a && b)
  const others = [1, 2, 3, 4]
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3, 4])
  const ofA = story.orderOfVotes(a, story.votes(a, [...others, 5, 6], [b]))
  const ofB = story.orderOfVotes(b, story.votes(b, [0, ...others, 5, 6], [a]))
  story.order(ofA, story.honest, 0)
  story.order(ofB, [0, 1, 2, 3], 3 * DELTA_MS)
  story.give(story.certified(ofA), story.honest)
  story.isHeld = ({ from }) => from === 0
  story.give(story.certified(ofB), [0])
  const comeBack = leave(story)
  assert.equal(logAt(story, 0), [a.id, b.id])
  story.prepare(b, 1, others)
  const again = story.orderOfPromises(b, 1, [a])
  story.order(again, others, 3 * DELTA_MS)
  beforeCommit(story, b)
  story.give(story.certified(again), others)
  story.isHeld = () => false
  comeBack()
  assertCommonOrder(story, b, a)
  assert.equal(story.cluster.recordsOf(0, 'forget'), [{ type: 'forget', stands: 0 }])
}

test('a replacement that changes only the tallies of a cycle rolls back the whole cycle', () =>
  replaceTallies((story) => cutOff(story, [1, 2, 3, 4])))

test('a signer that announces a ballot and hears nothing else still gets the replacement', () =>
  replaceTallies(
    (story) => {
      story.isHeld = ({ from, to, message }) => to === 0 || (from === 0 && message.type === 'certificate')
      return () => {}
    },
    (story, b) => story.prepare(b, 1, [0]),
  ))

test('a rebuilt view is signed at once, and lists no later arrival', () => {
  const { story, a, b } = start()
  const { cluster } = story
  // Signer 0 receives A first, but does not vote on it, so the archive keeps no view of A.
  propose(story, a, [0], view([], [['k', 5000]]))
  story.arrive(b, story.honest)
  story.arrive(a, OTHERS)
  story.give(story.fast(b, [...OTHERS, 4]), story.honest)
  story.give(fastWith(story, a, [...OTHERS, 4], view([b.id])), [0])
  assert.equal([logAt(story, 0), voteOf(story, 0, b)?.pending], [[b.id, a.id], [a.id]])
  // A later batch moves A to the archive.
  const later = cluster.propose(1, ['j'])
  assert.ok(cluster.runUntil(() => logAt(story, 0).includes(later.id)))
  cluster.crash(0)
  assert.ok(cluster.runUntil(() => cluster.sentOf('notice', a.id).length > 0))
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => hasRolledBack(story)))
  const known = cluster.signers[0]?.journal.get(a.id)
  assert.ok(known?.isForgotten)
  propose(story, a, [0], view())
  // In a snapshot, an unsigned rebuilt view would pass for the one from the arrival.
  assert.ok(cluster.runUntil(() => !known.isForgotten))
  assert.equal(voteOf(story, 0, a), AT_HEIGHT_1)
  assert.is(contradictionAt0(story, a, b), undefined)
  assert.ok(executesOnKey(story))
})

test('a vote on a batch that is committed again after a rollback lists the earlier arrivals', () => {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS })
  const { cluster } = story
  const [b, a] = [story.batch(5), story.batch(4, [5])]
  story.arrive(b, story.honest)
  story.arrive(a, OTHERS)
  // Signer 0 alone executes B and A, without a vote on A. A later batch moves A to the archive.
  propose(story, a, [0], view([], [['k', 5000]]))
  story.give(story.fast(b, [0, ...OTHERS, 4]), [0])
  story.give(fastWith(story, a, [...OTHERS, 4, 5], view([b.id])), [0])
  const later = story.batchWith(5, 1, cluster.transaction(['j']))
  story.arrive(later, story.honest)
  story.give(story.fast(later, [0, ...OTHERS, 4]), story.honest)
  assert.equal([logAt(story, 0), cluster.recordsOf(0, 'vote').length], [[b.id, a.id, later.id], 2])
  cluster.crash(0)
  story.order(story.orderOfVotes(b, story.votes(b, [...OTHERS, 4, 5])), OTHERS)
  story.prepare(a, 1, OTHERS)
  const order = story.orderOfPromises(a, 1, [b])
  story.order(order, OTHERS, 3 * DELTA_MS)
  story.give(story.certified(order), OTHERS)
  cluster.restart(0)
  assert.ok(
    cluster.runUntil(
      () => hasRolledBack(story) && story.committed(a)[0] === b.id && !cluster.signers[0]?.isVerifyingLog,
    ),
  )
  assert.ok(!logAt(story, 0).includes(b.id) && cluster.signers[0]?.journal.get(a.id)?.isForgotten)
  story.prepare(a, 1, [0])
  assert.is(contradictionAt0(story, a, b), undefined)
  assert.equal(voteOf(story, 0, a), view([b.id]))
})

test('a restated view keeps the order of arrival when the records of the arrivals are pruned', () => {
  const story = new Attack({ n: 6, liars: [5], deltaMs: DELTA_MS })
  const { cluster } = story
  const batches = [0, 1, 2].map((sequence) => story.batchWith(5, sequence, cluster.transaction(['k'])))
  const [w, a, b] = batches
  assert.ok(w && a && b)
  // Signer 0 alone executes the three batches, and names the earlier ones by their heights.
  story.isHeld = ({ from }) => from === 0
  for (const [height, batch] of batches.entries()) {
    story.arrive(batch, [1, 2, 3, 4])
    propose(story, batch, [0], height === 0 ? view() : view([], [['k', height]]))
    const earlier = batches.slice(0, height).map(({ id }) => id)
    story.give(fastWith(story, batch, [1, 2, 3, 4, 5], view(earlier.sort())), [0])
  }
  assert.equal([logAt(story, 0), voteOf(story, 0, a)], [[w.id, a.id, b.id], AT_HEIGHT_1])
  const signer = cluster.signers[0]
  assert.ok(signer)
  const { journal, components } = signer
  journal.apply({ type: 'forget', stands: 0 })
  journal.batches.prepareRecordDeletion(journal.recordCount, [])
  const restated = [a, b].map(({ id }) => {
    const known = journal.get(id)
    assert.ok(known?.vote && !known.records)
    return components.finality.recovery?.restate(known, known.vote.view)
  })
  assert.equal(restated, [view([w.id]), view([w.id, a.id].sort())])
})

test('votes with equal heights from before and after a rollback do not contradict each other', () => {
  const { story, a, b } = executeAlone()
  story.cluster.crash(0)
  for (const certificate of [certify(story, a, [b]), certify(story, b)]) story.give(certificate, OTHERS)
  story.cluster.restart(0)
  assertCommonOrder(story, b, a)
  const next = story.batchWith(4, 1, story.cluster.transaction(['k']))
  propose(story, next, [0], AT_HEIGHT_1)
  assert.equal(voteOf(story, 0, next), view([a.id], [['k', 1]]))
  assert.is(contradictionAt0(story, b, next), undefined)
})

function contradictionAt0(story: Attack, ...batches: [Batch, Batch]): string | undefined {
  const [one, other] = batches.map((batch) => {
    const signed = voteOf(story, 0, batch)
    assert.ok(signed)
    return { batch, view: signed }
  })
  assert.ok(one && other)
  return findVoteContradiction(story.cluster.manifest, one, other)
}

test.run()
