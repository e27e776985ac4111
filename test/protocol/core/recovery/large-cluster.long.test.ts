// runs in CI
/**
 * The first recovery ballot of a large cluster runs along a tree, and falls back to direct messages
 * when a signer fails. `sum-along-tree.test.ts` has the attacks on the way up.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { forwardedDigest, type MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { FAKE, HOP_MS, type SmallCluster } from '../small-cluster.js'
import { abandonedBatch, decidingBallot, N, ROOT } from './abandoned-batch.js'

function timeoutRecipients(cluster: SmallCluster, ballot: number): Set<number> {
  return new Set(cluster.sentOf('timeout').flatMap(({ to, message }) => (message.ballot === ballot ? [to] : [])))
}

test('without further faults, every message of the ballot takes the tree', () => {
  const batch = abandonedBatch()
  const { cluster, coordinator } = batch
  assert.is(decidingBallot(batch), 1)
  cluster.run(3 * cluster.manifest.timing.hopTimeoutMs)
  for (const type of ['timeout', 'prepare', 'promise', 'order', 'accept', 'certificate'] as const)
    assert.equal(cluster.sentOf(type), [], type)
  // One of the coordinator's two children may be the crashed root signer, which is bypassed.
  for (const type of ['prepare', 'order', 'certificate'] as const) {
    const copies = cluster.sentOf('forwarded').filter(({ message }) => message.message.type === type)
    assert.is(copies.length, N - 2, type)
    assert.ok(copies.filter(({ from }) => from === coordinator).length <= 3, type)
  }
  assert.ok(cluster.sentOf('sums').filter(({ to }) => to === coordinator).length <= 3 * 3)
})

test('timeouts go to all if the coordinator hangs, and the next ballot decides without a tree', () => {
  const batch = abandonedBatch()
  const { cluster, coordinator } = batch
  cluster.run(10 * HOP_MS)
  cluster.delay = ({ from }) => (from === coordinator ? undefined : HOP_MS)
  assert.is(decidingBallot(batch, [coordinator]), 2)
  assert.is(timeoutRecipients(cluster, 1).size, N)
  assert.ok(cluster.sentOf('forwarded').every(({ from }) => from === coordinator))
})

test('a batch that only one signer holds reaches the others through its timeout', () => {
  const batch = abandonedBatch()
  const { cluster, id, coordinator } = batch
  // The coordinator is the root signer's first child. Nothing else of ballot 0 arrives.
  cluster.delay = ({ message }) => (message.type === 'propose' ? undefined : HOP_MS)
  cluster.crash(cluster.sentOf('propose', id).find(({ to }) => to !== coordinator)?.to ?? 0)
  assert.is(decidingBallot(batch), 1)
})

test('with the synchrony guard, timeouts go to all', () => {
  const { cluster } = abandonedBatch(50)
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout').length > 0))
  assert.ok(timeoutRecipients(cluster, 1).size >= N - 1)
})

for (const type of ['prepare', 'order'] as const)
  test(`the ballot succeeds although a signer does not forward the ${type}`, () => {
    const batch = abandonedBatch()
    batch.cluster.delay = ({ from, message }) =>
      from === batch.inner && message.type === 'forwarded' && message.message.type === type ? undefined : HOP_MS
    assert.is(decidingBallot(batch), 1)
    assert.ok(batch.cluster.sentOf(type).length > 0)
  })

for (const phase of ['timeout', 'promise', 'accept'] as const)
  test(`the ballot succeeds although the ${phase} sums do not reach the coordinator`, () => {
    const batch = abandonedBatch()
    batch.cluster.delay = ({ to, message }) =>
      to === batch.coordinator && message.type === 'sums' && message.phase === phase ? undefined : HOP_MS
    assert.is(decidingBallot(batch), 1)
    assert.ok(batch.cluster.sentOf(phase).length > 0)
  })

test('signers of an earlier release, which drop the messages of the tree, take part directly', () => {
  const batch = abandonedBatch()
  const { cluster, coordinator } = batch
  const isOld = (signer: number) => signer % 2 === 1 && signer !== coordinator
  cluster.delay = ({ from, to, message }) =>
    ['forwarded', 'sums'].includes(message.type) && (isOld(from) || isOld(to)) ? undefined : HOP_MS
  assert.is(decidingBallot(batch), 1)
  const informed = cluster.sentOf('certificate').flatMap(({ from, to }) => (from === coordinator ? [to] : []))
  for (let signer = 1; signer < N; signer++) assert.ok(!isOld(signer) || informed.includes(signer))
})

test('a signer that gets the certificate directly passes it to those that sent it sums', () => {
  const batch = abandonedBatch()
  const { cluster, id, inner, leaf } = batch
  cluster.delay = ({ to, message }) =>
    message.type === 'sync' || (to === inner && message.type === 'forwarded' && message.message.type === 'certificate')
      ? undefined
      : HOP_MS
  const certified = () => cluster.sentOf('forwarded').find(({ message }) => message.message.type === 'certificate')
  assert.ok(cluster.runUntil(() => certified() !== undefined))
  const { from, message } = certified() as { from: number; message: MessageOf<'forwarded'> }
  cluster.inject(from, inner, message.message)
  assert.ok(cluster.runUntil(() => cluster.signers[leaf]?.journal.isExecuted(id) === true, 10 * HOP_MS))
})

test('a forwarded message counts only if the coordinator signed all of it, and is forwarded once', () => {
  const { cluster, coordinator, inner } = abandonedBatch()
  const other = [1, 2, 3].find((signer) => ![inner, coordinator, ROOT].includes(signer)) ?? 0
  cluster.delay = ({ message }) => (message.type === 'forwarded' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('forwarded').length > 0))
  const genuine = cluster.sentOf('forwarded')[0]?.message as MessageOf<'forwarded'>
  const prepare = genuine.message as MessageOf<'prepare'>
  const copies = () => cluster.sentOf('forwarded').filter(({ from }) => from === inner).length

  const corrupted = { ...prepare, timeouts: { ...prepare.timeouts, signers: prepare.timeouts.signers.map(() => 1) } }
  cluster.inject(other, inner, { ...genuine, message: corrupted })
  assert.equal(cluster.suspicions, [{ signer: other, reason: 'a forwarded message that its coordinator did not sign' }])
  const usurped = { ...genuine, coordinator: other }
  const key = cluster.keys[other]?.link ?? new Uint8Array()
  cluster.inject(other, inner, {
    ...usurped,
    signature: FAKE.ed25519.sign(key, forwardedDigest(cluster.manifest, usurped)),
  })
  assert.equal([cluster.recordsOf(inner, 'promise').length, copies()], [0, 0])

  cluster.inject(other, inner, genuine)
  const first = copies()
  assert.ok(first > 0)
  cluster.inject(other, inner, genuine)
  assert.equal([cluster.recordsOf(inner, 'promise').length, copies()], [1, first])
})

test('a large message of a ballot that nobody has requested is not forwarded', () => {
  const done = abandonedBatch()
  assert.is(decidingBallot(done), 1)
  const { cluster, id, coordinator, inner } = abandonedBatch()
  assert.ok(cluster.runUntil(() => cluster.signers[inner]?.journal.hasArrived(id) === true))
  const key = cluster.keys[coordinator]?.link ?? new Uint8Array()
  for (const { to, message } of done.cluster.sentOf('forwarded')) {
    const enclosed = message.message
    if (to !== inner || enclosed.type === 'prepare') continue
    const invalid =
      enclosed.type !== 'certificate' ? enclosed : { ...enclosed, certificate: { ...enclosed.certificate, ballot: 2 } }
    const content = { ...message, message: invalid }
    const signature = FAKE.ed25519.sign(key, forwardedDigest(cluster.manifest, content))
    cluster.inject(coordinator, inner, { ...content, signature })
  }
  assert.equal(
    cluster.suspicions.map(({ signer }) => signer),
    [coordinator],
    'the certificate was examined',
  )
  assert.equal(cluster.sentOf('forwarded'), [])
})

test.run()
