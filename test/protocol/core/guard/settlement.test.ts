// runs in CI
/** A null hash settles a batch only if its sender has pruned that batch (RESTART-18). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50

for (const isIdle of [true, false])
  test(`RESTART-18: signers that have pruned a batch count for it, idle: ${isIdle}`, () => {
    const count = THRESHOLDS.settledBatches
    const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS, snapshotEvery: (signer) => (signer > 0 ? count : 0) })
    cluster.delay = ({ message }) => (message.type === 'certified-request' ? undefined : HOP_MS)
    for (let i = 0; i < count; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
    assert.ok(cluster.runUntil(() => cluster.signers.slice(1).every((signer) => signer?.journal.pruned === count)))
    cluster.run(DELTA_MS)
    // A new connection forgets the earlier reports. Under load, only a page shows what is pruned.
    for (const other of [1, 2, 3, 4]) cluster.cut(0, other)
    cluster.delay = () => HOP_MS
    if (!isIdle) {
      cluster.propose(1, ['x'])
      cluster.run(5000)
    }
    assert.is(cluster.signers[0]?.journal.settled, 0)
    for (const other of [1, 2, 3, 4]) cluster.join(0, other)
    for (let i = 0; i < 24; i++) {
      if (!isIdle) cluster.propose(1, ['x'])
      cluster.run(250)
    }
    assert.ok((cluster.signers[0]?.journal.settled ?? 0) >= count)
  })

for (const prunes of [false, true])
  test(`RESTART-18: a replacement that waits for a predecessor is not taken for pruned, pruning: ${prunes}`, () => {
    const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
    const { cluster } = story
    const others = [1, 2, 3]
    const x = story.batchWith(4, 0, cluster.transaction(['x']))
    const a = story.batchWith(4, 1, cluster.transaction(['k']))
    let b: Batch
    do b = story.batchWith(4, 1, cluster.transaction(['k']))
    while (b.id > a.id)
    story.isHeld = ({ from, to }) => from === 0 || to === 0
    story.arrive(x, story.honest)
    story.give(story.fast(x, [...others, 4]), others)
    story.arrive(a, [0, 1, 2])
    story.arrive(b, others)
    story.arrive(a, [3])

    // Signer 0 executes A before X, and freezes. All hold X, so the others may prune it.
    story.give(story.fast(a, [0, 1, 2, 4]), [0])
    story.give(story.fast(x, [...others, 4]), [0])
    assert.equal(cluster.orderAt(0), [a.id, x.id])
    const frozen = cluster.signers[0]
    cluster.signers[0] = undefined
    if (prunes) for (const other of others) cluster.signers[other]?.journal.prune(1)
    const certify = (batch: Batch, liarsName: Batch[]) => {
      const order = story.orderOfVotes(batch, story.votes(batch, [...others, 4], liarsName))
      story.order(order, others, 3 * DELTA_MS)
      return story.certified(order)
    }
    story.give(certify(a, [b]), others)
    const ofB = certify(b, [])
    assert.equal(story.committed(a).slice(1), [b.id, b.id, b.id])

    // The links drop the replacement and its repetition, while B is still undecided.
    cluster.signers[0] = frozen
    story.isHeld = ({ to, message }) => to === 0 && !['sync', 'page', 'certified'].includes(message.type)
    cluster.run(20_000)
    story.isHeld = () => false
    story.give(ofB, others)
    assert.ok(cluster.runUntil(() => cluster.orderAt(1).length === 3, 120_000))
    cluster.run(20_000)
    assert.equal(cluster.orderAt(1), [x.id, b.id, a.id])
    assert.ok(cluster.signers[0]?.journal.isExecuted(b.id))
    assert.not.ok(story.fork(a, b))
  })

test.run()
