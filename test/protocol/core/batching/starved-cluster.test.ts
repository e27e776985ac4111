/**
 * Signers that are short of processor time must not multiply their work. Clients turn to further
 * signers then, and every further batch with the same transaction conflicts with the others.
 * Signers that keep up must not pay for that when another one is frozen or censors a write.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { RootShares } from '../../../../src/lib/protocol/core/shares/root-shares.js'
import { rankOf } from '../../../../src/lib/protocol/model/certificate.js'
import { type Transaction, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { batchOf, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const PRODUCTION = { tolerance: '1/3', timeBoundMs: 10_000, priority: 'epoch' } as const
const SLOW_HOP_MS = 200
const HOUR_MS = 3_600_000

/** Returns the root signer of each batch that contains a transaction. */
function rootsOf(cluster: SmallCluster, transaction: Transaction): number[] {
  const txId = transactionId(cluster.manifest.clusterId, transaction)
  return [...cluster.signers.keys()].flatMap((signer) =>
    cluster
      .recordsOf(signer, 'batch')
      .flatMap(({ batch }) => (batch.initiator === signer && batch.txIds.includes(txId) ? signer : [])),
  )
}

function untilExecuted(cluster: SmallCluster, transaction: Transaction, limitMs = 120_000): void {
  const txId = transactionId(cluster.manifest.clusterId, transaction)
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.hasExecuted(txId) === true, limitMs))
}

/** Tells a signer at each step that messages have waited since the returned time. */
function addBacklog(cluster: SmallCluster, index: number, since: (now: number) => number): () => void {
  const signer = present(cluster.signers[index], 'a signer')
  const step = signer.step.bind(signer)
  signer.step = (event) => step({ ...event, waitingSince: since(event.now) })
  return () => {
    signer.step = step
  }
}

/** Delays every message, and lets the signers measure that. */
function slowDown(cluster: SmallCluster): void {
  cluster.delay = () => SLOW_HOP_MS
  for (let i = 0; i < 3; i++) assert.ok(cluster.settle(cluster.propose(2, [`slow ${i}`]).id))
}

test('a slow signer does not propose a transaction that has arrived in a batch a moment ago', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3, ...PRODUCTION })
  slowDown(cluster)
  const transaction = cluster.transaction(['k'])
  cluster.submit(0, transaction)
  cluster.run(SLOW_HOP_MS)
  cluster.submit(1, transaction)
  untilExecuted(cluster, transaction)
  assert.equal(rootsOf(cluster, transaction), [0])
})

test('BATCH-16: a submission that overtakes a long backlog waits for it', () => {
  for (const isRepeat of [true, false]) {
    const cluster = new SmallCluster({ n: 4, fanout: 3, ...PRODUCTION })
    cluster.delay = ({ to }) => (to === 1 ? 1000 : HOP_MS)
    const transaction = cluster.transaction(['k'])
    cluster.submit(0, isRepeat ? transaction : cluster.transaction(['other']))
    cluster.run(999)
    const endBacklog = addBacklog(cluster, 1, () => HOP_MS)
    cluster.submit(1, transaction)
    // The batch is the first message of the backlog.
    cluster.inject(0, 1, present(cluster.sentOf('propose')[0], 'a proposal').message)
    endBacklog()
    untilExecuted(cluster, transaction)
    assert.equal(rootsOf(cluster, transaction), [isRepeat ? 0 : 1])
  }
})

test('BATCH-16: a short backlog delays no transaction', () => {
  const cluster = new SmallCluster({ n: 4, ...PRODUCTION })
  const transaction = cluster.transaction(['k'])
  cluster.run(1000)
  addBacklog(cluster, 1, (now) => now - 200)
  cluster.submit(1, transaction)
  assert.equal(rootsOf(cluster, transaction), [1])
})

test('after an untimely batch, few of the 30 signers that hold its transaction propose it', () => {
  const cluster = new SmallCluster({ n: 31, fanout: 30, ...PRODUCTION, delay: () => 300 })
  cluster.clockErrorsMs.set(0, HOUR_MS)
  const transaction = cluster.transaction(['k'])
  assert.ok(cluster.settle(cluster.propose(5, ['first']).id))
  cluster.submit(0, transaction)
  cluster.run(550)
  for (let signer = 1; signer < 31; signer++) cluster.submit(signer, transaction)
  untilExecuted(cluster, transaction)
  const others = rootsOf(cluster, transaction).filter((root) => root !== 0)
  assert.ok(others.length <= 3, `the signers ${others} proposed it`)
})

test('while a batch stays undecided, few of the signers that hold its transaction propose it', () => {
  const cluster = new SmallCluster({ n: 16, fanout: 15, ...PRODUCTION })
  cluster.delay = ({ message }) => (message.type === 'propose' || message.type.startsWith('heads') ? 150 : undefined)
  const transaction = cluster.transaction(['k'])
  cluster.submit(0, transaction)
  cluster.run(500)
  for (let signer = 1; signer < 16; signer++) cluster.submit(signer, transaction)
  cluster.run(1.3 * cluster.manifest.timing.recoveryTimeoutMs)
  assert.equal(rootsOf(cluster, transaction), [0, 1])
})

test('one untimely batch does not make slow signers duplicate the later batches of its root signer', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3, ...PRODUCTION })
  const [first, later] = [cluster.transaction(['k']), cluster.transaction(['k'])]
  cluster.clockErrorsMs.set(0, -HOUR_MS)
  cluster.submit(0, first)
  cluster.clockErrorsMs.clear()
  untilExecuted(cluster, first)
  assert.equal(rootsOf(cluster, first), [0, 0])
  cluster.run(1000)
  slowDown(cluster)
  cluster.delay = ({ message }) => (message.type === 'vote' ? 400 : SLOW_HOP_MS)
  cluster.submit(0, later)
  cluster.run(SLOW_HOP_MS + 300)
  cluster.submit(1, later)
  untilExecuted(cluster, later)
  assert.equal(rootsOf(cluster, later), [0])
})

test('a root signer does not propose again what another signer has proposed in the meantime', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3, ...PRODUCTION })
  const transaction = cluster.transaction(['k'])
  cluster.clockErrorsMs.set(0, -HOUR_MS)
  cluster.submit(0, transaction)
  cluster.clockErrorsMs.clear()
  const untimely = present(cluster.sentOf('propose')[0], 'a proposal').message.batch.id
  // The second batch arrives after the first one everywhere, and stays undecided beyond the wait of TIME-15.
  cluster.delay = ({ message }) => (message.type === 'propose' ? HOP_MS + 1 : HOP_MS)
  cluster.submit(1, transaction)
  cluster.delay = ({ message }) =>
    batchOf(message) === untimely || ['propose', 'heads', 'heads-request'].includes(message.type) ? HOP_MS : undefined
  assert.ok(cluster.settle(untimely))
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  assert.equal(rootsOf(cluster, transaction), [0, 1])
})

test('a transaction is not proposed again while its committed batch waits for a predecessor', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3, ...PRODUCTION, rules: { shortWaits: false, holdBack: false } })
  const stalled = cluster.propose(2, ['k']).id
  cluster.delay = ({ message }) => (batchOf(message) === stalled ? undefined : HOP_MS)
  cluster.run(2 * HOP_MS)
  const transaction = cluster.transaction(['k'])
  cluster.submit(0, transaction)
  cluster.run(500)
  assert.is(cluster.signers[1]?.journal.waiting.size, 1)
  cluster.submit(1, transaction)
  cluster.run(3 * cluster.manifest.timing.recoveryTimeoutMs)
  cluster.delay = () => HOP_MS
  untilExecuted(cluster, transaction)
  assert.equal(rootsOf(cluster, transaction), [0])
})

test('a signer cannot renew the wait for a transaction with batches that stay undecided', () => {
  const attack = new Attack({ n: 4, liars: [0], ...PRODUCTION })
  const { cluster } = attack
  const transaction = cluster.transaction(['k'])
  cluster.delay = ({ message }) => (message.type.startsWith('heads') ? HOP_MS : undefined)
  for (let sequence = 0; sequence < 3; sequence++) {
    attack.arrive(attack.batchWith(0, sequence, transaction), [1])
    cluster.run(0.2 * cluster.manifest.timing.recoveryTimeoutMs)
    cluster.submit(1, transaction)
    cluster.run(0.2 * cluster.manifest.timing.recoveryTimeoutMs)
  }
  assert.equal(rootsOf(cluster, transaction), [1])
})

/**
 * Signer 0 of seven answers no message. It spreads a batch with a transaction, which signer 6 gets
 * after `afterMs`. With an old date, the batch will be untimely.
 */
function resendPastSilentSigner(attack: Attack, sequence: number, afterMs: number): Transaction {
  const { cluster, honest } = attack
  const transaction = cluster.transaction(['k'])
  attack.arrive(attack.batchWith(0, sequence, transaction), honest)
  cluster.run(afterMs)
  cluster.submit(6, transaction)
  return transaction
}

function withSilentSigner(distant: readonly number[] = []): Attack {
  const attack = new Attack({ n: 7, liars: [0], ...PRODUCTION })
  const hopMs = ({ from, to }: Sent): number => (distant.includes(from) || distant.includes(to) ? SLOW_HOP_MS : HOP_MS)
  // The others measure their response times while this batch is undecided.
  attack.delayOf = (sent) => (sent.message.type === 'vote' ? 2000 : hopMs(sent))
  const transaction = attack.cluster.transaction(['first'])
  attack.cluster.submit(1, transaction)
  untilExecuted(attack.cluster, transaction)
  attack.delayOf = hopMs
  attack.cluster.run(3000)
  return attack
}

test('a signer that keeps up does not wait for a batch that a censoring signer has just sent', () => {
  const attack = withSilentSigner()
  const transaction = resendPastSilentSigner(attack, 0, HOP_MS)
  assert.equal(rootsOf(attack.cluster, transaction), [6])
})

test('a censoring signer cannot make a signer slow with the help of f distant ones', () => {
  const attack = withSilentSigner([2, 3])
  const transaction = resendPastSilentSigner(attack, 0, HOP_MS)
  assert.equal(rootsOf(attack.cluster, transaction), [6])
})

test('a signer that keeps up proposes as soon as an untimely batch is executed, and waits for no further one', () => {
  const attack = withSilentSigner()
  const { cluster } = attack
  const first = resendPastSilentSigner(attack, 0, 300)
  assert.equal(rootsOf(cluster, first), [])
  assert.ok(cluster.runUntil(() => cluster.executed[6]?.at(-1)?.value.untimely === true))
  cluster.run(0)
  assert.equal(rootsOf(cluster, first), [6])
  untilExecuted(cluster, first)
  const second = resendPastSilentSigner(attack, 1, 300)
  assert.equal(rootsOf(cluster, second), [6])
})

test('PROPOSE-13: a batch that has waited long for its share is decided without a recovery', () => {
  const rootShares = Array.from({ length: 7 }, () => new RootShares())
  const cluster = new SmallCluster({ n: 7, fanout: 2, ...PRODUCTION, rootShares })
  assert.ok(cluster.settle(cluster.propose(1, ['other']).id))
  const { id } = cluster.propose(0, ['k'])
  // The others blame signer 0 for one slow conflict after another.
  for (let i = 0; i < 4; i++) {
    for (const shares of rootShares.slice(1)) shares.onHeldUp(cluster.manifest, [0], 2000, cluster.now)
    cluster.run(500)
  }
  assert.not.ok(cluster.signers[1]?.journal.hasArrived(id))
  assert.ok(cluster.settle(id))
  const { certificate, value } = present(cluster.executed[1]?.at(-1), 'a batch')
  assert.ok(rankOf(certificate) <= 0 && !value.untimely)
})

test.run()
