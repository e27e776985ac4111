// runs in CI
/**
 * One of five signers is Byzantine, which is more than f_a, so recovery need not repeat the value of
 * a certificate that it hides. The four honest signers must still decide every batch (GUARD-43).
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { Attack } from '../attack.js'
import { HOP_MS, type Sent } from '../small-cluster.js'

const test = suite('hidden certificates')
const DELTA_MS = 50
const LIAR = 4
const OTHERS = [1, 2, 3]

/** A gets a hidden certificate without B. All but signer 0 then accept A after B in ballot 1. */
function acceptOverHiddenCertificate(acceptsKept = true) {
  const story = new Attack({ n: 5, liars: [LIAR], deltaMs: DELTA_MS, rules: { acceptsKept } })
  const { cluster, honest } = story
  const [a, b] = [story.batch(LIAR, [1]), story.batch(LIAR)]
  story.arrive(a, [0, 1])
  story.arrive(b, honest)
  story.arrive(a, [2, 3])
  const first = story.orderOfVotes(a, story.votes(a, [0, 1, 2, LIAR]))
  story.order(first, [0, 1, 2], 3 * DELTA_MS)
  const hidden = story.certified(first)
  assert.ok(hidden)
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', a.id).length > 0))
  cluster.inject(LIAR, 1, { type: 'promise', batchId: a.id, ballot: 1, promise: story.promise(LIAR, a, 1, []) })
  cluster.run(4 * HOP_MS)
  // Signer 0 has already responded to the NOTICE messages, so it alone refuses.
  story.give(hidden, [0])
  const listsB = (signer: number) =>
    cluster.signers[signer]?.journal.get(a.id)?.accepted?.value.predecessors[0] === b.id
  assert.ok(cluster.runUntil(() => OTHERS.every(listsB), 3 * DELTA_MS))
  return { story, a, b, hidden, withoutA: story.orderOfVotes(b, story.votes(b, [1, 2, 3, LIAR])) }
}

test('a batch is decided although its hidden certificate omits a batch that is decided first', () => {
  const { story, a, b, hidden, withoutA } = acceptOverHiddenCertificate()
  story.order(withoutA, OTHERS, 2 * DELTA_MS + HOP_MS)
  for (const certificate of [story.certified(withoutA), hidden]) story.give(certificate, story.honest)
  assert.ok(story.cluster.runUntil(() => story.honest.every((signer) => story.cluster.orderAt(signer).length === 2)))
  assert.not.ok(story.fork(a, b))
})

test('without the rule, the second batch gets a certificate that omits the first', () => {
  const { story, withoutA } = acceptOverHiddenCertificate(false)
  story.order(withoutA, OTHERS, 2 * DELTA_MS + HOP_MS)
  assert.ok(story.certified(withoutA))
})

test('the signers still refuse that certificate after a restart from their checkpoints', () => {
  const { story, a, hidden, withoutA } = acceptOverHiddenCertificate()
  const { cluster } = story
  // Signer 0 would pass on the certificate, and the next ballot of A would overtake that of B.
  story.isHeld = ({ from, message }) => from === 0 || message.type === 'timeout'
  for (const signer of [1, 2]) {
    const snapshot = present(cluster.signers[signer], 'a signer').journal.snapshot()
    cluster.crash(signer)
    const journal = encodeSnapshot(cluster.manifest.clusterId, snapshot)
    cluster.bases[signer] = { records: snapshot.records, history: [], journal }
    cluster.restart(signer)
  }
  story.order(withoutA, OTHERS, 2 * DELTA_MS + HOP_MS)
  assert.not.ok(story.certified(withoutA))
  story.isHeld = () => false
  story.give(hidden, story.honest)
  assert.ok(cluster.runUntil(() => !story.committed(a).includes(undefined)))
})

test('two batches are decided although the Byzantine signer tries to lock each without the other', () => {
  const { story, a, b, hidden, withoutA } = acceptOverHiddenCertificate()
  const { cluster, honest } = story
  story.order(withoutA, OTHERS, 2 * DELTA_MS + HOP_MS)
  const second = story.certified(withoutA)
  story.give(hidden, honest)
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', b.id).length > 0))
  cluster.run(2 * HOP_MS)
  story.give(second, honest)
  assert.ok(cluster.runUntil(() => honest.every((signer) => cluster.orderAt(signer).length === 2)))
  assert.not.ok(story.fork(a, b))
})

/** Signer 0 executes A and then votes on B. Signer 3 misses that, and accepts B without A. */
function acceptBesideExecutedBatch() {
  const story = new Attack({ n: 5, liars: [LIAR], deltaMs: DELTA_MS })
  const [a, b] = [story.batch(LIAR, [1]), story.batch(LIAR)]
  const isTimeoutOfB = ({ message }: Sent) => message.type === 'timeout' && message.batchId === b.id
  story.isHeld = (sent) => sent.from === 0 || sent.to === 0 || isTimeoutOfB(sent)
  story.arrive(a, [0, 1])
  story.arrive(b, OTHERS)
  story.arrive(a, [2, 3])
  const first = story.orderOfVotes(a, story.votes(a, [0, 1, 2, LIAR]))
  story.order(first, [0, 1, 2], 3 * DELTA_MS)
  story.give(story.certified(first), [0])
  story.order(story.orderOfVotes(b, story.votes(b, [1, 2, 3, LIAR])), [3], 3 * DELTA_MS)
  assert.equal(story.cluster.signers[3]?.journal.get(b.id)?.accepted?.value.predecessors, [])
  assert.ok(story.cluster.runUntil(() => story.cluster.sentOf('prepare', a.id).length > 0))
  story.cluster.run(story.cluster.manifest.timing.reachBackMs)
  story.arrive(b, [0])
  assert.is(story.cluster.signers[0]?.journal.get(b.id)?.vote?.view.heights.get('k'), 1)
  story.isHeld = isTimeoutOfB
  return { story, a, b }
}

test('an outdated accept does not block a batch that one signer has executed (GUARD-46)', () => {
  const { story, a, b } = acceptBesideExecutedBatch()
  story.isHeld = () => false
  assert.ok(story.cluster.runUntil(() => story.honest.every((signer) => story.cluster.orderAt(signer).length === 2)))
  assert.not.ok(story.fork(a, b))
})

test('that accept counts until a later ballot of its batch has been announced', () => {
  const { story, a } = acceptBesideExecutedBatch()
  assert.ok(story.cluster.runUntil(() => story.cluster.sentOf('refuse', a.id).length > 0))
  assert.is(story.cluster.signers[3]?.journal.get(a.id)?.accepted, undefined)
})

test.run()
