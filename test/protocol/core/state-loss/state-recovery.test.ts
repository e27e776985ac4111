// runs in CI
/**
 * Signers that lost their records resume signing within the epoch if their operators accept the
 * risk. They contradict none of their earlier statements, and block no other signer.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { longTest } from '../../../long-run.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

/**
 * Deletes all but the first `left` records of signers that are down. Their operators accept the
 * loss and the risk of a fork.
 */
function lose(cluster: SmallCluster, signers: readonly number[], left = 0): void {
  for (const signer of signers) {
    const records = cluster.records[signer] ?? []
    records.length = left
    records.push({ type: 'loss' }, { type: 'risk' })
    cluster.executed[signer] = []
  }
}

const returned = (cluster: SmallCluster, signer: number): boolean => cluster.signers[signer]?.hasLostRecords === false

for (const deltaMs of [0, 50])
  test(`if two of five signers lose all records under load, and all restart, they continue with one order and no signer is accused, with Δ = ${deltaMs}`, () => {
    const cluster = new SmallCluster({ n: 5, deltaMs })
    const batches = [0, 1, 2, 3, 4].map((signer) => cluster.propose(signer, ['a']).id)
    assert.ok(cluster.settle(...batches))
    // Votes of the signers that lose their records are in flight, or have reached only some
    // signers.
    cluster.delay = ({ to, message }) => (message.type === 'vote' && to < 2 ? undefined : HOP_MS)
    batches.push(...[0, 1, 2, 3, 4].map((signer) => cluster.propose(signer, ['a']).id))
    cluster.run(3 * HOP_MS)
    cluster.delay = () => HOP_MS
    for (const signer of [0, 1, 2, 3, 4]) cluster.crash(signer)
    lose(cluster, [3, 4])
    for (const signer of [0, 1, 2, 3, 4]) cluster.restart(signer)
    assert.ok(cluster.runUntil(() => returned(cluster, 3) && returned(cluster, 4)))
    const held = batches.filter((batchId) => cluster.signers[0]?.journal.hasArrived(batchId))
    assert.ok(cluster.settle(...held), 'what others hold is decided')
    const { id } = cluster.propose(3, ['a'])
    assert.ok(cluster.settle(id), 'and it goes on')
    assert.is(new Set(cluster.signers.map((signer) => signer?.journal.logs.orderDigest)).size, 1)
    assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
  })

longTest('a signer with intact records continues after a restart, however many batches two other signers lack', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  // The batches fill more than one page.
  for (let i = 0; i <= LIMITS.idsPerPage; i += 5)
    assert.ok(cluster.settle(...[0, 1, 2, 3, 4].map((signer) => cluster.propose(signer, [`key ${i}/${signer}`]).id)))
  for (const signer of [0, 1, 2, 3, 4]) cluster.crash(signer)
  lose(cluster, [3, 4])
  // The two signers cannot catch up before the others have verified their logs.
  cluster.delay = ({ to, message }) => (to >= 3 && ['have', 'page'].includes(message.type) ? undefined : HOP_MS)
  for (const signer of [0, 1, 2, 3, 4]) cluster.restart(signer)
  const isComparing = () => [0, 1, 2].some((signer) => cluster.signers[signer]?.isVerifyingLog)
  assert.ok(isComparing())
  assert.ok(
    cluster.runUntil(() => !isComparing(), 5_000),
    'they compare for ever',
  )
})

test('a signer with intact records keeps its log while new batches are in phase 3 and two other signers lack the earlier batches', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  const old = [0, 1, 2, 0, 1, 2].map((signer) => {
    const { id } = cluster.propose(signer, ['a'])
    assert.ok(cluster.settle(id))
    return id
  })
  // The signers receive two more batches in different orders, and neither batch is decided.
  cluster.delay = ({ from, to, message }) =>
    message.type === 'accept' ? undefined : message.type === 'propose' && (from + to) % 2 > 0 ? 3 * HOP_MS : HOP_MS
  cluster.propose(0, ['a'])
  cluster.propose(1, ['a'])
  assert.ok(cluster.runUntil(() => cluster.sentOf('order').length > 0))
  cluster.run(3 * HOP_MS)
  for (const signer of [0, 1, 2, 3, 4]) cluster.crash(signer)
  lose(cluster, [3, 4])
  cluster.forget()
  // The last signer to verify its log learns of phase 3 from the signers that have finished.
  for (const signer of [0, 1, 3, 4]) cluster.restart(signer)
  cluster.delay = ({ message }) => (message.type === 'accept' ? undefined : HOP_MS)
  cluster.run(400)
  cluster.restart(2)
  cluster.run(5_000)
  assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'start-over'))
  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(() => returned(cluster, 3) && returned(cluster, 4)))
  assert.ok(cluster.settle(...old, cluster.propose(3, ['b']).id))
})

test('a signer that lost its records signs nothing until all other signers have responded, and reports which signers it waits for', () => {
  const cluster = new SmallCluster({ n: 7 })
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  cluster.crash(5)
  cluster.crash(6)
  lose(cluster, [6])
  cluster.restart(6)
  cluster.run(30_000)
  assert.equal(cluster.signers[6]?.stateRecoveryProgress, { stage: 'statements', awaits: [5], lacks: 0 })
  const { id } = cluster.propose(0, ['a'])
  assert.not.ok(
    cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true, 20_000),
    'five are no quorum',
  )
  cluster.restart(5)
  assert.ok(cluster.settle(id))
  assert.ok(cluster.runUntil(() => returned(cluster, 6)))
  assert.is(cluster.signers[6]?.stateRecoveryProgress, undefined)
})

test('a signer whose own loss is not accepted does not respond, because its records may be restored', () => {
  const cluster = new SmallCluster({ n: 4 })
  for (const signer of [0, 1]) assert.ok(cluster.settle(cluster.propose(signer, ['a']).id))
  cluster.crash(2)
  cluster.crash(3)
  lose(cluster, [3])
  // The certificates of other signers show the signer that its votes are missing.
  const records = cluster.records[2] ?? []
  records.length = records.findIndex(({ type }) => type === 'vote')
  cluster.restart(2)
  cluster.restart(3)
  cluster.run(20_000)
  assert.equal(cluster.signers[3]?.stateRecoveryProgress, { stage: 'statements', awaits: [2], lacks: 0 })
  cluster.crash(2)
  lose(cluster, [2])
  cluster.restart(2)
  assert.ok(cluster.runUntil(() => returned(cluster, 2) && returned(cluster, 3)))
  assert.ok(cluster.settle(cluster.propose(3, ['a']).id))
})

/**
 * Makes all signers lose their records. Returns whether they continue as if no batch had been
 * decided.
 */
function allLose(decisionsKnown: boolean): boolean {
  const cluster = new SmallCluster({ n: 4, rules: { decisionsKnown } })
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  for (const signer of [0, 1, 2, 3]) cluster.crash(signer)
  lose(cluster, [0, 1, 2, 3])
  for (const signer of [0, 1, 2, 3]) cluster.restart(signer)
  cluster.run(10_000)
  if (!returned(cluster, 0)) assert.is(cluster.signers[0]?.stateRecoveryProgress?.lacks, 1)
  return cluster.signers.some((_, signer) => returned(cluster, signer))
}

test('no signer signs again if too few signers have their records, because a decision may be known to none of them', () => {
  assert.not.ok(allLose(true))
  assert.ok(allLose(false), 'without the rule they begin anew')
})

test('after a loss a signer’s next batch has a sequence number that none of its earlier batches can have had', () => {
  const cluster = new SmallCluster({ n: 4 })
  assert.ok(cluster.settle(cluster.propose(3, ['a']).id))
  cluster.delay = ({ from }) => (from === 3 ? undefined : HOP_MS)
  const gone = cluster.propose(3, ['a']).id
  cluster.crash(3)
  lose(cluster, [3])
  cluster.delay = () => HOP_MS
  cluster.restart(3)
  assert.ok(cluster.runUntil(() => returned(cluster, 3)))
  const { id } = cluster.propose(3, ['a'])
  assert.ok(cluster.settle(id))
  assert.is(cluster.signers[0]?.journal.hasArrived(gone), false)
  assert.is(cluster.signers[3]?.journal.get(id)?.batch.sequence, 1 + cluster.manifest.window)
})

test('LOSS-18: a late vote does not list a new batch that has a lock, whose vote is still to come', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.run(2000)
  cluster.crash(0)
  lose(cluster, [0])
  cluster.delay = ({ message }) => ('batchId' in message ? undefined : HOP_MS)
  const old = cluster.propose(1, ['k']).id
  cluster.run(100)
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => returned(cluster, 0)))
  // Only its root signer gets the certificate of the new batch, so both batches reach ballot 1.
  cluster.delay = ({ to, message }) => {
    const isLost = ['certificate', 'page', 'promise', 'finals'].includes(message.type)
    const isVoteOnOld = message.type === 'vote' && message.batchId === old
    return to === 0 || isLost || isVoteOnOld || (message.type === 'have' && message.certificate) ? undefined : HOP_MS
  }
  const fresh = cluster.propose(2, ['k']).id
  const sent = (type: 'notice' | 'prepare', batchId: string) => cluster.sentOf(type, batchId)[0]
  assert.ok(cluster.runUntil(() => [old, fresh].every((batchId) => sent('prepare', batchId))))
  const deliver = (type: 'notice' | 'prepare', batchId: string) => {
    const { from, message } = present(sent(type, batchId), 'a message')
    cluster.inject(from, 0, message)
  }
  const { batch, committed } = present(cluster.signers[2]?.journal.get(fresh), 'the new batch')
  for (const batchId of [old, fresh]) deliver('notice', batchId)
  cluster.inject(2, 0, { type: 'have', batch, certificate: present(committed, 'a decision').certificate })
  for (const batchId of [old, fresh]) deliver('prepare', batchId)
  cluster.delay = () => HOP_MS
  assert.ok(cluster.settle(old, fresh))
  const listed = (batchId: string) =>
    cluster.recordsOf(0, 'vote').find((vote) => vote.batchId === batchId)?.view.pending
  assert.equal([listed(old), listed(fresh)], [[], [old]])
})

test('a signer that resumed within the epoch does not vote again on a batch that it rolls back', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.run(2000)
  assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  cluster.crash(0)
  lose(cluster, [0])
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => returned(cluster, 0)))
  assert.equal(cluster.recordsOf(0, 'vote'), [], 'its vote is not restored')
  cluster.crash(0)
  cluster.records[0]?.push({ type: 'forget', stands: 0 })
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.logs.count === 1))
  assert.equal(cluster.recordsOf(0, 'vote'), [])
})

test('a batch that the rollback keeps is not forgotten, which would hold it in memory', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  const batches = [1, 2].map((signer) => cluster.propose(signer, ['k']).id)
  assert.ok(cluster.settle(...batches))
  const journal = new Journal(cluster.manifest)
  for (const record of [...cluster.recordsOf(0, 'batch'), ...cluster.recordsOf(0, 'certificate')]) journal.apply(record)
  journal.apply({ type: 'return', initiator: 0, next: 100 })
  journal.apply({ type: 'forget', stands: 1 })
  assert.equal(
    batches.map((batchId) => journal.get(batchId)?.isForgotten === true),
    batches.map((batchId) => !journal.isExecuted(batchId)),
  )
})

test('a signer also recovers its vote on an executed batch that another signer has yet to finish', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, fanout: 4 })
  cluster.delay = ({ to, message }) =>
    to === 3 && ['certificate', 'have', 'page'].includes(message.type) ? undefined : HOP_MS
  const { id } = cluster.propose(4, ['a'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  const votes = cluster.recordsOf(4, 'vote')
  cluster.crash(4)
  lose(cluster, [4])
  cluster.restart(4)
  assert.ok(cluster.runUntil(() => returned(cluster, 4)))
  assert.equal([cluster.orderAt(4), cluster.recordsOf(4, 'vote')], [[id], votes])
})

test.run()
