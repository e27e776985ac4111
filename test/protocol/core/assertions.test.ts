/** Neither a restart nor a Byzantine signer can make an honest signer fail an assertion. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { promiseSetOf } from '../../../src/lib/protocol/core/recovery/aggregate-promises-into-proof.js'
import { signOrder } from '../../../src/lib/protocol/model/certificate.js'
import { timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { coordinatorOf } from '../../../src/lib/protocol/model/signer-priority.js'
import { countedViews } from '../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../src/lib/protocol/model/vote-tally.js'
import { Attack } from './attack.js'
import { change } from './membership/eviction.js'
import { FAKE, SmallCluster } from './small-cluster.js'

/** A repeated TIMEOUT makes the others help with ballot 1 of a batch that they have executed. */
function askForHelp(cluster: SmallCluster, liar: number, batchId: string) {
  const signature = FAKE.bls.sign(present(cluster.keys[liar], 'a key').bls, timeoutDigest(cluster.manifest, batchId, 1))
  const others = [0, 1, 2, 3, 4].filter((signer) => signer !== liar)
  for (const to of [...others, ...others]) cluster.inject(liar, to, { type: 'timeout', batchId, ballot: 1, signature })
}

test('a lone signer that restarts after recording an ORDER signs no second one', () => {
  const cluster = new SmallCluster({ n: 1, tolerance: '1/3', signingMs: () => 5 })
  cluster.submit(0, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'order').length > 0))
  cluster.crash(0)
  cluster.restart(0)
  cluster.run(5000)
  assert.is(cluster.recordsOf(0, 'order').length, 1)
  assert.is(cluster.recordsOf(0, 'certificate').length, 1)
})

test('a coordinator gives up a batch that it prunes while a promise is withheld', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, snapshotEvery: () => 1 })
  cluster.run(2000)
  const { id } = cluster.propose(0, ['k'])
  const coordinator = coordinatorOf(cluster.manifest, { id, initiator: 0 }, 1)
  const liar = coordinator === 4 ? 3 : 4
  cluster.delay = ({ from, message }) => (from === liar && ['sync', 'promise'].includes(message.type) ? undefined : 10)
  cluster.settle(id)
  for (let i = 0; i < 3; i++) {
    cluster.run(3000)
    cluster.settle(cluster.propose(0, ['z']).id)
  }
  cluster.run(30_000)
  const withheld = present(
    cluster.sentOf('sync').findLast(({ from }) => from === liar),
    'a SYNC',
  )
  cluster.inject(liar, coordinator, { type: 'fetch', ids: [] })
  cluster.run(200)
  cluster.forget()
  askForHelp(cluster, liar, id)
  assert.ok(cluster.runUntil(() => cluster.sentOf('promise', id).length >= 3, 2000))
  cluster.run(36)
  cluster.inject(liar, coordinator, withheld.message)
  cluster.run(3000)
  assert.ok(cluster.signers[coordinator]?.journal.prunedBatchOf(id))
  assert.is(cluster.sentOf('order', id).length, 0)
})

test('an ORDER is accepted although its justifications push its batch out of the archive’s cache', () => {
  const attack = new Attack({ n: 5, liars: [4], deltaMs: 50 })
  const { cluster } = attack
  const { manifest } = cluster
  const honest = [0, 1, 2, 3]
  cluster.run(2000)
  const batch = attack.batch(3, [4])
  attack.arrive(batch, honest)
  attack.give(attack.fast(batch, [...honest, 4]), honest)
  cluster.run(1000)
  const { journal } = present(cluster.signers[0], 'a signer')
  const backings = Array.from({ length: 9 }, (_, sequence) => {
    const other = attack.batchWith(4, sequence, cluster.transaction(['k']))
    attack.arrive(other, honest)
    const votes = attack.votes(other, honest)
    const tally = tallyOf(other.keys, countedViews(votes), journal.logs)
    assert.ok(tally && !('behindOn' in tally))
    const order = attack.forged(other, slowValue(tally, manifest), { type: 'votes', votes })
    attack.order(order, honest, 200)
    attack.give(attack.certified(order), honest)
    cluster.run(300)
    return {
      type: 'certificate',
      certificate: present(journal.batches.certificateOf(other.id), 'a certificate'),
    } as const
  })
  askForHelp(cluster, 4, batch.id)
  attack.prepare(batch, 1, honest)
  for (let i = 0; i < 3; i++) {
    const { id } = cluster.propose(0, ['k'])
    cluster.runUntil(() => journal.isExecuted(id))
    cluster.run(200)
  }
  const signed = new Map(cluster.sentOf('promise', batch.id).map(({ from, message }) => [from, message.promise]))
  signed.set(4, attack.promise(4, batch, 1, []))
  const { certificate, value } = present(journal.get(batch.id)?.committed, 'a decision')
  const promises = present(promiseSetOf({ manifest, crypto: FAKE }, batch.id, 1, signed, certificate), 'promises')
  const proof = { type: 'promises', promises: { ...promises, backings } } as const
  const { link } = present(cluster.keys[4], 'a key')
  attack.order(signOrder(FAKE, manifest, link, { batchId: batch.id, ballot: 1, value, proof }), [0], 500)
  assert.is(cluster.sentOf('accept', batch.id).length, 1)
})

test.run()
