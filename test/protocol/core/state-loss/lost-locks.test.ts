// runs in CI
/** With the tolerance 1/3, a signer that resumes within the epoch restores its endorsements and its lock. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Attack } from '../attack.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

/** Stops a batch of signer 0 where this message is lost. The signers then lose their stores. */
function loseDuring(lost: 'lock' | 'accept', victims: readonly number[]) {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 3 })
  cluster.delay = ({ from, message: { type } }) =>
    type === 'timeout' || (type === 'vote' && from === 3) || (from === 0 && (type === lost || type === 'certificate'))
      ? undefined
      : HOP_MS
  const { id } = cluster.propose(0, ['k'])
  // Without the accepts of signers 2 and 3, there is no certificate.
  const { delay } = cluster
  cluster.delay = (sent) => (sent.message.type === 'accept' && sent.from > 1 ? undefined : delay(sent))
  cluster.run(20 * HOP_MS)
  const before = present(cluster.signers[1]?.journal.get(id), 'the batch')
  for (const signer of victims) {
    cluster.crash(signer)
    cluster.records[signer]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' }, { type: 'risk' })
  }
  // The root signer's repeated requests must not be what restores the records.
  const held = cluster.delay
  cluster.delay = (sent) => (['order', 'lock'].includes(sent.message.type) ? undefined : held(sent))
  for (const signer of victims) cluster.restart(signer)
  assert.ok(cluster.runUntil(() => victims.every((signer) => cluster.signers[signer]?.hasLostRecords === false)))
  return { cluster, id, before, after: present(cluster.signers[1]?.journal.get(id), 'the batch') }
}

for (const lost of ['lock', 'accept'] as const)
  for (const victims of [[1], [1, 2]])
    test(`LOCK-17: signers ${victims} lose their stores before a quorum has sent or received ${lost}`, () => {
      const { cluster, id, before, after } = loseDuring(lost, victims)
      assert.is(before.endorsed?.length, 1)
      assert.is(before.acceptedLock !== undefined, lost === 'accept')
      assert.equal([after.endorsed, after.acceptedLock], [before.endorsed, before.acceptedLock])
      cluster.delay = () => HOP_MS
      assert.ok(cluster.settle(id, cluster.propose(1, ['k']).id))
      assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
    })

for (const isOrderFirst of [true, false])
  test(`LOCK-17: one signer returns an ORDER ${isOrderFirst ? 'before' : 'after'} another returns its endorsements`, () => {
    const cluster = new SmallCluster({ n: 5, tolerance: '1/3', fanout: 4 })
    cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : HOP_MS)
    const { id, tree } = cluster.propose(0, ['k'])
    const victims = tree.permutation.slice(0, 3)
    const [endorser, witness] = tree.permutation.slice(3).sort((a, b) => (isOrderFirst ? a - b : b - a))
    // The witness misses ballot 1. The lock stays with its coordinator, and forces the ORDER of
    // ballot 2, which the endorser misses.
    cluster.delay = ({ to, message }) => {
      if (message.type === 'order') return to === (message.order.ballot === 1 ? witness : endorser) ? undefined : HOP_MS
      const isLost = ['vote', 'lock'].includes(message.type) || (message.type === 'endorse' && message.ballot > 1)
      return isLost ? undefined : HOP_MS
    }
    assert.ok(cluster.runUntil(() => cluster.recordsOf(present(witness, 'a witness'), 'endorse').length > 0))
    const before = present(cluster.recordsOf(0, 'endorse')[0], 'an endorsement')
    for (const signer of cluster.signers.keys()) cluster.crash(signer)
    for (const signer of victims)
      cluster.records[signer]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' }, { type: 'risk' })
    cluster.delay = () => HOP_MS
    for (const signer of cluster.signers.keys()) cluster.restart(signer)
    assert.ok(
      cluster.runUntil(() => cluster.signers[0]?.hasLostRecords === false, 120_000),
      'it never resumes',
    )
    assert.equal(cluster.recordsOf(0, 'endorse')[0], before)
    assert.ok(cluster.settle(id))
    assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
  })

test('LOSS-5: the statements of many later ballots do not displace an accept from a response', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 3 })
  // Signer 1 alone gets the lock of ballot 0, and no other lock is delivered.
  cluster.delay = ({ to, message }) => {
    if (message.type === 'lock') return to === 1 && message.lock.ballot === 0 ? HOP_MS : undefined
    return message.type === 'vote' && cluster.sentOf('vote', message.batchId)[0]?.message === message
      ? undefined
      : HOP_MS
  }
  const { id } = cluster.propose(0, ['k'])
  const known = () => present(cluster.signers[1]?.journal.get(id), 'the batch')
  assert.ok(cluster.runUntil(() => cluster.recordsOf(1, 'endorse').length > 10, 3_600_000))
  const { promised } = known()
  cluster.crash(1)
  cluster.records[1]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' }, { type: 'risk' })
  cluster.restart(1)
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.hasLostRecords === false))
  assert.ok(known().acceptedLock, 'its next promise would deny its accept')
  assert.ok(known().promised >= promised)
})

test('LOCK-17: another ORDER of the root signer does not hide the endorsed one from a response', () => {
  const attack = new Attack({ n: 4, liars: [3], tolerance: '1/3' })
  const { cluster } = attack
  const batch = attack.batch(3)
  attack.arrive(batch, [0, 1, 2])
  const order = attack.orderOfVotes(batch, attack.votes(batch, [0, 1, 3]))
  attack.order(attack.forged(batch, { ...order.value, tallies: null }, order.proof), [1])
  attack.order(order, [1])
  const endorsed = [{ batchId: batch.id, ballot: 0 }]
  cluster.inject(0, 1, { type: 'recall', epoch: 0, question: 1, from: 0, about: [], endorsed })
  const said = cluster.sent.flatMap(({ message }) => (message.type === 'recalled' ? message.said : []))
  assert.ok(said.some(({ orders }) => orders.some(({ value }) => value.tallies !== null)))
})

test('a slow certificate with its accept tells a signer that it has lost the lock', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 3 })
  cluster.crash(3)
  cluster.delay = ({ to, message }) => (to === 1 && message.type === 'certificate' ? undefined : HOP_MS)
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  cluster.crash(1)
  assert.is(cluster.records[1]?.pop()?.type, 'accept-lock')
  cluster.restart(1)
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.hasLostRecords === true))
})

test.run()
