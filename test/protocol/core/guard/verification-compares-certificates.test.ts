// runs in CI
/** Messages that happen to arrive first must not spare a signer the comparison after a restart. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { END_EPOCH } from '../../../../src/lib/protocol/core/membership/renewal-after-loss.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { Attack } from '../attack.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50

for (const runsMs of [0, 1.5 * HOP_MS])
  test(`RESTART-18: a signer that crashes ${runsMs} ms after it reconnects still gets a replacement`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS })
    const others = [1, 2, 3, 4]
    const path = (signer: number) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate.type
    for (let i = 1; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
    cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => path(0) === 'fast'))
    for (const other of others) cluster.cut(0, other)
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(() => others.every((other) => path(other) === 'slow')))

    for (const other of others) cluster.join(0, other)
    cluster.run(runsMs)
    cluster.crash(0)
    cluster.run(DELTA_MS)
    cluster.restart(0)
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.isVerifyingLog === false))
    assert.is(path(0), 'slow')
    assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'confirm').length > 0))
  })

for (const hasSentSync of [false, true])
  test(`RESTART-18: a signer that crashes after a freeze still gets a replacement, SYNC sent: ${hasSentSync}`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS })
    const others = [1, 2, 3, 4]
    const path = (signer: number) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate.type
    for (let i = 1; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
    cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => path(0) === 'fast'))
    const frozen = cluster.signers[0]
    cluster.signers[0] = undefined
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(() => others.every((other) => path(other) === 'slow')))

    // The links have dropped the replacement, and the reports of the others arrive first.
    cluster.signers[0] = frozen
    cluster.delay = ({ from }) => (from === 0 ? undefined : HOP_MS)
    cluster.run(10_000)
    cluster.delay = () => HOP_MS
    const sync = cluster.sentOf('sync').findLast(({ from }) => from === 0)
    assert.ok(sync)
    if (hasSentSync) for (const other of [...others, ...others]) cluster.inject(0, other, sync.message)
    cluster.crash(0)
    cluster.run(10 * DELTA_MS)
    cluster.restart(0)
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.isVerifyingLog === false))
    assert.is(path(0), 'slow')

    cluster.run(60_000)
    cluster.forget()
    cluster.crash(0)
    cluster.restart(0)
    assert.equal(cluster.sentOf('certificate'), [], 'the repetitions end')
  })

for (const event of ['restart', 'change the epoch'])
  test(`RESTART-18: a signer that crashes after a freeze gets a replacement if the others ${event}`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS, entersEpochs: true })
    const others = [1, 2, 3, 4]
    const path = (signer: number) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate.type
    const isVerified = (signer: number) => () => cluster.signers[signer]?.isVerifyingLog === false
    for (let i = 1; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
    cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => path(0) === 'fast'))
    const frozen = cluster.signers[0]
    cluster.signers[0] = undefined
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(() => others.every((other) => path(other) === 'slow')))
    cluster.forget()
    cluster.run(others.length * cluster.manifest.timing.syncIntervalMs)

    cluster.signers[0] = frozen
    for (const { from, to, message } of cluster.sentOf('sync')) if (to === 0) cluster.inject(from, 0, message)
    cluster.crash(0)
    if (event === 'restart')
      for (const other of others) {
        cluster.crash(other)
        cluster.restart(other)
        assert.ok(cluster.runUntil(isVerified(other)))
      }
    else {
      for (const other of others) cluster.inject(0, other, { type: 'renewal-request', epoch: 0, time: END_EPOCH })
      assert.ok(cluster.runUntil(() => others.every((other) => cluster.signers[other]?.journal.manifest.epoch === 1)))
    }
    cluster.restart(0)
    assert.ok(cluster.runUntil(isVerified(0)))
    assert.is(path(0), 'slow')
  })

for (const fullMs of [0, 10_000])
  for (const event of ['nothing', 'a crash', 'a crash and a new epoch'])
    test(`RESTART-18: a replacement outlasts queues that stay full for ${fullMs} ms, and then ${event}`, () => {
      const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS, entersEpochs: true })
      const others = [1, 2, 3, 4]
      const path = (signer: number) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate.type
      for (let i = 1; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
      cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
      const { id } = cluster.propose(0, ['k'])
      assert.ok(cluster.runUntil(() => path(0) === 'fast'))
      const frozen = cluster.signers[0]
      cluster.signers[0] = undefined
      cluster.delay = () => HOP_MS
      assert.ok(cluster.runUntil(() => others.every((other) => path(other) === 'slow')))
      cluster.forget()
      cluster.run(others.length * cluster.manifest.timing.syncIntervalMs)
      const queued = cluster.sentOf('sync').filter(({ to }) => to === 0)
      for (let i = 0; i < 16; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))

      // The signer runs again and sends SYNC, but reads too slowly to make room in the queues.
      cluster.signers[0] = frozen
      cluster.delay = ({ to }) => (to === 0 ? undefined : HOP_MS)
      for (const _ of [1, 2]) {
        for (const { from, message } of queued) cluster.inject(from, 0, message)
        cluster.run(fullMs)
      }
      cluster.delay = () => HOP_MS
      if (event !== 'nothing') {
        cluster.crash(0)
        if (event !== 'a crash') {
          for (const other of others) cluster.inject(0, other, { type: 'renewal-request', epoch: 0, time: END_EPOCH })
          assert.ok(
            cluster.runUntil(() => others.every((other) => cluster.signers[other]?.journal.manifest.epoch === 1)),
          )
        }
        cluster.restart(0)
        assert.ok(cluster.runUntil(() => cluster.signers[0]?.isVerifyingLog === false))
      } else cluster.run(10_000)
      assert.is(path(0), 'slow')
    })

for (const batches of [1, THRESHOLDS.settledBatches])
  for (const lost of batches > 1
    ? ['certificate']
    : ['certificate', 'certified-request', 'certified', 'inquire', 'finals'])
    test(`RESTART-18: a log of ${batches} batches gets a replacement after the loss of each ${lost}`, () => {
      const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS })
      const path = (signer: number) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate.type
      cluster.run(3 * DELTA_MS)
      for (let i = 1; i < batches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
      cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
      const { id } = cluster.propose(0, ['k'])
      assert.ok(cluster.runUntil(() => path(0) === 'fast'))
      const frozen = cluster.signers[0]
      cluster.signers[0] = undefined
      cluster.delay = () => HOP_MS
      assert.ok(cluster.runUntil(() => [1, 2, 3, 4].every((other) => path(other) === 'slow')))
      cluster.run(DELTA_MS)

      cluster.signers[0] = frozen
      cluster.delay = ({ message }) => ([lost, 'certificate', 'have'].includes(message.type) ? undefined : HOP_MS)
      cluster.run(20_000)
      assert.equal([path(0), cluster.recordsOf(0, 'confirm')], ['fast', []])
      cluster.delay = () => HOP_MS
      cluster.run(20_000)
      assert.is(path(0), 'slow')
      assert.is(frozen?.journal.settled, batches > 1 ? batches : 0)
      cluster.forget()
      cluster.run(20_000)
      assert.equal(cluster.sentOf('certified-request'), [], 'the comparisons end')
    })

for (const deltaMs of [0, DELTA_MS])
  test(`RESTART-18: false hashes and a flood of SYNC neither stop nor multiply comparisons, Δ = ${deltaMs}`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs })
    const requests = () => cluster.sentOf('certified-request').filter(({ from, to }) => from === 0 && to === 4)
    cluster.delay = ({ from, message }) => (from === 4 && message.type === 'certified' ? undefined : HOP_MS)
    for (let i = 0; i < THRESHOLDS.settledBatches; i++) assert.ok(cluster.settle(cluster.propose(1, ['x']).id))
    cluster.forget()
    for (let i = 0; i < 20; i++) {
      cluster.inject(4, 0, { type: 'sync', executed: 1000, digest: 'a'.repeat(64), from: 0 })
      const items = (requests().at(-1)?.message.ids ?? []).map((batchId) => ({ batchId, digest: batchId }))
      cluster.inject(4, 0, { type: 'certified', items })
    }
    assert.ok(requests().length <= 1)
    cluster.run(20_000)
    assert.is(cluster.signers[0]?.journal.settled, deltaMs > 0 ? THRESHOLDS.settledBatches : 0)
    if (deltaMs === 0) assert.equal(cluster.sentOf('certified-request'), [])
  })

for (const isProbed of [false, true])
  test(`RESTART-6: the response to a probe from before the restart confirms no log: ${isProbed}`, () => {
    const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
    const { cluster } = story
    const others = [1, 2, 3]
    const [a, b] = [story.batch(4), story.batch(4)]
    story.arrive(a, [0, 1, 2])
    story.arrive(b, others)
    story.arrive(a, [3])
    story.isHeld = ({ from }) => from === 0
    story.give(story.fast(a, [0, 1, 2, 4]), [0])
    assert.equal(cluster.orderAt(0), [a.id])
    cluster.crash(0)
    story.isHeld = () => false

    // The others accept that B precedes A, and signer 4 withholds the certificate.
    const order = story.orderOfVotes(a, story.votes(a, [...others, 4], [b]))
    story.order(order, others, 3 * DELTA_MS)
    assert.equal([order.value.predecessors, story.certified(order)?.type], [[b.id], 'slow'])

    // The digest of many keys takes longer than the other responses.
    story.isHeld = ({ message }) => message.type === 'logs'
    cluster.crash(4)
    cluster.restart(0)
    if (isProbed) for (const other of others) cluster.inject(other, 0, { type: 'heads', heads: new Map() })
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.isVerifyingLog === false))
    assert.is(cluster.recordsOf(0, 'forget')[0]?.stands, 0)
  })

test.run()
