// runs in CI
/** In a deep tree, a parent stops waiting for a child that is late again and again (RELAY-19). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const HOP_MS = 5
const LATE = 6
const LARGE_BYTES = 260_000
/** Just less than a parent waits for a leaf with such a batch, which is 248 ms for each level. */
const LATE_MS = 230
const RESPONSES = new Set(['vote', 'endorse', 'accept'])

function deepCluster(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n: 7, tolerance: '1/3', fanout: 2, delay: () => HOP_MS, ...options })
}

function delayResponses(cluster: SmallCluster): void {
  cluster.delay = ({ from, message }) => (from === LATE && RESPONSES.has(message.type) ? LATE_MS : HOP_MS)
}

/** Makes these writes one after another, and returns the virtual time of each. */
function write(cluster: SmallCluster, count: number, bytes = 1): number[] {
  return Array.from({ length: count }, () => {
    const start = cluster.now
    const txId = cluster.submit(0, { ...cluster.transaction([`k${start}`]), payload: new Uint8Array(bytes) })
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.hasExecuted(txId) === true))
    const tookMs = cluster.now - start
    cluster.run(2 * LATE_MS)
    return tookMs
  })
}

/** Returns how many copies of ten batches exceed the one that each signer needs. */
function extraCopies(cluster: SmallCluster, bytes = 1): number {
  cluster.forget()
  write(cluster, 10, bytes)
  return cluster.sentOf('propose').length - 10 * (cluster.manifest.n - 1)
}

/** The three round trips of the slow path through two levels, which a missing vote costs anyway. */
const SLOW_PATH_MS = 12 * HOP_MS

for (const lateChildrenSkipped of [true, false])
  test(`a child that always responds just in time ${lateChildrenSkipped ? 'holds up nobody' : 'holds up its subtree without the rule'}`, () => {
    const cluster = deepCluster({ rules: { lateChildrenSkipped } })
    write(cluster, 8, LARGE_BYTES)
    delayResponses(cluster)
    write(cluster, 30, LARGE_BYTES)
    assert.is(Math.max(...write(cluster, 10, LARGE_BYTES)) <= SLOW_PATH_MS, lateChildrenSkipped)
    assert.equal(cluster.suspicions, [])
  })

test('a signer that is 150 ms away holds up nobody, executes every batch and is not suspected', () => {
  const cluster = deepCluster()
  cluster.delay = ({ from, to }) => (from === LATE || to === LATE ? 150 : HOP_MS)
  write(cluster, 30, LARGE_BYTES)
  assert.ok(Math.max(...write(cluster, 8, LARGE_BYTES)) <= SLOW_PATH_MS)
  assert.equal([cluster.orderAt(LATE), cluster.suspicions], [cluster.orderAt(0), []])
})

test('a child that responds at once, but sends the signatures of its subtree late, is bypassed too', () => {
  const cluster = deepCluster()
  cluster.delay = ({ from, to, message }) => {
    const isResponse = message.type === 'vote' || message.type === 'endorse' || message.type === 'accept'
    if (from !== LATE || to !== 0 || !isResponse) return HOP_MS
    cluster.inject(from, to, message.type === 'vote' ? { ...message, votes: null } : { ...message, accepts: null })
    return 2 * LATE_MS
  }
  write(cluster, 15, LARGE_BYTES)
  // Its empty responses count as timely, so it can cause a long wait now and then.
  const longWaits = write(cluster, 30, LARGE_BYTES).filter((ms) => ms > LATE_MS)
  assert.ok(longWaits.length <= 3, `${longWaits.length} of 30 writes waited`)
})

test('a child that has become timely is waited for again', () => {
  const cluster = deepCluster()
  delayResponses(cluster)
  write(cluster, 25, LARGE_BYTES)
  assert.ok(extraCopies(cluster, LARGE_BYTES) > 0)
  cluster.delay = () => HOP_MS
  write(cluster, 400)
  assert.is(extraCopies(cluster) + extraCopies(cluster), 0)
})

test('a late child that falls silent is suspected', () => {
  const cluster = deepCluster()
  delayResponses(cluster)
  write(cluster, 25, LARGE_BYTES)
  cluster.delay = ({ from, message }) => (from === LATE && RESPONSES.has(message.type) ? undefined : HOP_MS)
  write(cluster, 10)
  cluster.run(4 * cluster.manifest.timing.hopTimeoutMs)
  assert.equal([...new Set(cluster.suspicions.map(({ signer }) => signer))], [LATE])
})

test('a late child that the quorum needs gets no more copies sent around it than without the rule', () => {
  const copies = [true, false].map((lateChildrenSkipped) => {
    const cluster = deepCluster({ rules: { lateChildrenSkipped } })
    for (const signer of [4, 5]) cluster.crash(signer)
    delayResponses(cluster)
    write(cluster, 10, LARGE_BYTES)
    return extraCopies(cluster, LARGE_BYTES)
  })
  assert.is(copies[0], copies[1])
})

test('on slow uplinks, rare large batches among small ones make nobody late', () => {
  const cluster = deepCluster()
  cluster.delay = ({ message }) => (message.type === 'propose' && message.batch.bytes.length > 1000 ? 100 : HOP_MS)
  for (let i = 0; i < 2; i++) {
    write(cluster, 20)
    assert.is(extraCopies(cluster, LARGE_BYTES), 0)
  }
})

test.run()
