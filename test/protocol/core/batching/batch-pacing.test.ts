/** Tests when a root signer waits for a larger batch (decision 0026). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { batchOf, SmallCluster } from '../small-cluster.js'

/** Runs a cluster until a batch of `size` is decided, behind which `queued` transactions arrived. */
function afterBatch({
  size = 20,
  queued = 10,
  isSaturated = true,
  delayMs = 5,
  before = (_: SmallCluster) => {},
} = {}) {
  const cluster = new SmallCluster({ n: 4, fanout: 3, delay: () => delayMs })
  // Without a known latency, the signer would not queue anything.
  assert.ok(cluster.settle(cluster.propose(0, ['first']).id))
  before(cluster)
  cluster.isSaturated = isSaturated
  let keys = 0
  const submit = (count: number) =>
    cluster.submitAll(
      0,
      Array.from({ length: count }, () => cluster.transaction([`k${keys++}`])),
    )
  const batches = () =>
    cluster
      .recordsOf(0, 'batch')
      .slice(1)
      .map(({ batch }) => batch)
      .filter(({ initiator }) => initiator === 0)
  const proposedAt = cluster.now
  submit(size)
  submit(queued)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isDecided(batches()[0]?.id ?? '') === true))
  return { cluster, submit, proposedAt, sizes: () => batches().map(({ txIds }) => txIds.length) }
}

test('a saturated signer waits for nine tenths of the transactions that it has just seen, and for at most 400', () => {
  for (const [size, expected] of [
    [20, 27],
    [200, 189],
    [500, 400],
  ] as const) {
    const { submit, sizes } = afterBatch({ size })
    submit(expected - 11)
    assert.equal(sizes(), [size])
    submit(1)
    assert.equal(sizes(), [size, expected])
  }
})

test('the wait ends after six commit latencies, or 400 ms after the last proposal', () => {
  for (const [delayMs, intervalMs] of [
    [5, 70],
    [50, 400],
  ] as const) {
    const { cluster, sizes, proposedAt } = afterBatch({ delayMs })
    assert.ok(cluster.runUntil(() => sizes().length === 2))
    assert.equal([sizes(), cluster.now - proposedAt], [[20, 10], intervalMs])
  }
})

test('a batch that is already efficient waits for only two commit latencies', () => {
  const { cluster, sizes, proposedAt } = afterBatch({ size: 200, queued: 100 })
  assert.ok(cluster.runUntil(() => sizes().length === 2))
  assert.equal([sizes(), cluster.now - proposedAt], [[200, 100], 30])
})

test('a signer with spare time or few transactions does not wait', () => {
  assert.equal(afterBatch({ isSaturated: false }).sizes(), [20, 10])
  assert.equal(afterBatch({ queued: 3 }).sizes(), [20, 3])
})

test('after a burst, a lone write waits for a sixteenth of a latency, and a group for a quarter', () => {
  for (const [count, waitMs] of [
    [1, 5],
    [30, 20],
  ] as const) {
    const { cluster, submit, sizes } = afterBatch({ size: 100, queued: 0, delayMs: 40 })
    const submittedAt = cluster.now
    submit(count)
    assert.ok(cluster.runUntil(() => sizes().length === 2))
    assert.is(cluster.now - submittedAt, waitMs)
  }
})

test('a signer also waits for the crowd that another signer has just served', () => {
  const sizesAfter = (pauseMs: number) => {
    const before = (cluster: SmallCluster) => {
      cluster.submitAll(
        1,
        Array.from({ length: 40 }, (_, i) => cluster.transaction([`other ${i}`])),
      )
      cluster.run(pauseMs)
    }
    return afterBatch({ size: 1, queued: 2, before }).sizes()
  }
  assert.equal([sizesAfter(100), sizesAfter(3000)], [[1], [1, 2]])
})

test('a batch that is full of bytes or keys does not wait', () => {
  for (const [count, keys, bytes] of [
    [2, 1, 256 * 1024],
    [16, 64, 0],
  ] as const) {
    const { cluster, sizes } = afterBatch()
    for (let i = 0; i < count; i++) {
      const deps = Array.from({ length: keys }, (_, key) => `${i}/${key}`)
      cluster.submit(0, cluster.transaction(deps, 'x'.repeat(bytes)))
    }
    assert.equal(sizes(), [20, 10 + count - 1])
  }
})

test('a stalled batch delays a saturated signer no longer than any other', () => {
  const [saturated, other] = [true, false].map((isSaturated) => {
    const { cluster, submit, sizes } = afterBatch({ queued: 0, delayMs: 40, isSaturated })
    submit(30)
    submit(400)
    const stalled = cluster.recordsOf(0, 'batch').at(-1)?.batch.id
    cluster.delay = ({ message }) => (batchOf(message) === stalled ? undefined : 40)
    submit(5)
    const queuedAt = cluster.now
    assert.ok(cluster.runUntil(() => sizes().length === 4))
    return cluster.now - queuedAt
  })
  assert.is(saturated, other)
})

test.run()
