// runs in CI
/** The time rules (protocol/time.md), on real signers in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { EpochOrderDigest } from '../../../src/lib/protocol/core/ordering/epoch-order-digest.js'
import type { LoggedTime } from '../../../src/lib/protocol/core/ordering/execution-order.js'
import { validateVoteSet } from '../../../src/lib/protocol/model/certificate.js'
import { proveOrderInvalid } from '../../../src/lib/protocol/model/prove-order-is-invalid.js'
import { decodeBatch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { Attack } from './attack.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions, START_MS } from './small-cluster.js'

const BOUND_MS = 10_000
const HOUR_MS = 3_600_000

const bounded = (options: SmallClusterOptions) => new SmallCluster({ timeBoundMs: BOUND_MS, ...options })

/** Proposes a batch on these keys, and returns it as the root signer executed it. */
function execute(cluster: SmallCluster, root: number, keys: readonly string[]) {
  const { id } = cluster.propose(root, keys)
  assert.ok(cluster.settle(id))
  const executed = cluster.executed[root]?.find(({ batch }) => batch.id === id)
  assert.ok(executed)
  return executed
}

/** Returns the execution time of each application of a transaction at a signer. */
function appliedAt(cluster: SmallCluster, signer: number, txId: string): (number | undefined)[] {
  return (cluster.executed[signer] ?? [])
    .filter(({ batch, skipped }) => batch.txIds.some((id, index) => id === txId && !skipped.has(index)))
    .map(({ timeMs }) => timeMs)
}

test('a batch is executed at its timestamp, to the millisecond, on the fast path', () => {
  const cluster = bounded({ n: 4 })
  cluster.run(1234)
  const proposedAt = START_MS + cluster.now
  const { timeMs, certificate, batch } = execute(cluster, 0, ['k'])
  assert.equal([timeMs, certificate.type], [proposedAt, 'fast'])
  assert.is(decodeBatch(cluster.manifest.clusterId, batch.bytes.slice()).ms, proposedAt % 1000)
})

for (const errorMs of [-HOUR_MS, BOUND_MS + 100])
  test(`a timestamp that is off by ${errorMs} ms executes nothing, unless the check is removed`, () => {
    for (const timestampsChecked of [true, false]) {
      const cluster = bounded({ n: 4, rules: { timestampsChecked } })
      cluster.clockErrorsMs.set(0, errorMs)
      const { batch, value, skipped, heights } = execute(cluster, 0, ['k'])
      const [txId = ''] = batch.txIds
      assert.is(cluster.signers[1]?.journal.hasExecuted(txId), !timestampsChecked)
      if (!timestampsChecked) continue
      assert.equal([value.untimely, [...skipped.values()], heights.get('k')], [true, ['untimely'], 1])
      assert.equal(cluster.withdraw(0, [txId]), [])
      cluster.clockErrorsMs.clear()
      cluster.run(3000)
      for (const signer of cluster.signers.keys()) {
        const [timeMs = 0, ...again] = appliedAt(cluster, signer, txId)
        assert.ok(Math.abs(timeMs - START_MS) < 2000, 'the false timestamp has no effect on the key')
        assert.equal(again, [])
      }
    }
  })

test('c voters cannot make a batch untimely, and c + 1 can', () => {
  for (const wrong of [2, 3]) {
    const cluster = bounded({ n: 7 })
    for (let signer = 1; signer <= wrong; signer++) cluster.clockErrorsMs.set(signer, HOUR_MS)
    const { value, certificate } = execute(cluster, 0, ['k'])
    assert.equal([value.untimely ?? false, certificate.type], [wrong > cluster.manifest.inclusion, 'slow'])
  }
})

test('q − c − 1 Byzantine signers, with the root, cannot have a stale batch executed', () => {
  const attack = new Attack({ n: 7, liars: [0, 1, 2], timeBoundMs: BOUND_MS })
  const { cluster, honest } = attack
  const batch = attack.batch(0)
  attack.arrive(batch, honest)
  const quorum = [0, 1, 2, 3, 4, 5]
  for (const signer of honest)
    cluster.inject(0, signer, { type: 'certificate', certificate: attack.fast(batch, quorum) })
  assert.not.ok(honest.some((signer) => cluster.signers[signer]?.journal.isDecided(batch.id)))
  const order = attack.orderOfVotes(batch, attack.votes(batch, quorum))
  assert.is(order.value.untimely, true)
  const forged = attack.forged(batch, { ...order.value, untimely: undefined }, order.proof)
  attack.order(forged, honest)
  assert.is(attack.certified(forged), undefined)
  assert.is(proveOrderInvalid(FAKE, cluster.manifest, 0, batch, forged).type, 'false')
  assert.is(proveOrderInvalid(FAKE, cluster.manifest, 0, batch, order).type, 'unproved')
})

test('recovery long after a hidden fast decision keeps its verdict, although all signers restart', () => {
  const cluster = bounded({ n: 5, fanout: 4 })
  cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  for (const signer of cluster.signers.keys()) cluster.crash(signer)
  cluster.run(HOUR_MS)
  cluster.delay = () => HOP_MS
  for (const signer of [1, 2, 3, 4]) cluster.restart(signer)
  assert.ok(cluster.settle(id))
  const [fast, recovered] = [cluster.executed[0]?.[0], cluster.executed[1]?.[0]]
  assert.equal([fast?.certificate.type, recovered?.certificate.type], ['fast', 'slow'])
  assert.equal([recovered?.value.untimely, recovered?.timeMs], [undefined, fast?.timeMs])
})

test('a transaction in flight during an hour of downtime is executed once, unless it is not requeued', () => {
  for (const untimelyRequeued of [true, false]) {
    const cluster = bounded({ n: 4, rules: { untimelyRequeued } })
    const txId = cluster.submit(0, cluster.transaction(['k']))
    for (const signer of cluster.signers.keys()) cluster.crash(signer)
    cluster.run(HOUR_MS)
    for (const signer of cluster.signers.keys()) cluster.restart(signer)
    assert.ok(cluster.runUntil(() => cluster.executed[0]?.[0]?.value.untimely === true))
    // The queue is lost again before the signer has proposed the transaction.
    cluster.crash(0)
    cluster.restart(0)
    cluster.run(5000)
    cluster.restartEach()
    cluster.run(5000)
    for (const signer of cluster.signers.keys()) {
      const isAfterDowntime = appliedAt(cluster, signer, txId).map((timeMs = 0) => timeMs > START_MS + HOUR_MS)
      assert.equal(isAfterDowntime, untimelyRequeued ? [true] : [])
      assert.is(cluster.executed[signer]?.length, untimelyRequeued ? 2 : 1)
    }
  }
})

test('a signer whose clock stays wrong proposes one batch per hop timeout, until another signer succeeds', () => {
  const cluster = bounded({ n: 4 })
  cluster.clockErrorsMs.set(0, HOUR_MS)
  const transaction = cluster.transaction(['k'])
  const txId = cluster.submit(0, transaction)
  cluster.run(3 * cluster.manifest.timing.hopTimeoutMs - 100)
  assert.is(cluster.orderAt(1).length, 3)
  cluster.submit(1, transaction)
  cluster.run(3000)
  const count = cluster.orderAt(1).length
  cluster.run(5000)
  assert.equal([appliedAt(cluster, 0, txId).length, cluster.orderAt(1).length], [1, count])
})

test('a signer keeps a queued transaction that another signer’s untimely batch contains', () => {
  const cluster = bounded({ n: 4, rules: { untimelyRequeued: false } })
  cluster.clockErrorsMs.set(0, HOUR_MS)
  cluster.delay = ({ message }) => (message.type === 'vote' ? 400 : HOP_MS)
  const transaction = cluster.transaction(['k'])
  const txId = cluster.submit(0, transaction)
  cluster.run(300)
  cluster.submit(1, transaction)
  assert.is(cluster.signers[1]?.components.proposer.waiting.length, 1)
  cluster.run(4000)
  assert.is(appliedAt(cluster, 1, txId).length, 1)
})

for (const [n, tolerance] of [
  [7, '1/2'],
  [4, '1/3'],
] as const)
  test(`one of ${n} signers cannot hold a transaction back by putting it into one untimely batch after another`, () => {
    const attack = new Attack({ n, tolerance, liars: [0], timeBoundMs: BOUND_MS })
    const { cluster, honest } = attack
    const transaction = cluster.transaction(['k'])
    let batch = attack.batchWith(0, 0, transaction)
    attack.arrive(batch, honest)
    cluster.run(300)
    const txId = cluster.submit(1, transaction)
    // The next batch arrives before the others can finish the previous one.
    while (cluster.now < 7000 && appliedAt(cluster, 1, txId).length === 0) {
      cluster.forget()
      batch = attack.batchWith(0, batch.sequence + 1, transaction)
      attack.arrive(batch, honest)
      cluster.runUntil(() => cluster.sentOf('prepare', batch.id).length > 0)
    }
    assert.is(appliedAt(cluster, 1, txId).length, 1)
  })

test('time never decreases on a key, after a restart, pruning and state sync, unless the rule is removed', () => {
  for (const timeNeverDecreases of [true, false]) {
    const cluster = bounded({ n: 4, rules: { timeNeverDecreases }, snapshotEvery: (signer) => (signer === 1 ? 1 : 0) })
    cluster.clockErrorsMs.set(0, BOUND_MS - 100)
    const { timeMs: ahead = 0 } = execute(cluster, 0, ['a'])
    cluster.clockErrorsMs.set(0, HOUR_MS)
    assert.ok(execute(cluster, 0, ['a', 'b']).value.untimely)
    cluster.clockErrorsMs.clear()
    assert.ok(cluster.runUntil(() => (cluster.signers[1]?.journal.pruned ?? 0) >= 2, 8000))
    cluster.restartEach()
    const { batch, timeMs } = execute(cluster, 2, ['b'])
    assert.is(timeMs === ahead, timeNeverDecreases)
    assert.ok((execute(cluster, 2, ['c']).timeMs ?? ahead) < ahead, 'other keys have their own time')
    cluster.crash(3)
    cluster.beginFrom(3, 0)
    cluster.restart(3)
    for (const signer of cluster.signers) {
      assert.is(signer?.journal.logs.timeMsOf(batch.id), timeMs)
      assert.is(signer?.journal.logs.orderDigest, cluster.signers[0]?.journal.logs.orderDigest)
    }
  }
})

test('a transaction expires by the execution time of its batch', () => {
  const cluster = bounded({ n: 4 })
  cluster.clockErrorsMs.set(0, BOUND_MS - 100)
  execute(cluster, 0, ['k'])
  cluster.submit(1, cluster.transaction(['k'], '', { expiry: START_MS / 1000 + 5 }))
  cluster.run(1000)
  assert.is(cluster.executed[1]?.[1]?.skipped.get(0), 'expired')
})

test('the timestamp of a batch without keys is neither checked nor used', () => {
  const cluster = bounded({ n: 4 })
  cluster.clockErrorsMs.set(0, HOUR_MS)
  const { skipped, timeMs } = execute(cluster, 0, [])
  assert.equal([skipped.size, timeMs], [0, 0])
})

test('logs that differ only in a verdict have different heads and digests', () => {
  const digestsOf = (time: LoggedTime) => {
    const logs = new KeyLogs('00'.repeat(32), undefined, { restartsLogsAfter: () => true })
    logs.append('11'.repeat(32), ['k'], time)
    const epochDigest = new EpochOrderDigest('00'.repeat(32), () => ({ logs, epochStart: 0, count: 1 })).digest
    const before = [toHex(logs.headOf('k')), logs.orderDigest, epochDigest]
    logs.append('22'.repeat(32), ['musig:epoch'], { timeMs: 5 })
    return [...before, logs.orderDigest]
  }
  const [timely, untimely] = [digestsOf({ timeMs: 5 }), digestsOf({ timeMs: 5, untimely: true })]
  assert.equal(timely, digestsOf({}))
  assert.not.ok(timely.some((digest) => untimely.includes(digest)))
})

test('a cluster without a time bound neither sends nor accepts the new fields', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3 })
  const { batch, timeMs, certificate } = execute(cluster, 0, ['k'])
  assert.equal([batch.ms, timeMs], [undefined, undefined])
  const body = { epoch: 0, initiator: 0, sequence: 1, time: 1, ms: 1, transactions: [cluster.transaction(['k'])] }
  const withMs = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, cluster.keys[0]?.link ?? new Uint8Array(), body)
  cluster.inject(0, 1, { type: 'propose', batch: withMs, reference: { heights: new Map(), pending: [] } })
  cluster.inject(0, 2, { type: 'have', batch: withMs, certificate: null })
  assert.not.ok(cluster.signers.some((signer) => signer?.journal.hasArrived(withMs.id)))
  assert.ok(certificate.type === 'fast')
  const entries = certificate.votes.entries.map((entry) => ({
    ...entry,
    view: { ...entry.view, untimely: true as const },
  }))
  assert.match(validateVoteSet(FAKE, cluster.manifest, batch.id, { ...certificate.votes, entries }) ?? '', 'time bound')
})

test('a restated view brings no verdict into a cluster without a time bound (TIME-1)', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: 100 })
  const batch = story.batch(3, [4])
  story.arrive(batch, story.honest)
  story.prepare(batch, 1, story.honest)
  const view = { heights: new Map(), pending: [] }
  assert.not.ok(story.orderOfPromises(batch, 1, [], { restated: view }).value.untimely)
  assert.throws(() => story.orderOfPromises(batch, 1, [], { restated: { ...view, untimely: true } }), /time bound/)
})

test.run()
