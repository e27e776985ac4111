// runs in CI
/**
 * The synchrony guard relies on objections: a signer answers a NOTICE or an INQUIRE with the
 * certificate that contradicts it. In each attack here, such an objection is never sent or not
 * heard in time. Messages between honest signers take less than Δ, and at most f_s signers are
 * Byzantine or down at any moment.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { type Certificate, digestsOf } from '../../../../src/lib/protocol/model/certificate.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { newIds } from '../../../held-memory.js'
import { view } from '../../model/evidence-samples.js'
import { Attack } from '../attack.js'
import { fastWith } from '../finality/votes-with-heights.js'
import { HOP_MS } from '../small-cluster.js'

const test = suite('lost objections')
const DELTA_MS = 50

/** Runs the attack with and without the rule. `story` returns whether the attack succeeded. */
function attack(rule: keyof Rules, end: string, story: (rules: Partial<Rules>) => boolean): void {
  test(`without ${rule}: ${end}`, () => assert.ok(story({ [rule]: false })))
  test(`with ${rule}, this fails: ${end}`, () => assert.not.ok(story({})))
}

/** Runs until all honest signers have executed the batch, which they must do without help. */
function awaitExecution(story: Attack, { id }: Batch): void {
  assert.ok(story.cluster.runUntil(() => story.honest.every((signer) => story.cluster.orderAt(signer).includes(id))))
}

/** Signer 4 commits a value that is then replaced. Its links open some time after its restart. */
function forksAfterRestart(rules: Partial<Rules>, linkDelayMs: number): boolean {
  // A later rollback must not hide that the signer has executed the replaced value.
  const story = new Attack({ n: 7, liars: [5, 6], deltaMs: DELTA_MS, rules: { ...rules, replacementsTaken: false } })
  const [u, b] = [story.batch(5), story.batch(6, [5])]
  const [all, others] = [
    [...story.honest, 5, 6],
    [0, 1, 2, 3],
  ]
  story.arrive(u, [0, 1])
  story.arrive(b, story.honest)
  story.arrive(u, [2, 3, 4])
  // Only signer 4 learns that B follows U. It cannot execute B, because U is undecided.
  const behind = story.orderOfVotes(b, story.votes(b, all, [u]))
  story.order(behind, [1, 2, 3, 4], 3 * DELTA_MS)
  story.give(story.certified(behind), [4])
  assert.is(story.committed(b)[4], u.id)
  story.cluster.crash(4)
  story.prepare(b, 1, others)
  for (const order of [story.orderOfPromises(b, 1, []), story.orderOfVotes(u, story.votes(u, all))]) {
    story.order(order, others, 3 * DELTA_MS)
    story.give(story.certified(order), others)
  }
  assert.equal(story.cluster.orderAt(0), [b.id, u.id])
  // Hide the other signers during the restart, so that signer 4 starts without links.
  const { signers } = story.cluster
  const running = [...signers]
  signers.fill(undefined)
  story.cluster.restart(4)
  for (const other of [...others, 5, 6]) signers[other] = running[other]
  story.isHeld = ({ from, to }) => from === 4 || to === 4
  story.cluster.run(linkDelayMs)
  story.isHeld = () => false
  for (const other of [...others, 5, 6]) story.cluster.join(4, other)
  awaitExecution(story, u)
  return story.fork(b, u)
}

attack('unexecutedRechecked', 'a signer keeps a replaced value that it had committed but not executed', (rules) =>
  forksAfterRestart(rules, 0),
)

attack('quorumAwaited', 'a restarted signer takes silence for consent before it has any link', (rules) =>
  forksAfterRestart(rules, 3 * DELTA_MS),
)

attack('inquiryWarned', 'a restarted signer executes a fast certificate that became void in its absence', (rules) => {
  // A rollback would repair the fork afterwards (GUARD-41).
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS, rules: { ...rules, replacementsTaken: false } })
  story.delayOf = () => DELTA_MS - 1
  const [u, b] = [story.batch(4), story.batch(5)]
  story.arrive(u, [0, 1, 3])
  const hidden = story.fast(u, [0, 1, 3, 4, 5])
  story.cluster.crash(3)
  story.arrive(b, [0, 1, 2])
  story.arrive(u, [2])
  // The others execute B without U, and then hold no NOTICE for it any more.
  const alone = story.orderOfVotes(b, story.votes(b, [0, 1, 2, 4, 5]))
  story.order(alone, [0, 1, 2], 3 * DELTA_MS)
  story.give(story.certified(alone), [0, 1, 2])
  assert.equal(story.cluster.orderAt(0), [b.id])
  story.cluster.restart(3)
  story.give(hidden, [3])
  awaitExecution(story, b)
  return story.fork(b, u)
})

/**
 * Signer 3 restarts with a void certificate, and gets NOTICE messages for the voiding batch, which
 * it lacks. Before them, an attacker shows the certificate of that batch `mentions` times. After
 * them, it announces `invented` batches.
 */
function commitsVoidCertificate(mentions: number, sequence: number, invented = 0): boolean {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS })
  const { cluster } = story
  story.delayOf = () => DELTA_MS - 1
  const [u, b] = [story.batch(4), story.batchWith(5, sequence, cluster.transaction(['k']))]
  story.arrive(u, [0, 1, 3])
  const hidden = story.fast(u, [0, 1, 3, 4, 5])
  cluster.crash(3)
  story.arrive(b, [0, 1, 2])
  cluster.run(cluster.manifest.timing.sequenceWaitMs)
  story.arrive(u, [2])
  const alone = story.orderOfVotes(b, story.votes(b, [0, 1, 2, 4, 5]))
  story.order(alone, [0, 1, 2], 3 * DELTA_MS)
  const certificate = story.certified(alone)
  assert.ok(certificate)
  cluster.restart(3)
  for (let i = 0; i < mentions; i++) cluster.inject(4, 3, { type: 'certificate', certificate })
  if (invented > 0) {
    // With a fourth log, the signer has caught up and sends no INQUIRE.
    cluster.inject(4, 3, { type: 'page', from: 0, ids: [], executed: 0, pruned: 0 })
    cluster.run(DELTA_MS)
    const round = { type: 'order', ...digestsOf(cluster.manifest, alone) } as const
    for (const batchId of newIds(invented))
      cluster.inject(4, 3, { type: 'notice', batchId, ballot: 0, heights: new Map(), round })
    cluster.run(2 * DELTA_MS)
  }
  story.give(hidden, [3])
  cluster.run(6 * DELTA_MS)
  return cluster.orderAt(3).includes(u.id)
}

test('the batch of a NOTICE is fetched from its sender, although an attacker was asked first', () => {
  assert.not.ok(commitsVoidCertificate(1, 0))
})

test('the batch of a NOTICE does not wait for earlier batches of its root signer', () => {
  assert.not.ok(commitsVoidCertificate(0, 5))
})

test('GUARD-6: NOTICE messages for invented batches do not displace that of an honest signer', () => {
  assert.not.ok(commitsVoidCertificate(0, 5, 16_384))
})

attack('noticeAnsweredAgain', 'signers that restart in turn get no second answer to their NOTICE', (rules) => {
  const story = new Attack({ n: 6, liars: [4, 5], deltaMs: DELTA_MS, rules })
  const [u, b] = [story.batch(4), story.batch(5)]
  story.delayOf = () => DELTA_MS - 1
  story.arrive(u, [0, 1, 3])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  const behind: Certificate = { type: 'fast', epoch: 0, batchId: b.id, votes: story.votes(b, [0, 1, 3, 4, 5], [u]) }
  story.give(behind, [3])
  assert.is(story.committed(b)[3], u.id)
  const alone = story.orderOfVotes(b, story.votes(b, [0, 1, 2, 4, 5]))
  for (const signer of [0, 1, 2]) {
    // The signer crashes while the answer to its NOTICE is in flight.
    story.order(alone, [signer], DELTA_MS)
    story.cluster.crash(signer)
    story.cluster.restart(signer)
    story.order(alone, [signer], 2 * DELTA_MS)
  }
  story.give(story.certified(alone), [0])
  return story.cluster.runUntil(() => story.disagree(b), 3 * DELTA_MS)
})

attack('objectionsReadAtOnce', 'a false log makes signers postpone the answer to their NOTICE', (rules) => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, rules })
  const { cluster } = story
  const [u, b] = [story.batch(3), story.batch(4)]
  story.arrive(u, [2])
  story.arrive(b, story.honest)
  story.arrive(u, [0, 1])
  story.give(story.fast(b, [0, 1, 3, 4]), [0])
  assert.equal(cluster.orderAt(0), [b.id])
  // With 16 missing batches, a signer asks for attestations, which the Byzantine signers withhold.
  const ids = [b.id, ...newIds(15)]
  for (const signer of [1, 2]) {
    cluster.inject(3, signer, { type: 'sync', executed: ids.length, digest: b.id, from: 0 })
    cluster.inject(3, signer, { type: 'page', from: 0, ids, executed: ids.length, pruned: 0 })
  }
  const behind = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4], [u]))
  story.order(behind, [1, 2], 3 * DELTA_MS)
  story.give(story.certified(behind), [1, 2])
  return cluster.runUntil(() => story.disagree(b), 3 * cluster.manifest.timing.hopTimeoutMs)
})

attack('unevaluatedKept', 'votes that decide nothing displace a certificate that cannot be evaluated yet', (rules) => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, rules })
  const { cluster } = story
  story.delayOf = () => DELTA_MS - 1
  const [w, u] = [
    story.batchWith(3, 0, cluster.transaction(['j'])),
    story.batchWith(3, 1, cluster.transaction(['j', 'k'])),
  ]
  const b = story.batch(4)
  // Only signer 0 executes W, so the others cannot evaluate its vote on U, which covers W by height.
  story.arrive(w, story.honest)
  story.give(story.fast(w, [0, 1, 3, 4]), [0])
  story.isHeld = ({ message }) => message.type === 'page'
  cluster.run(cluster.manifest.timing.reachBackMs + 1)
  story.isHeld = () => false
  story.arrive(u, [0, 1])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  const votesOnU = (named: string[]) => fastWith(story, u, [0, 1, 3, 4], view(named, [['j', 1]]))
  story.give(votesOnU([]), [0])
  assert.equal(cluster.orderAt(0), [w.id, u.id])
  const alone = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  story.order(alone, [1, 2], 2 * DELTA_MS - 1)
  // Signer 0 has just objected. These votes suggest that U follows B in any case.
  story.give(votesOnU([b.id]), [1, 2])
  cluster.run(HOP_MS)
  story.give(story.certified(alone), [1, 2])
  return story.fork(b, u)
})

attack(
  'voidingLocksInquired',
  'a replaced certificate of one batch voids the final certificate of another',
  (rules) => {
    const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, rules })
    const [u, b] = [story.batch(3), story.batch(4, [3])]
    story.arrive(u, [0, 1])
    story.arrive(b, story.honest)
    story.arrive(u, [2])
    // Ballot 0 certifies in secret that B has no predecessor, and ballot 1 that B follows U.
    const alone = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
    story.order(alone, [1, 2], 3 * DELTA_MS)
    const replaced = story.certified(alone)
    story.prepare(b, 1, story.honest)
    const later = story.orderOfPromises(b, 1, [u])
    story.order(later, [0, 2], 3 * DELTA_MS)
    story.give(story.certified(later), [0])
    assert.is(story.committed(b)[0], u.id)
    story.give(story.fast(u, [0, 1, 3, 4]), [0])
    assert.is(story.committed(u)[0], '')
    // Signers 1 and 2 disregard the fast certificate of U with which signer 0 objects.
    story.give(replaced, [1, 2])
    const behind = story.orderOfVotes(u, story.votes(u, [1, 2, 3, 4], [b]))
    story.order(behind, [1, 2], 5 * DELTA_MS)
    story.give(story.certified(behind), [1])
    return story.disagree(u)
  },
)

test('a signer that has lost its records does not vote on a batch that a restart reopens', () => {
  const story = new Attack({ n: 7, liars: [5, 6], deltaMs: DELTA_MS })
  const { cluster } = story
  const [u, b] = [story.batch(5), story.batch(6)]
  story.arrive(u, story.honest)
  story.arrive(b, [0, 1, 2, 3])
  const votes = cluster.recordsOf(4, 'vote')
  cluster.crash(4)
  // Recovery fetched B before U, so a vote on B would contradict the recovered vote on U.
  cluster.records[4]?.splice(
    0,
    Number.POSITIVE_INFINITY,
    { type: 'loss' },
    { type: 'batch', batch: b },
    { type: 'batch', batch: u },
    ...votes,
    {
      type: 'certificate',
      certificate: { type: 'fast', epoch: 0, batchId: b.id, votes: story.votes(b, [0, 1, 2, 3, 5, 6], [u]) },
    },
    { type: 'return', initiator: 4, next: 4 },
  )
  cluster.restart(4)
  assert.ok(cluster.signers[4]?.journal.undecided.has(b.id))
  assert.equal(cluster.recordsOf(4, 'vote'), votes)
})

test.run()
