// runs in CI
/**
 * A Byzantine root signer makes most signers accept three batches in a cycle, and the others the
 * opposite cycle. It then stays silent, so every ballot needs one of the others (NACK-5 to NACK-7).
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { HOP_MS } from '../small-cluster.js'

const test = suite('concessions')
const DELTA_MS = 50

function buildOppositeCycles(n: number, deltaMs: number, refusalsConceded = true) {
  const liar = n - 1
  const story = new Attack({ n, liars: [liar], deltaMs, rules: { refusalsConceded } })
  const { cluster, honest } = story
  const { quorum, asyncByzantineBound } = cluster.manifest
  const threshold = n - quorum + asyncByzantineBound
  const [a, b, c] = [story.batch(liar, [1]), story.batch(liar, [2]), story.batch(liar, [3])]
  const [forwards, backwards] = [honest.filter((signer) => signer % 2 === 0), honest.filter((signer) => signer % 2)]
  for (const batch of [a, b, c]) story.arrive(batch, forwards)
  for (const batch of [c, b, a]) story.arrive(batch, backwards)
  /** The voters of `fewer` are one too few for a predecessor, unless the Byzantine vote agrees. */
  const after = (batch: Batch, predecessor: Batch, more: number[], fewer: number[]) => {
    const voters = [...more.slice(0, quorum - 1 - threshold), ...fewer.slice(0, threshold), liar]
    const order = story.orderOfVotes(batch, story.votes(batch, voters, [predecessor]))
    assert.equal(order.value.predecessors, [predecessor.id])
    return order
  }
  const cycle = [after(a, b, forwards, backwards), after(b, c, backwards, forwards), after(c, a, backwards, forwards)]
  const opposite = [
    after(a, c, forwards, backwards),
    after(b, a, forwards, backwards),
    after(c, b, backwards, forwards),
  ]
  const isExecuted = () => honest.every((signer) => cluster.orderAt(signer).length === 3)
  return { story, cluster, batches: [a, b, c], cycle, opposite, isExecuted }
}

/** The first signers accept the opposite cycle. They are just enough to block a quorum. */
function acceptOppositeCycles(n: number, deltaMs: number, refusalsConceded = true) {
  const built = buildOppositeCycles(n, deltaMs, refusalsConceded)
  const { story, cluster, cycle, opposite } = built
  const { honest } = story
  const minority = honest.slice(0, n - cluster.manifest.quorum)
  for (const order of cycle) story.order(order, honest.slice(minority.length), 0)
  for (const order of opposite) story.order(order, minority, 0)
  cluster.run(2 * deltaMs + HOP_MS)
  for (const signer of honest) assert.is(cluster.recordsOf(signer, 'accept').length, 3)
  return built
}

function restartFromCheckpoint({ cluster }: Attack, signer: number): void {
  const snapshot = present(cluster.signers[signer], 'a signer').journal.snapshot()
  cluster.crash(signer)
  const journal = encodeSnapshot(cluster.manifest.clusterId, snapshot)
  cluster.bases[signer] = { records: snapshot.records, history: [], journal }
  cluster.restart(signer)
}

for (const [n, deltaMs] of [
  [5, DELTA_MS],
  ...[6, 7, 8, 9].flatMap((n) => [[n, 0] as const, [n, DELTA_MS] as const]),
] as const) {
  test(`${n} signers decide the forced cycle with deltaMs ${deltaMs}`, () => {
    const { story, cluster, cycle, isExecuted } = acceptOppositeCycles(n, deltaMs)
    assert.ok(cluster.runUntil(isExecuted))
    for (const signer of story.honest) {
      assert.equal(cluster.orderAt(signer), cluster.orderAt(0))
      for (const { batchId, value } of cycle)
        assert.equal(cluster.signers[signer]?.journal.get(batchId)?.committed?.value, value)
    }
  })

  test(`without the rule, ${n} signers decide nothing with deltaMs ${deltaMs}`, () => {
    const { cluster } = acceptOppositeCycles(n, deltaMs, false)
    const hasTriedAll = () => cluster.recordsOf(0, 'promise').filter(({ ballot }) => ballot >= 4).length >= 3
    assert.ok(cluster.runUntil(hasTriedAll, 120_000))
    assert.equal(cluster.recordsOf(0, 'certificate'), [])
  })
}

for (const restart of ['none', 'from records', 'from a checkpoint'])
  test(`a signer never signs an accept for a conceded ORDER (restart: ${restart})`, () => {
    const { story, cluster, isExecuted } = acceptOppositeCycles(7, 0)
    story.isHeld = ({ message }) => message.type === 'accept'
    assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'concede').length > 0))
    const conceded = cluster.recordsOf(0, 'concede').map(({ order }) => order)
    assert.is(conceded.length, 2)
    if (restart === 'from a checkpoint') restartFromCheckpoint(story, 0)
    if (restart === 'from records') {
      cluster.crash(0)
      cluster.restart(0)
    }
    const acceptsOf = ({ batchId, ballot }: Order) =>
      cluster.sentOf('accept', batchId).filter(({ from, message }) => from === 0 && message.ballot === ballot)
    for (const order of conceded) story.order(order, [0], 0)
    cluster.run(HOP_MS)
    assert.equal(conceded.flatMap(acceptsOf), [])
    story.isHeld = () => false
    assert.ok(cluster.runUntil(isExecuted))
  })

test('with the guard, a signer concedes only after the answers to a later NOTICE are due', () => {
  const { story, cluster, cycle } = acceptOppositeCycles(7, DELTA_MS)
  const [early, ...late] = cycle.map(({ batchId }) => batchId)
  // No coordinator waits for the Byzantine signer, and every batch stays in ballot 1.
  cluster.crash(6)
  let started = [early]
  story.isHeld = ({ to, message }) =>
    message.type === 'order'
      ? to === 0 && message.order.batchId === early
      : message.type === 'timeout' && (message.ballot > 1 || !started.includes(message.batchId))
  assert.ok(cluster.runUntil(() => cluster.sentOf('promise', early).length > 0))
  cluster.run(3 * DELTA_MS)
  const { order } = present(cluster.sentOf('order', early).at(-1), 'the ORDER of ballot 1').message
  started = late
  assert.ok(cluster.runUntil(() => late.every((batchId) => cluster.sentOf('refuse', batchId).length > 0)))
  story.order(order, [0])
  assert.is(cluster.recordsOf(0, 'concede').length, 0)
  cluster.run(2 * DELTA_MS)
  story.order(order, [0])
  assert.is(cluster.recordsOf(0, 'concede').length, 2)
})

test('with the guard, forced values are decided although each contradicts an earlier accept', () => {
  const { story, cluster, cycle, opposite, isExecuted } = buildOppositeCycles(7, DELTA_MS)
  // Three signers accept one opposite value each, and so refuse the next batch of the cycle.
  for (const [signer, order] of opposite.entries()) story.order(order, [signer], 0)
  cluster.run(2 * DELTA_MS + HOP_MS)
  for (const order of cycle) story.order(order, story.honest, 0)
  // No batch is decided before these signers have replaced their accepts.
  story.isHeld = ({ message }) => message.type === 'accept'
  const hasReplaced = ({ batchId }: Order, signer: number) =>
    (cluster.signers[signer]?.journal.get(batchId)?.accepted?.ballot ?? 0) > 0
  assert.ok(cluster.runUntil(() => opposite.every(hasReplaced)))
  story.isHeld = () => false
  assert.ok(cluster.runUntil(isExecuted))
})

test('a forced value does not prevail over a hidden certificate whose replacement is not forced', () => {
  const story = new Attack({ n: 9, liars: [7, 8], deltaMs: DELTA_MS })
  const [a, b] = [story.batch(7, [8]), story.batch(7, [8])]
  story.arrive(a, [0, 1, 2, 3])
  story.arrive(b, story.honest)
  story.arrive(a, [4, 5, 6])
  const withoutB = story.orderOfVotes(a, story.votes(a, [0, 1, 2, 3, 4, 7, 8]))
  const withoutA = story.orderOfVotes(b, story.votes(b, [0, 1, 4, 5, 6, 7, 8]))
  story.order(withoutB, [0, 1, 2, 3, 4], 0)
  story.order(withoutA, [5, 6], 3 * DELTA_MS)
  assert.ok(story.certified(withoutB))
  const signers = [0, 1, 2, 5, 6]
  for (const batch of [a, b]) story.prepare(batch, 1, signers)
  story.order(story.orderOfPromises(a, 1, [b]), signers, 3 * DELTA_MS)
  assert.equal(story.cluster.signers[0]?.journal.get(a.id)?.accepted?.value.predecessors, [b.id])
  const forced = story.orderOfPromises(b, 1, [a], { accepted: withoutA })
  assert.equal(forced.value, withoutA.value)
  story.order(forced, signers, 3 * DELTA_MS)
  assert.not.ok(story.certified(forced))
})

test('NACK-10: in a long recovery, a signer concedes no cycle that contradicts its own ballots', () => {
  const { story, cluster, batches, cycle, opposite, isExecuted } = buildOppositeCycles(6, 0)
  const [minority, majority, ballot] = [[0, 1], [2, 3, 4], 12]
  for (const order of cycle) story.order(order, majority, 0)
  for (const order of opposite) story.order(order, minority, 0)
  // The minority sees no forced value until every batch has reached a ballot of the liar.
  story.isHeld = ({ to, message }) =>
    message.type === 'timeout'
      ? message.ballot === ballot
      : minority.includes(to) && (message.type === 'order' || message.type === 'promise')
  cluster.run(20 * ballot * cluster.manifest.timing.recoveryTimeoutMs)
  for (const [i, batch] of batches.entries()) {
    const accepted = present(opposite[i], 'an ORDER')
    story.prepare(batch, ballot, [0, 1, 2, 3], 0)
    const order = story.orderOfPromises(batch, ballot, [], { accepted })
    assert.equal(order.value, accepted.value)
    story.order(order, [2], 0)
  }
  assert.is(cluster.recordsOf(2, 'concede').length, 0)
  story.isHeld = () => false
  assert.ok(cluster.runUntil(isExecuted, 600_000))
})

test.run()
