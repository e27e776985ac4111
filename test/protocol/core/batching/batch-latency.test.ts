/** Tests the sizes of batches when the signers, and not the network, set their latency (decision 0026). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster } from '../small-cluster.js'

const STEP_MS = 10
const TIME_BOUND_MS = 10_000
/** The timeouts from which a signer infers `--distance 150`. */
const DISTANT_TIMING = { hopTimeoutMs: 4000, reachBackMs: 1750 }

/**
 * Runs signers that share a machine, and so work on one batch after the other. Each caller submits
 * again `returnMs` after its transaction is executed.
 */
function sharedMachine({
  n = 4,
  fixedMs = 300,
  eachMs = 0,
  hopMs = 1,
  returnMs = 200,
  timeBoundMs = TIME_BOUND_MS,
  timing = {},
} = {}) {
  let busyUntil = 0
  const signingMs = () => Math.max(0, busyUntil - cluster.now)
  const cluster: SmallCluster = new SmallCluster({ n, fanout: n - 1, timeBoundMs, timing, signingMs })
  const proposals = new Map<string, { root: number; size: number; at: number; latencyMs?: number }>()
  cluster.delay = ({ at, message }) => {
    if (message.type === 'propose' && !proposals.has(message.batch.id)) {
      const size = message.batch.txIds.length
      busyUntil = Math.max(busyUntil, at) + fixedMs + eachMs * size
      proposals.set(message.batch.id, { root: message.batch.initiator, size, at })
    }
    return hopMs
  }
  let keys = 0
  const submit = (root: number, count: number) =>
    cluster.submitAll(
      root,
      Array.from({ length: count }, () => cluster.transaction([`k${keys++}`])),
    )
  const returns: { at: number; size: number }[] = []
  /** The callers go to `root`. Without one, they leave. */
  const run = (ms: number, root?: number) => {
    for (const end = cluster.now + ms; cluster.now < end; ) {
      cluster.run(STEP_MS)
      for (const [id, proposal] of proposals) {
        if (proposal.latencyMs !== undefined || !cluster.signers[proposal.root]?.journal.isExecuted(id)) continue
        proposal.latencyMs = cluster.now - proposal.at
        // A client sends its first transaction alone.
        const at = cluster.now + returnMs
        if (root !== undefined) returns.push({ at, size: 1 }, { at: at + STEP_MS, size: proposal.size - 1 })
      }
      while (returns[0] && returns[0].at <= cluster.now) submit(root ?? 0, returns.shift()?.size ?? 0)
    }
  }
  // The first batch shows the latency, and its probes the distance.
  submit(0, 1)
  run(3000)
  return { cluster, submit, run, batches: () => [...proposals.values()].slice(1) }
}

const sizesOf = (batches: { size: number }[]) => batches.map(({ size }) => size)

test('groups of callers that take turns are gathered into one batch, in a cluster of any size', () => {
  for (const n of [4, 16]) {
    const { submit, run, batches } = sharedMachine({ n })
    submit(0, 39)
    submit(0, 61)
    run(2000, 0)
    assert.equal(sizesOf(batches()).slice(0, 4), [39, 100, 100, 100])
  }
})

test('the next root signer gathers the callers from its first batch on', () => {
  const { submit, run, batches } = sharedMachine()
  submit(0, 100)
  run(1200, 1)
  assert.equal(
    batches().map(({ root, size }) => [root, size]),
    [
      [0, 100],
      [1, 100],
      [1, 100],
    ],
  )
})

test('distant signers do not wait for callers', () => {
  const { submit, run, batches } = sharedMachine({ fixedMs: 0, hopMs: 150 })
  submit(0, 39)
  submit(0, 61)
  run(400, 0)
  assert.equal(sizesOf(batches()), [39, 61])
})

test('however slow a batch was, the wait for its callers ends after two seconds', () => {
  const { submit, run, batches } = sharedMachine({ fixedMs: 1500 })
  submit(0, 39)
  submit(0, 5)
  run(6000)
  const [first, second] = batches()
  assert.is(Math.round(((second?.at ?? 0) - (first?.at ?? 0)) / 100), 35)
})

test('the slow batches of another root signer do not delay a signer that has just had a batch', () => {
  const { cluster, submit, run, batches } = sharedMachine()
  submit(1, 100)
  run(400)
  const submittedAt = cluster.now
  submit(0, 1)
  run(400)
  assert.is(batches().at(-1)?.at, submittedAt)
})

test('TIME-16: under overload, no batch takes half of the time bound, and the batches stay large', () => {
  const { submit, run, batches } = sharedMachine({ eachMs: 8 })
  submit(0, 1000)
  run(20_000, 0)
  const latencies = batches().map(({ latencyMs = 0 }) => latencyMs)
  assert.ok(Math.max(...latencies) < TIME_BOUND_MS / 2, latencies.join())
  const sizes = sizesOf(batches())
  assert.ok(sizes.length > 6 && Math.min(...sizes) > 200, sizes.join())
})

test('a latency that does not come from the size does not shrink the batches', () => {
  const { submit, run, batches } = sharedMachine({ fixedMs: 600, timeBoundMs: 2000 })
  submit(0, 1000)
  run(5000, 0)
  assert.ok(Math.max(...sizesOf(batches()).slice(3)) >= 384, sizesOf(batches()).join())
})

test('transactions that arrive at a fixed rate soon stop waiting for callers', () => {
  const { submit, run, batches } = sharedMachine({ fixedMs: 200 })
  for (let i = 0; i < 500; i++) {
    submit(0, 2)
    run(30)
  }
  const sizes = sizesOf(batches())
  assert.ok(sizes.filter((size) => size > 16).length <= sizes.length / 8, sizes.join())
})

test('the slow batch of another root signer holds up a trickle for at most half a second', () => {
  const { cluster, submit, run, batches } = sharedMachine({ fixedMs: 1000 })
  submit(1, 100)
  run(1100)
  submit(2, 1)
  const submittedAt = cluster.now
  while (batches().length < 2) {
    run(50)
    submit(2, 1)
  }
  assert.is(batches()[1]?.at, submittedAt + 500)
})

test('distant signers wait no longer when their root signer is saturated', () => {
  const { cluster, submit, run, batches } = sharedMachine({ fixedMs: 0, hopMs: 150, timing: DISTANT_TIMING })
  cluster.isSaturated = true
  submit(0, 39)
  submit(0, 5)
  run(1000)
  const [first, second] = batches()
  assert.is((second?.at ?? 0) - (first?.at ?? 0), 400)
})

test('saturated signers in shared processes gather their callers, although their probes are slow too', () => {
  const { cluster, submit, run, batches } = sharedMachine({ fixedMs: 400, hopMs: 40 })
  cluster.isSaturated = true
  submit(0, 39)
  submit(0, 61)
  run(2000, 0)
  assert.equal(sizesOf(batches()).slice(0, 3), [39, 100, 100])
})

test('quick signers with large batches are not held to the first capacity', () => {
  const { submit, run, batches } = sharedMachine({ fixedMs: 120 })
  submit(0, 3000)
  run(1000)
  assert.equal(sizesOf(batches()).slice(0, 2), [384, 1024])
})

test('a signer does not wait for more callers than its next batch may take', () => {
  const { submit, run, batches } = sharedMachine({ eachMs: 22 })
  submit(0, 120)
  run(2800)
  submit(0, 110)
  run(300)
  // The first batch is decided after 2,940 ms, which leaves a capacity of 102.
  assert.equal(sizesOf(batches()), [120, 102])
})

test.run()
