// runs in CI
/**
 * Tests unstable links. Only progress postpones a timeout. Work that a lost connection delayed
 * resumes as soon as the connection is restored, without waiting for a timeout that has grown
 * meanwhile.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { type Order, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const TIMING = { hopTimeoutMs: 400, recoveryTimeoutMs: 1000 }
/** The time for one and a half complete round trips, which is far less than any timeout. */
const AT_ONCE_MS = 8 * HOP_MS

/**
 * Creates a batch that all signers know and that stays undecided in ballot 0, because all votes are
 * lost.
 */
function undecided(
  n: number,
  lost: (sent: Sent) => boolean = () => false,
  rules: Partial<Rules> = {},
): { cluster: SmallCluster; id: string; permutation: readonly number[] } {
  const cluster = new SmallCluster({ n, timing: TIMING, rules })
  cluster.delay = (sent) => (sent.message.type === 'vote' || lost(sent) ? undefined : HOP_MS)
  const { id, tree } = cluster.propose(0, ['k'])
  cluster.run(5 * HOP_MS)
  return { cluster, id, permutation: tree.permutation }
}

function isCommitted(cluster: SmallCluster, id: string): boolean {
  return cluster.signers.some((signer) => signer?.journal.get(id)?.committed)
}

/**
 * Advances time until the batch is in a ballot with a matching coordinator, whose wait for promises
 * is over.
 */
function runUntilPrepared(cluster: SmallCluster, id: string, isCoordinator: (signer: number) => boolean): number {
  let coordinator = -1
  cluster.forget()
  const found = cluster.runUntil(() => {
    coordinator = cluster.sentOf('prepare', id).at(-1)?.from ?? -1
    return isCoordinator(coordinator)
  })
  assert.ok(found)
  cluster.run(TIMING.hopTimeoutMs + 5 * HOP_MS)
  return coordinator
}

test('a root signer that connects and disconnects faster than any timeout does not postpone other signers’ timeouts', () => {
  const { cluster, id } = undecided(5, ({ from, message }) => from === 0 && message.type !== 'propose')
  const others = [1, 2, 3, 4]
  const begun = cluster.now
  while (!isCommitted(cluster, id) && cluster.now < begun + 20_000) {
    for (const other of others) cluster.cut(0, other)
    cluster.run(TIMING.hopTimeoutMs / 4)
    for (const other of others) cluster.join(0, other)
    cluster.run(TIMING.hopTimeoutMs / 4)
  }
  assert.ok(isCommitted(cluster, id))
  assert.ok(cluster.now - begun < TIMING.hopTimeoutMs + TIMING.recoveryTimeoutMs, `it took ${cluster.now - begun} ms`)
})

/**
 * Returns the highest ballot that a signer has requested after this many timeouts, while it
 * receives the same messages repeatedly.
 */
function ballotDespite(repeat: (order: Order, round: number) => Order): number {
  // Without this rule, an order that is already accepted is evaluated again, like an order that
  // cannot be accepted yet.
  const { cluster, id, permutation } = undecided(5, ({ message }) => message.type === 'accept' && message.ballot > 0, {
    oneAccept: false,
  })
  assert.ok(cluster.runUntil(() => cluster.sentOf('order', id).some(({ message }) => message.order.ballot > 0)))
  cluster.run(2 * HOP_MS)
  const order = cluster.sentOf('order', id).at(-1)?.message.order
  if (!order) throw new Error('no order was sent')
  const from = permutation[order.ballot % 5] ?? 0
  const to = from === 4 ? 3 : 4
  // No other signer moves this signer to another ballot.
  for (const other of [0, 1, 2, 3, 4]) if (other !== to) cluster.cut(other, to)
  for (let round = 0; round < 40; round++) {
    const said = signOrder(FAKE, cluster.manifest, cluster.keys[from]?.link ?? new Uint8Array(32), repeat(order, round))
    cluster.inject(from, to, { type: 'order', order: said })
    cluster.run(TIMING.recoveryTimeoutMs / 2)
  }
  return (cluster.signers[to]?.components.ballots.ballotOf(id) ?? 0) - order.ballot
}

test('an order that is repeated indefinitely counts as progress once', () => {
  assert.ok(ballotDespite((order) => order) > 0)
})

test('invalid orders of ever higher ballots do not count as progress', () => {
  assert.ok(ballotDespite((order, round) => ({ ...order, ballot: order.ballot + 5 * (round + 1) })) > 0)
})

test('a restored quorum is used immediately, however long the timeouts have grown', () => {
  let isApart = true
  const { cluster, id, permutation } = undecided(9, ({ message }) => message.type === 'prepare' && isApart)
  const [root = 0, next = 0, ...others] = permutation
  const [alone = 0, ...together] = others
  for (const gone of [root, next]) cluster.crash(gone)
  // Two consecutive ballots have an unreachable coordinator, and the other signers' attempts are
  // lost, so resending messages does not help in these ballots.
  const isGivenUp = (signer: number): boolean => {
    const ballot = cluster.signers[signer]?.components.ballots.ballotOf(id) ?? 0
    return ballot > 0 && ballot % 9 === 0
  }
  assert.ok(cluster.runUntil(() => together.every(isGivenUp), 1_000 * TIMING.recoveryTimeoutMs))
  // The quorum is lost only now, because ballots do not advance without one.
  for (const other of together) cluster.cut(alone, other)
  cluster.run(TIMING.recoveryTimeoutMs)
  const begun = cluster.now
  for (const other of together) cluster.join(alone, other)
  isApart = false
  assert.ok(cluster.settle(id))
  assert.ok(cluster.now - begun < 5 * TIMING.recoveryTimeoutMs, `it took ${cluster.now - begun} ms`)
})

test('a signer that reconnects is asked for its promise if a ballot waits for it', () => {
  const { cluster, id } = undecided(5)
  cluster.crash(0)
  cluster.crash(4)
  runUntilPrepared(cluster, id, (signer) => signer > 0 && signer < 4)
  assert.not.ok(isCommitted(cluster, id))
  cluster.restart(4)
  assert.ok(cluster.runUntil(() => isCommitted(cluster, id), AT_ONCE_MS))
})

test('a signer that reconnects is asked for its accept if an order waits for it', () => {
  let gone = -1
  const { cluster, id } = undecided(
    5,
    ({ to, message }) => message.type === 'order' && message.order.ballot > 0 && to === gone,
  )
  cluster.crash(0)
  const coordinator = runUntilPrepared(cluster, id, (signer) => {
    gone = signer === 4 ? 3 : 4
    return signer > 0
  })
  assert.not.ok(isCommitted(cluster, id))
  cluster.cut(coordinator, gone)
  cluster.run(HOP_MS)
  const lost = gone
  gone = -1
  cluster.join(coordinator, lost)
  assert.ok(cluster.runUntil(() => isCommitted(cluster, id), AT_ONCE_MS))
})

test('a timeout message that was lost with a connection is sent again', () => {
  const { cluster, id, permutation } = undecided(9, ({ message }) => message.type === 'timeout')
  const coordinator = permutation[1] ?? 0
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout', id).filter(({ to }) => to === coordinator).length === 8))
  cluster.run(HOP_MS)
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : HOP_MS)
  assert.is(cluster.sentOf('prepare', id).length, 0)
  for (const other of [permutation[2] ?? 0, permutation[3] ?? 0]) {
    cluster.cut(coordinator, other)
    cluster.run(HOP_MS)
    cluster.join(coordinator, other)
  }
  assert.ok(cluster.runUntil(() => isCommitted(cluster, id), AT_ONCE_MS))
})

for (const deltaMs of [0, 50])
  test(`batches in flight when all signers crashed are decided as soon as the signers restart, without waiting for a timeout, Δ = ${deltaMs}`, () => {
    const random = new SeededRandom('crash of all')
    const cluster = new SmallCluster({ n: 4, deltaMs, delay: () => 1 + random.upTo(10) })
    const signers = [0, 1, 2, 3]
    for (let i = 0; i < 40; i++) {
      cluster.submit(i % 4, cluster.transaction([`k${random.upTo(4)}`]))
      cluster.run(1 + random.upTo(10))
    }
    const journals = () => cluster.signers.flatMap((signer) => signer?.journal ?? [])
    const open = new Set(journals().flatMap(({ undecided }) => [...undecided]))
    for (const signer of signers) cluster.crash(signer)
    for (const signer of signers) cluster.restart(signer)
    const isDecided = () => journals().every((journal) => [...open].every((batchId) => journal.isDecided(batchId)))
    assert.ok(open.size > 0 && !isDecided())
    assert.ok(cluster.runUntil(isDecided, cluster.manifest.timing.recoveryTimeoutMs / 2))
  })

test('a signer that has obtained a batch elsewhere is not left behind by those that have pruned it', () => {
  const [supplier, behind] = [2, 3]
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
  for (const signer of [0, 1, supplier]) cluster.cut(signer, behind)
  const missed = cluster.propose(supplier, ['k']).id
  cluster.run(10_000)
  for (const signer of [0, 1]) {
    cluster.crash(signer)
    cluster.beginFrom(signer, supplier)
    cluster.restart(signer)
    cluster.join(signer, behind)
  }
  cluster.run(10_000)
  assert.is(cluster.signers[behind]?.unobtainableBatch, missed)
  cluster.join(supplier, behind)
  cluster.run(10_000)
  assert.equal(cluster.orderAt(behind), [missed])
  cluster.crash(supplier)
  cluster.run(60_000)
  assert.is(cluster.signers[behind]?.unobtainableBatch, undefined)
})

test.run()
