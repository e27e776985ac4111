// runs in CI
/**
 * After pruning, a restarted signer is in the same state. No signer prunes data that another signer
 * needs, and a signer that lacks pruned batches reports this.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { decodeSnapshot } from '../../../src/lib/protocol/core/journal/snapshot.js'
import type { Signer } from '../../../src/lib/protocol/core/signer.js'
import { compactKeyLogsOf } from '../../../src/lib/protocol/indexes/key-logs.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { PruningPolicy } from '../../../src/lib/protocol/pruning/pruning-policy.js'
import { isLongRun, longTest } from '../../long-run.js'
import { SmallCluster, type SmallClusterOptions } from '../core/small-cluster.js'

const EVERY = 5

/** Executes batches on a few keys, one after another, from these signers in turn. */
function executeMany(cluster: SmallCluster, count: number, initiators: readonly number[] = [0, 1, 2, 3, 4]): string[] {
  const ids: string[] = []
  for (let i = 0; i < count; i++) {
    const { id } = cluster.propose(initiators[i % initiators.length] ?? 0, [`k${i % 3}`])
    assert.ok(cluster.settle(id), `batch ${i} is executed`)
    ids.push(id)
    // Gives the signers time to compare their logs.
    cluster.run(cluster.manifest.timing.syncIntervalMs)
  }
  return ids
}

function pruningCluster(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n: 5, snapshotEvery: () => EVERY, ...options })
}

function signerOf(cluster: SmallCluster, index: number): Signer {
  const signer = cluster.signers[index]
  if (!signer) throw new Error(`signer ${index} is down`)
  return signer
}

function stateOf(cluster: SmallCluster, index: number): object {
  const { journal } = signerOf(cluster, index)
  const { logs, undecided, waiting, pruned } = journal
  const sequences = [0, 1, 2, 3, 4].map((initiator) => journal.nextSequence(initiator))
  const keys = logs.keys().map((key) => [key, logs.heightOf(key)])
  return {
    order: logs.orderDigest,
    executed: [...logs.executed],
    undecided: [...undecided],
    waiting: waiting.size,
    pruned,
    sequences,
    keys,
  }
}

for (const deltaMs of isLongRun ? [0, 50] : [50]) {
  test(`a signer restored from a snapshot and later records is in its previous state, and continues, with Δ ${deltaMs}`, () => {
    const cluster = pruningCluster({ deltaMs })
    const ids = executeMany(cluster, 30)
    const pruned = cluster.signers[1]?.journal.pruned ?? 0
    assert.ok(pruned >= EVERY, `${pruned} pruned`)
    assert.ok((cluster.bases[1]?.records ?? 0) >= 3 * pruned, 'the records of those batches are gone')
    const before = stateOf(cluster, 1)
    cluster.crash(1)
    cluster.restart(1)
    assert.equal(stateOf(cluster, 1), before)
    const [first = ''] = ids
    assert.is(cluster.signers[1]?.journal.get(first), undefined)
    assert.equal([...(cluster.signers[1]?.journal.logs.heightsOf(first) ?? [])], [['k0', 1]])
    executeMany(cluster, 3, [1])
    assert.is(new Set(cluster.signers.map((signer) => signer?.journal.logs.orderDigest)).size, 1)
    assert.equal(cluster.suspicions, [])
  })
}

longTest('a restarted signer continues to prune repeatedly', () => {
  const cluster = pruningCluster()
  executeMany(cluster, 3 * EVERY + 2)
  for (let life = 0; life < 2; life++) {
    cluster.crash(3)
    cluster.restart(3)
    executeMany(cluster, 3 * EVERY)
    const pruned = cluster.signers.map((signer) => signer?.journal.pruned ?? 0)
    const executed = signerOf(cluster, 3).journal.logs.executed.length
    assert.ok((pruned[3] ?? 0) >= executed - 2 * EVERY, `${pruned} of ${executed} pruned`)
  }
})

test('an idle cluster prunes what it has executed, so that a start has little to restore', () => {
  const cluster = pruningCluster()
  for (let i = 0; i < 4 * EVERY; i++) assert.ok(cluster.settle(cluster.propose(i % 5, ['k']).id))
  cluster.run(10 * cluster.manifest.timing.syncIntervalMs)
  for (const signer of cluster.signers)
    assert.ok((signer?.journal.pruned ?? 0) > 3 * EVERY, `${signer?.journal.pruned} pruned`)
})

test('batches that were in flight at a snapshot are complete after the records before the snapshot are deleted', () => {
  const cluster = pruningCluster()
  for (let round = 0; round < 12; round++) {
    // Several batches are in flight at a time, so some arrive before a snapshot and are executed
    // after it.
    for (let signer = 0; signer < 5; signer++) {
      cluster.submit(signer, cluster.transaction([`${signer}`]))
      cluster.run(7)
    }
    cluster.run(cluster.manifest.timing.syncIntervalMs)
    for (const { journal } of cluster.signers.filter((signer) => signer !== undefined))
      for (const batchId of journal.logs.executed.slice(journal.pruned))
        assert.is(journal.get(batchId)?.committed?.certificate.batchId, batchId)
  }
  for (const { journal } of cluster.signers.filter((signer) => signer !== undefined))
    assert.ok(journal.pruned >= 20, `${journal.pruned} pruned`)
})

test('a signer that rolls back its log keeps pruned batches, fetches the rest from other signers, and signs nothing twice', () => {
  const cluster = pruningCluster({ deltaMs: 50 })
  executeMany(cluster, 22)
  const pruned = cluster.signers[1]?.journal.pruned ?? 0
  assert.ok(pruned > 0 && pruned < 22)
  cluster.crash(1)
  cluster.records[1]?.push({ type: 'forget', stands: 0 })
  cluster.executed[1] = (cluster.executed[1] ?? []).slice(0, pruned)
  cluster.restart(1)
  assert.equal(
    [signerOf(cluster, 1).journal.pruned, signerOf(cluster, 1).journal.logs.executed.length],
    [pruned, pruned],
  )
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.logs.executed.length === 22, 20_000))
  executeMany(cluster, 2 * EVERY)
  assert.is(new Set(cluster.signers.map((signer) => signer?.journal.logs.orderDigest)).size, 1)
  assert.ok(signerOf(cluster, 1).journal.pruned > pruned)
  const votes = cluster.recordsOf(1, 'vote').map(({ batchId }) => batchId)
  assert.is(new Set(votes).size, votes.length)
  const before = stateOf(cluster, 1)
  cluster.crash(1)
  cluster.restart(1)
  assert.equal(stateOf(cluster, 1), before)
})

test('a transaction of a pruned batch is not executed again, before or after a restart', () => {
  const cluster = pruningCluster()
  const transaction = cluster.transaction(['k0'], 'once')
  const txId = cluster.submit(0, transaction)
  cluster.run(1000)
  executeMany(cluster, 20)
  const [base] = cluster.bases
  assert.ok(base?.history.some(({ transactions }) => toHex(transactions.txIds) === txId))
  for (let life = 0; life < 2; life++) {
    cluster.forget()
    cluster.submit(0, transaction)
    assert.equal(
      cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? [effect.status] : [])),
      ['known'],
    )
    cluster.crash(0)
    cluster.restart(0)
  }
})

test('a signer signs and records nothing more about a pruned batch, whatever messages arrive', () => {
  const cluster = pruningCluster()
  const heard: { from: number; message: Message }[] = []
  cluster.delay = ({ from, to, message }) => {
    if (to === 2) heard.push({ from, message })
    return 10
  }
  const ids = executeMany(cluster, 20)
  const pruned = new Set(ids.filter((batchId) => cluster.signers[2]?.journal.prunedBatchOf(batchId)))
  assert.ok(pruned.size >= EVERY)
  for (let life = 0; life < 2; life++) {
    const records = cluster.records[2]?.length
    for (const { from, message } of [...heard]) {
      cluster.inject(from, 2, message)
      if (message.type === 'propose') cluster.inject(from, 2, { type: 'have', batch: message.batch, certificate: null })
    }
    cluster.run(5000)
    const about = (cluster.records[2] ?? [])
      .slice(records)
      .filter((record) => record.type === 'batch' || record.type === 'vote')
    assert.equal(about, [])
    cluster.crash(2)
    cluster.restart(2)
    cluster.run(1000)
  }
})

test('nothing is pruned while a signer is offline, so that it can catch up; pruning then resumes', () => {
  const cluster = pruningCluster()
  executeMany(cluster, 2)
  cluster.crash(4)
  executeMany(cluster, 4 * EVERY, [0, 1, 2, 3])
  assert.equal(
    cluster.signers.map((signer) => signer?.journal.pruned),
    [0, 0, 0, 0, undefined],
  )
  cluster.restart(4)
  assert.ok(cluster.runUntil(() => cluster.signers[4]?.journal.logs.executed.length === 2 + 4 * EVERY))
  executeMany(cluster, 3 * EVERY)
  assert.ok(cluster.signers.every((signer) => (signer?.journal.pruned ?? 0) > 0))
})

longTest('after a long absence batches are pruned in portions, and no record is read for it', () => {
  const cluster = new SmallCluster({ n: 1 })
  const { journal } = signerOf(cluster, 0)
  const signer = { journal, hasLostRecords: false, isVerifyingLog: false, isHeldByAll: () => true }
  const pruning = new PruningPolicy(signer, { every: 2500, isReady: () => true })
  while (journal.logs.executed.length < 2500) {
    const { length } = journal.logs.executed
    cluster.submit(0, cluster.transaction([`k${length % 3}`]))
    assert.ok(cluster.runUntil(() => journal.logs.executed.length > length))
  }
  const records = cluster.records[0]?.length ?? 0
  const reads = cluster.reads
  const steps = [0]
  for (let now = 0; journal.pruned < 2500; now += 250) {
    const pruned = pruning.poll(now, records)
    assert.is(pruned?.executed, journal.pruned < 2500 ? undefined : 2500)
    if (journal.pruned > (steps.at(-1) ?? 0)) steps.push(journal.pruned)
  }
  assert.equal(steps, [0, 1000, 2000, 2500])
  assert.is(cluster.reads, reads)
})

test('an idle signer prunes after a tenth of the batches, and keeps the latest heads for its next start', () => {
  const cluster = new SmallCluster({ n: 1 })
  const { journal } = signerOf(cluster, 0)
  const { clusterId } = cluster.manifest
  const pruning = new PruningPolicy(
    { journal, hasLostRecords: false, isVerifyingLog: false, isHeldByAll: () => true },
    { every: 100, isReady: () => true },
  )
  for (let i = 0; i < 12; i++) {
    assert.ok(cluster.settle(cluster.propose(0, [`k${i % 3}`]).id))
  }
  journal.logs.hash(() => false)
  const records = cluster.records[0]?.length ?? 0
  const looks = [0, 250, 500, 750, 1000, 1250].map((now) => pruning.poll(now, records))
  assert.equal(
    looks.map((pruned) => pruned?.executed),
    [undefined, undefined, undefined, undefined, undefined, 12],
  )
  const { heads } = decodeSnapshot(clusterId, looks.at(-1)?.journal ?? new Uint8Array())
  assert.ok(heads)
  assert.equal([heads.executed, heads.keys, heads.heights], [12, ['k0', 'k1', 'k2'], [4, 4, 4]])
  for (const [i, key] of heads.keys.entries())
    assert.equal(heads.heads.slice(32 * i, 32 * i + 32), new Uint8Array(journal.logs.headOf(key)))
})

test('heads that were computed before a snapshot are available after a restart', () => {
  const cluster = new SmallCluster({ n: 1, snapshotEvery: () => EVERY })
  executeMany(cluster, 2 * EVERY, [0])
  const { logs } = signerOf(cluster, 0).journal
  logs.hash(() => false)
  executeMany(cluster, 2 * EVERY, [0])
  cluster.crash(0)
  cluster.restart(0)
  const again = signerOf(cluster, 0).journal
  assert.ok(again.pruned >= 2 * EVERY)
  assert.ok(compactKeyLogsOf(again.logs).hashed >= 2 * EVERY)
  assert.is(again.logs.orderDigest, logs.orderDigest)
})

test('an undecided batch prevents the pruning of all batches that were executed since it arrived', () => {
  const cluster = pruningCluster()
  executeMany(cluster, 1)
  // One signer's batch reaches only signer 0, so it is never decided.
  let stuck = ''
  cluster.delay = ({ from, to, message }) => {
    const about =
      'batchId' in message
        ? message.batchId
        : message.type === 'propose' || message.type === 'have'
          ? message.batch.id
          : undefined
    if (about !== undefined && about === stuck && from !== 0 && to !== 0) return undefined
    return about !== undefined && about === stuck ? undefined : 10
  }
  stuck = cluster.propose(0, ['lonely']).id
  executeMany(cluster, 4 * EVERY, [1, 2, 3, 4])
  const arrived = cluster.signers.filter((signer) => signer?.journal.undecided.has(stuck))
  assert.ok(arrived.length > 0)
  for (const signer of arrived) assert.ok((signer?.journal.pruned ?? 0) <= 1, `${signer?.journal.pruned} pruned`)
  cluster.delay = () => 10
  assert.ok(cluster.settle(stuck))
  executeMany(cluster, 3 * EVERY)
  assert.ok(cluster.signers.every((signer) => (signer?.journal.pruned ?? 0) > EVERY))
})

test('a signer that lost its store reports it if all other signers have pruned; an archive node lets it recover', () => {
  for (const keeps of [false, true]) {
    const cluster = pruningCluster({ snapshotEvery: (signer) => (keeps && signer === 3 ? 0 : EVERY) })
    executeMany(cluster, 20)
    assert.ok(cluster.signers.every((signer, i) => (keeps && i === 3) || (signer?.journal.pruned ?? 0) > 0))
    cluster.crash(4)
    cluster.records[4] = []
    cluster.bases[4] = undefined
    cluster.executed[4] = []
    cluster.restart(4)
    cluster.run(60_000)
    const { unobtainableBatch: beyondReach, journal } = signerOf(cluster, 4)
    if (keeps) assert.equal([beyondReach, journal.logs.executed.length], [undefined, 20])
    else assert.equal([beyondReach, journal.logs.executed.length], [cluster.signers[0]?.journal.logs.executed[0], 0])
  }
})

test.run()
