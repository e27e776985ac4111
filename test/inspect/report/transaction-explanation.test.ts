/** The explanation of a transaction's position, built from the signers' reports about its batch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type ExplanationFacts,
  explainPosition,
  type SignerProgress,
} from '../../../src/lib/inspect/report/transaction-explanation.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'

const { manifest } = new SmallCluster({ n: 7 })
const BATCH = 'ab'.repeat(32)
const voted: SignerProgress = { voted: true, promised: 0, accepted: null }

function facts(change: Partial<ExplanationFacts>): ExplanationFacts {
  const none = {
    reason: undefined,
    path: null,
    ballot: null,
    votes: null,
    position: {},
    waitingFor: null,
    neighbours: [],
  }
  return {
    manifest,
    batchId: BATCH,
    initiator: 2,
    status: 'pending',
    ...none,
    signers: Array(7).fill(voted),
    ...change,
  }
}

test('unresponsive signers are distinguished from signers that have not voted', () => {
  const { sentence, silent, notVoted } = explainPosition(
    facts({ signers: [voted, null, undefined, { ...voted, voted: false }, voted, voted, voted] }),
  )
  assert.equal([silent, notVoted], [[1], [2, 3]])
  assert.match(sentence, /waits for votes: 2 responding signers have not voted yet \(2, 3\)/)
})

test('a missing quorum is reported before any other reason', () => {
  assert.match(
    explainPosition(facts({ signers: [voted, voted, voted, voted, voted, null, null] })).sentence,
    /No quorum: 5 of the 6 .* unresponsive: 5, 6/,
  )
})

test('a ballot above 0 names its coordinator', () => {
  const why = explainPosition(facts({ signers: Array(7).fill({ ...voted, promised: 3 }) }))
  assert.is(why.ballot, 3)
  assert.match(why.sentence, new RegExp(`Signer ${why.coordinator} is coordinating ballot 3, because root signer 2`))
  assert.equal(why.notAccepted, [0, 1, 2, 3, 4, 5, 6])
})

test('the text says what a committed transaction waits for, where an executed one is, and why one was rejected', () => {
  assert.match(
    explainPosition(facts({ status: 'committed', waitingFor: { batchId: 'cd'.repeat(32) } })).sentence,
    /waits for batch cdcdcdcd/,
  )
  assert.match(
    explainPosition(facts({ status: 'committed', waitingFor: { key: 'k', height: 9 } })).sentence,
    /key k is executed up to height 9/,
  )
  const place = { status: 'executed' as const, position: { k: 4 }, ballot: 0 }
  assert.match(
    explainPosition(facts({ ...place, path: 'fast', votes: 7, score: 6 / 7 })).sentence,
    /executed at position k 4\. Its batch was decided on the fast path, by the votes alone\. The score is 86 %: 6 of 7 agree/,
  )
  const [first] = explainPosition(
    facts({ ...place, path: 'slow', neighbours: ['a before b: 5 of 7 saw it first.'] }),
  ).details
  assert.is(first, 'a before b: 5 of 7 saw it first.')
  assert.match(explainPosition(facts({ ...place, path: 'slow' })).sentence, /needed one more round \(phase 3\)/)
  assert.match(
    explainPosition(facts({ ...place, path: 'slow', ballot: 2 })).sentence,
    /decided in ballot 2, coordinated by signer \d/,
  )
  assert.match(
    explainPosition(facts({ status: 'rejected', reason: 'too large' })).sentence,
    /rejected the transaction as invalid and has not seen it ordered: too large/,
  )
  assert.match(explainPosition(facts({ batchId: null, initiator: null })).sentence, /next batch/)
})

test('a committed fence, and a batch that is ordered after one, do not wait for an undecided predecessor', () => {
  const sentenceFor = (batchId: string) =>
    explainPosition(facts({ status: 'committed', waitingFor: { batchId }, waitsForFence: true })).sentence
  assert.match(sentenceFor(BATCH), /^The reconfiguration is committed and waits until a quorum has signed/)
  assert.match(sentenceFor('cd'.repeat(32)), /after the reconfiguration in batch cdcdcdcd.*proposed again/)
})

test('with fair order, no explanation speaks of a signer’s own queue or of a vote on the timestamp', () => {
  const timed = { ...manifest, timeBoundMs: 10_000 }
  const fair = { ...timed, order: 'fair' } as const
  const sentenceOf = (change: Partial<ExplanationFacts>) =>
    explainPosition(facts({ manifest: fair, ...change })).sentence
  const slow = { status: 'executed', path: 'slow', ballot: 0, position: { k: 1 } } as const
  assert.match(sentenceOf({ ...slow, manifest: timed }), /timestamp/)
  assert.not.match(sentenceOf(slow), /timestamp/)
  const waiting = { batchId: null, initiator: null }
  assert.match(sentenceOf(waiting), /not in a batch yet.* majority \(4 of 7\)/)
  assert.match(sentenceOf({ ...waiting, signers: [...Array(4).fill(undefined), null, null, null] }), /^No quorum: 4 /)
  assert.match(sentenceOf({ ...waiting, status: 'executed' }), /only from a snapshot/)
})

test('a halt explains a committed transaction if most signers report it', () => {
  const halt = { fatal: [{ txId: 'cd'.repeat(32), reason: 'exit code 3' }], blocked: null }
  const explain = (txId: string, halted: number) =>
    explainPosition(
      facts({ status: 'committed', txId, halts: Array.from({ length: 7 }, (_, i) => (i < halted ? halt : undefined)) }),
    )
  assert.match(explain('cd'.repeat(32), 7).sentence, /is fatal: .* at 7 of 7 signers \(exit code 3\)/)
  assert.match(explain('ef'.repeat(32), 4).sentence, /is held, .*transaction cdcdcdcd is fatal/)
  const { sentence, details } = explain('cd'.repeat(32), 1)
  assert.match(sentence, /waits for the state machine/)
  assert.is(details[0], 'signers that have stopped executing: 0')
})

test('an impossible ballot in a response is ignored', () => {
  for (const ballot of [-1, 1.5, 1e300, Number.NaN]) {
    assert.is(explainPosition(facts({ ballot })).ballot, 0)
    assert.is(explainPosition(facts({ signers: Array(7).fill({ ...voted, promised: ballot }) })).ballot, 0)
  }
})

test.run()
