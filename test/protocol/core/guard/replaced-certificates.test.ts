// runs in CI
/**
 * Signer 0 executes a batch, and cannot object when the others decide it again with another value
 * that gives the same order. At most f_s signers are Byzantine or down at any moment.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const test = suite('replaced certificates')
const DELTA_MS = 50

const isVerified = (cluster: SmallCluster) => cluster.signers[0]?.isVerifyingLog === false
const pathAt0 = (cluster: SmallCluster, id: string) => cluster.signers[0]?.journal.get(id)?.committed?.certificate.type

/** Restarts signer 0. Signer 6 confirms its log by copying the responses of signer 1. */
function restartConfirmed({ cluster }: Attack): void {
  let seen = cluster.sent.length
  cluster.restart(0)
  const isOver = () => {
    const sent = cluster.sent.slice(seen)
    seen = cluster.sent.length
    for (const { from, to, message } of sent)
      if (from === 1 && to === 0 && /^(logs|heads|certified)$/.test(message.type)) cluster.inject(6, 0, message)
    return isVerified(cluster)
  }
  assert.ok(cluster.runUntil(isOver))
}

function stalls({ cluster, honest }: Attack, { id }: Batch): boolean {
  return !cluster.runUntil(() => honest.every((signer) => cluster.signers[signer]?.journal.isExecuted(id)))
}

/** Signer 0 executes a fast value and 1, 2 and 3 a slow one, which is contested at 4 and 5. */
function contest(rules: Partial<Rules>, isolate: (cluster: SmallCluster) => void): [Attack, Batch, Certificate] {
  const story = new Attack({ n: 7, liars: [6], deltaMs: DELTA_MS, rules })
  const { cluster } = story
  const b = story.batch(6, [5])
  story.arrive(b, story.honest)
  story.give(story.fast(b, story.honest), [0])
  isolate(cluster)
  const order = story.orderOfVotes(b, story.votes(b, story.honest))
  story.order(order, [1, 2, 3, 4, 5], 3 * DELTA_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', b.id).length > 0))
  const slow = story.certified(order)
  assert.ok(slow)
  story.give(slow, [1, 2, 3])
  cluster.run(DELTA_MS)
  return [story, b, slow]
}

const cutOff = (cluster: SmallCluster) => {
  for (const other of [1, 2, 3, 4, 5]) cluster.cut(0, other)
}

for (const replacementsTaken of [true, false]) {
  test(`one Byzantine signer causes a stall after a restart only without the rule: ${replacementsTaken}`, () => {
    const [story, b] = contest({ replacementsTaken }, (cluster) => cluster.crash(0))
    restartConfirmed(story)
    assert.is(stalls(story, b), !replacementsTaken)
  })

  test(`one Byzantine signer causes a stall after a partition only without the rule: ${replacementsTaken}`, () => {
    const [story, b] = contest({ replacementsTaken }, cutOff)
    for (const other of [1, 2, 3, 4, 5]) story.cluster.join(0, other)
    assert.is(stalls(story, b), !replacementsTaken)
  })
}

test('a forged replacement changes nothing', () => {
  const [story, b, slow] = contest({}, cutOff)
  assert.ok(slow.type === 'slow')
  story.give({ ...slow, ballot: 1 }, [0])
  assert.is(pathAt0(story.cluster, b.id), 'fast')
  story.give(slow, [0])
  assert.is(pathAt0(story.cluster, b.id), 'slow')
})

/** Returns undefined if the tie order makes the new values give another order than the old. */
function forks(rules: Partial<Rules>, isSwapped: boolean): boolean | undefined {
  const story = new Attack({ n: 7, liars: [5, 6], deltaMs: DELTA_MS, rules })
  const { cluster } = story
  const [x, y] = [story.batch(5, [6]), story.batch(6, [5])]
  const [a, b] = isSwapped ? [y, x] : [x, y]
  const all = [0, 1, 2, 3, 4, 5, 6]
  const others = [1, 2, 3, 4]
  story.arrive(a, [0, 1, 2])
  story.arrive(b, story.honest)
  story.arrive(a, [3, 4])
  const [oldA, oldB] = [story.orderOfVotes(a, story.votes(a, all)), story.orderOfVotes(b, story.votes(b, all))]
  for (const order of [oldA, oldB]) story.order(order, [0, 1, 2, 3], 3 * DELTA_MS)
  // Signer 0 crashes before it can pass the certificates on.
  story.isHeld = ({ from }) => from === 0
  for (const order of [oldA, oldB]) story.give(story.certified(order), [0])
  assert.equal(cluster.orderAt(0), [a.id, b.id])
  cluster.crash(0)
  story.isHeld = () => false
  for (const batch of [a, b]) story.prepare(batch, 1, others)
  const [newA, newB] = [story.orderOfPromises(a, 1, [b]), story.orderOfPromises(b, 1, [a])]
  for (const order of [newA, newB]) story.order(order, others, 3 * DELTA_MS)
  story.delayOf = ({ from, to }) => (from === 0 || to === 0 ? 1 : DELTA_MS - 1)
  story.give(story.certified(newA), others)
  story.give(story.certified(newB), [1, 2, 3])
  assert.is(cluster.orderAt(1).length, 2)
  if (cluster.orderAt(1)[0] !== a.id) return undefined
  // The link between signers 0 and 4 opens after the others.
  cluster.cut(0, 4)
  restartConfirmed(story)
  cluster.join(0, 4)
  cluster.run(10)
  // Signer 0 has verified its log, so signer 3 may turn Byzantine. New A with old B gives B, A.
  const items = [{ batchId: b.id, valueDigest: valueDigest(cluster.manifest.clusterId, oldB.value) }]
  story.give(story.certified(oldB), [4])
  for (const from of [3, 5, 6]) cluster.inject(from, 4, { type: 'finals', items })
  cluster.run(10_000)
  assert.is(cluster.orderAt(4).length, 2)
  return story.fork(a, b)
}

for (const rules of [{}, { certificatesCompared: false }, { replacementsTaken: false }])
  test(`a report of the replaced value splits the order only without a rule: ${JSON.stringify(rules)}`, () =>
    assert.is(forks(rules, false) ?? forks(rules, true), Object.keys(rules).length > 0))

/** Signer 0 crashes with the only copy of a fast certificate, and the others recover the batch. */
function loseCertificate(cluster: SmallCluster, keys: string[]): string {
  cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
  const { id } = cluster.propose(0, keys)
  assert.ok(cluster.runUntil(() => pathAt0(cluster, id) === 'fast'))
  cluster.crash(0)
  cluster.delay = () => DELTA_MS - 1
  assert.ok(cluster.settle(id))
  cluster.forget()
  return id
}

function startCluster(): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS })
  cluster.run(3 * DELTA_MS)
  return cluster
}

for (const keys of [['k'], []])
  test(`after a restart of all but a dead signer, a replacement is durable without a rollback: [${keys}]`, () => {
    const cluster = startCluster()
    const id = loseCertificate(cluster, keys)
    for (const signer of [1, 2, 3, 4]) cluster.crash(signer)
    for (const signer of [0, 1, 2, 3]) cluster.restart(signer)
    assert.ok(cluster.runUntil(() => isVerified(cluster)))
    cluster.crash(0)
    cluster.restart(0)
    assert.is(pathAt0(cluster, id), 'slow')
    assert.equal(cluster.recordsOf(0, 'forget'), [])
    assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  })

test('a restarted signer compares only the certificates that are not settled', () => {
  const cluster = startCluster()
  for (let i = 0; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'confirm').length > 0))
  const id = loseCertificate(cluster, ['k'])
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => isVerified(cluster)))
  assert.is(pathAt0(cluster, id), 'slow')
  assert.equal([...new Set(cluster.sentOf('certified-request').flatMap(({ message }) => message.ids))], [id])
})

test('two fast certificates that differ only in their base cause no stall', () => {
  const story = new Attack({ n: 7, liars: [6], deltaMs: DELTA_MS })
  const { cluster, honest } = story
  const first = cluster.propose(0, ['k'])
  const u = cluster.signers[0]?.journal.get(first.id)?.batch
  assert.ok(u && !stalls(story, u))
  const b = story.batch(6, [5])
  const reference = { heights: new Map([['k', 1]]), pending: [] }
  for (const to of honest) cluster.inject(6, to, { type: 'propose', batch: b, reference })
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', b.id).length > 0))
  // Signer 6 names U by its id, and the others by its height. Signer 5 has seen ballot 1 begin.
  story.give(story.fast(b, honest), [0, 1, 2])
  story.give({ type: 'fast', epoch: 0, batchId: b.id, votes: story.votes(b, [...honest, 6], [u]) }, [3, 4])
  assert.is(new Set(story.committed(b)).size, 3)
  assert.not.ok(stalls(story, b))

  // Nor do they stop the log from being settled (RESTART-18).
  for (let i = 2; i < THRESHOLDS.settledBatches; i++) {
    const { id } = cluster.propose(1, ['x'])
    assert.ok(cluster.runUntil(() => honest.every((signer) => cluster.signers[signer]?.journal.isExecuted(id))))
  }
  assert.ok(cluster.runUntil(() => [0, 3].every((signer) => cluster.recordsOf(signer, 'confirm').length > 0)))
})

/** Signer 0 is down while U is executed, and while a hidden fast certificate for B is replaced. */
function missReplacement() {
  const story = new Attack({ n: 7, liars: [6], deltaMs: DELTA_MS })
  const { cluster } = story
  const others = [1, 2, 3, 4, 5]
  cluster.crash(0)
  const u = story.batch(6)
  story.arrive(u, others)
  const ofU = story.fast(u, [...others, 6])
  story.give(ofU, others)
  const b = story.batchWith(6, 1, cluster.transaction(['k']))
  const reference = { heights: new Map([['k', 1]]), pending: [] }
  for (const to of others) cluster.inject(6, to, { type: 'propose', batch: b, reference })
  const votes = story.votes(b, [...others, 6], [u])
  const tallies = { m: 6, inc: new Map([[u.id, 6]]) }
  const order = story.forged(b, { base: new Map(), predecessors: [u.id], tallies }, { type: 'votes', votes })
  story.order(order, others, 3 * DELTA_MS)
  story.give(story.certified(order), others)
  assert.equal(cluster.orderAt(1), [u.id, b.id])
  // A Byzantine signer can keep log synchronization busy for a while.
  story.isHeld = ({ message }) => message.type === 'page'
  story.delayOf = () => DELTA_MS - 1
  return {
    story,
    b,
    giveU: () => cluster.inject(6, 0, { type: 'have', batch: u, certificate: ofU }),
    giveOld: () => story.give({ type: 'fast', epoch: 0, batchId: b.id, votes }, [0]),
    executedPath: () => !stalls(story, b) && cluster.executed[0]?.[1]?.certificate.type,
  }
}

test('a replaced certificate is not executed if its batch arrives late', () => {
  const { story, giveU, giveOld, executedPath } = missReplacement()
  story.cluster.restart(0)
  giveU()
  story.cluster.run(4 * DELTA_MS)
  giveOld()
  assert.is(executedPath(), 'slow')
})

test('a replaced certificate is not executed if links open before its votes can be counted', () => {
  const { story, b, giveU, giveOld, executedPath } = missReplacement()
  story.cluster.restart(0)
  cutOff(story.cluster)
  story.arrive(b, [0])
  giveOld()
  story.cluster.run(1)
  for (const other of [1, 2, 3, 4, 5]) story.cluster.join(0, other)
  story.cluster.run(2 * DELTA_MS)
  giveU()
  assert.is(executedPath(), 'slow')
})

test.run()
