// runs in CI
/** A restarted signer must not roll back batches that the others have pruned, and cannot supply again. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { digestsOf, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const [LATE, RESTARTED, LIAR] = [3, 4, 5]

for (const lateMs of [0, 10 * DELTA_MS, 20_000])
  test(`RESTART-9: a denied batch is not rolled back if one link opens after ${lateMs} ms`, () => {
    const snapshotEvery = (signer: number) => (signer === RESTARTED ? 0 : 1)
    const cluster = new SmallCluster({ n: 6, fanout: 5, deltaMs: DELTA_MS, snapshotEvery })
    const { manifest, signers } = cluster
    cluster.settle(cluster.propose(0, ['a']).id)
    const { id } = cluster.propose(LIAR, ['k'])
    assert.ok(cluster.runUntil(() => signers.every((one, i) => i === RESTARTED || one?.journal.pruned === 2)))
    const { certificate, value } = present(signers[RESTARTED]?.journal.get(id)?.committed, 'a decision')
    if (certificate.type !== 'fast') throw new Error('there are no votes')
    const proof = { type: 'votes', votes: certificate.votes } as const
    const { link } = present(cluster.keys[LIAR], 'keys')
    const order = signOrder(FAKE, manifest, link, { batchId: id, ballot: 0, value, proof })
    const round = { type: 'order', ...digestsOf(manifest, order) } as const

    cluster.delay = ({ from, message }) =>
      from === LIAR && !['certified', 'page'].includes(message.type) ? undefined : HOP_MS
    cluster.crash(RESTARTED)
    cluster.cut(LATE, RESTARTED)
    cluster.restart(RESTARTED)
    cluster.cut(LATE, RESTARTED)
    const heads = present(signers[0], 'a signer').journal.logs.headsAt(new Map([['a', 1]]))
    cluster.inject(LIAR, RESTARTED, { type: 'logs', whole: null })
    cluster.inject(LIAR, RESTARTED, { type: 'heads', heads })
    cluster.inject(LIAR, RESTARTED, { type: 'notice', batchId: id, ballot: 0, heights: new Map(), round })
    cluster.run(lateMs)
    cluster.join(LATE, RESTARTED)
    cluster.run(10_000)

    cluster.propose(0, ['k'])
    cluster.run(10_000)
    const counts = signers.slice(0, LIAR).map((signer) => signer?.journal.logs.count)
    assert.equal([signers[RESTARTED]?.hasLostRecords, counts], [false, [3, 3, 3, 3, 3]])
  })

test('RESTART-9: a batch that more than n − q signers deny keeps the margin of one fault', () => {
  const liars = [3, 4, 5]
  const story = new Attack({ n: 6, liars, deltaMs: DELTA_MS })
  const { cluster } = story
  const [a, b] = [story.batch(5), story.batch(5)]
  story.arrive(a, [0, 1])
  story.arrive(b, [1, 2])
  story.arrive(a, [2])
  story.isHeld = ({ from }) => from === 0
  story.give(story.fast(a, [0, 1, ...liars]), [0])
  assert.equal(cluster.orderAt(0), [a.id])
  cluster.crash(0)
  story.isHeld = ({ message }) => ['timeout', 'prepare'].includes(message.type)
  story.order(story.orderOfVotes(a, story.votes(a, [1, 2, ...liars], [b])), [1, 2], 3 * DELTA_MS)

  // The liars confirm whatever the restarted signer has.
  let answered = cluster.sent.length
  cluster.restart(0)
  cluster.runUntil(() => {
    const { journal, components, isVerifyingLog } = present(cluster.signers[0], 'a signer')
    for (; answered < cluster.sent.length; answered++) {
      const { from, to, message } = present(cluster.sent[answered], 'a message')
      if (from !== 0 || !liars.includes(to)) continue
      if (message.type === 'logs-request') cluster.inject(to, 0, { type: 'logs', whole: null })
      if (message.type === 'heads-request')
        cluster.inject(to, 0, { type: 'heads', heads: journal.logs.headsAt(message.heights) })
      if (message.type === 'certified-request') cluster.inject(to, 0, components.attestations.buildResponse(message))
    }
    return !isVerifyingLog
  }, 15_000)
  assert.is(cluster.recordsOf(0, 'forget').length, 1)
})

/** Signer 0 restarts with another order on a key, whose first batch the others have pruned. */
function diverge(earlierBatches: number) {
  const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS, entersEpochs: true })
  const { cluster, honest } = story
  const others = [1, 2, 3]
  const counts = () => honest.map((signer) => cluster.signers[signer]?.journal.logs.count)
  const execute = (key: string) => {
    const { id } = cluster.propose(1, [key])
    assert.ok(cluster.runUntil(() => honest.every((signer) => cluster.orderAt(signer).includes(id))))
    return present(cluster.signers[1]?.journal.get(id)?.batch, 'the batch')
  }
  const { delay } = cluster
  cluster.delay = () => HOP_MS
  const first = execute('k')
  for (let i = 1; i < earlierBatches; i++) execute('x')
  cluster.run(10_000)
  cluster.delay = delay
  for (const signer of others) cluster.signers[signer]?.journal.prune(1)

  // Signer 0 alone executes A. While it is down, the others execute B first.
  const [b, a] = [story.batch(4), story.batch(4)].sort((x, y) => (x.id < y.id ? -1 : 1))
  assert.ok(a && b)
  story.arrive(a, [0, 1, 2])
  story.arrive(b, others)
  story.arrive(a, [3])
  story.isHeld = ({ from }) => from === 0
  story.give({ type: 'fast', epoch: 0, batchId: a.id, votes: story.votes(a, [0, 1, 2, 4], [first]) }, [0])
  cluster.crash(0)
  story.isHeld = () => false
  const certify = (batch: Batch, earlier: Batch[]) => {
    const votes = story.votes(batch, [...others, 4], earlier)
    const tally = tallyOf(batch.keys, countedViews(votes), present(cluster.signers[1], 'a signer').journal.logs)
    assert.ok(tally && !('behindOn' in tally))
    const order = story.forged(batch, slowValue(tally, cluster.manifest), { type: 'votes', votes })
    story.order(order, others, 3 * DELTA_MS)
    // Signer 4 would otherwise conclude from its signature that it has lost records.
    cluster.records[4]?.push({ type: 'batch', batch }, ...cluster.recordsOf(1, 'accept').slice(-1))
    return story.certified(order)
  }
  for (const certificate of [certify(a, [first, b]), certify(b, [first])]) story.give(certificate, others)
  cluster.run(10 * DELTA_MS)

  story.delayOf = () => DELTA_MS - 1
  cluster.restart(0)
  cluster.run(10_000)
  return { cluster, counts }
}

test('RESTART-10: a key whose log differs is rolled back only to the settled prefix', () => {
  const { cluster, counts } = diverge(THRESHOLDS.settledBatches)
  assert.equal(counts(), Array(4).fill(THRESHOLDS.settledBatches + 2))
  assert.is(cluster.recordsOf(0, 'forget').length, 1)
})

test('a signer that has rolled back pruned batches returns with a new store, once another signer is back', () => {
  const { cluster, counts } = diverge(10)
  const write = (signer: number) => {
    const txId = cluster.submit(signer, cluster.transaction(['k']))
    return cluster.runUntil(() => cluster.signers[1]?.journal.hasExecuted(txId) === true, 20_000)
  }
  assert.equal(counts(), [9, 12, 12, 12])
  assert.is(cluster.signers[0]?.journal.logs.heightOf('k'), 0)

  cluster.crash(0)
  cluster.beginFrom(0, 1)
  cluster.records[0]?.push({ type: 'loss' })
  cluster.restart(0)
  assert.not.ok(write(1), 'a new store alone is no way out')

  cluster.delay = () => HOP_MS
  cluster.crash(4)
  cluster.restart(4)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.stateRecoveryProgress === undefined))
  cluster.run(10_000)
  cluster.crash(4)
  assert.ok(write(0))
})

test.run()
