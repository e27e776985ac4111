/** Recovery in a large cluster saves broadcasts, and falls back to them when a signer fails. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { treeOf } from '../../../src/lib/core/model/aggregation-tree.js'
import type { Certificate } from '../../../src/lib/core/model/certificate.js'
import { forwardedDigest, type MessageOf } from '../../../src/lib/core/model/message.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const N = 20
const ROOT = 0

/** Returns a cluster with a batch whose root signer has crashed, and the coordinator of ballot 1. */
function abandonedBatch(deltaMs = 0): { cluster: SmallCluster; id: string; coordinator: number } {
  const cluster = new SmallCluster({ n: N, deltaMs })
  const { id, tree } = cluster.propose(ROOT, ['k'])
  cluster.crash(ROOT)
  return { cluster, id, coordinator: tree.permutation[1] ?? 0 }
}

/** Runs until all running signers but these have executed the batch. Returns the deciding ballot. */
function decidingBallot(cluster: SmallCluster, id: string, except: readonly number[] = []): number | undefined {
  const others = cluster.signers.filter((signer, index) => signer && !except.includes(index))
  assert.ok(cluster.runUntil(() => others.every((signer) => signer?.journal.isExecuted(id))))
  const certificate: Certificate | undefined = others[0]?.journal.get(id)?.committed?.certificate
  return certificate?.type === 'slow' ? certificate.ballot : undefined
}

function timeoutRecipients(cluster: SmallCluster, ballot: number): Set<number> {
  return new Set(cluster.sentOf('timeout').flatMap(({ to, message }) => (message.ballot === ballot ? [to] : [])))
}

test('timeouts go only to the coordinator if it starts the ballot', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  assert.is(decidingBallot(cluster, id), 1)
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  assert.equal([...new Set(cluster.sentOf('timeout').map(({ to }) => to))], [coordinator])
})

test('timeouts go to all if the coordinator hangs, and the next ballot decides', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  cluster.run(10 * HOP_MS)
  cluster.delay = ({ from }) => (from === coordinator ? undefined : HOP_MS)
  assert.is(decidingBallot(cluster, id, [coordinator]), 2)
  assert.is(timeoutRecipients(cluster, 1).size, N)
})

test('a batch that only one signer holds reaches the others through its timeout', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  // The coordinator is the root signer's first child. Nothing else of ballot 0 arrives.
  cluster.delay = ({ message }) => (message.type === 'propose' ? undefined : HOP_MS)
  cluster.crash(cluster.sentOf('propose', id).find(({ to }) => to !== coordinator)?.to ?? 0)
  assert.is(decidingBallot(cluster, id), 1)
})

test('with the synchrony guard, timeouts go to all', () => {
  const { cluster } = abandonedBatch(50)
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout').length > 0))
  assert.ok(timeoutRecipients(cluster, 1).size >= N - 1)
})

/** Returns the coordinator's first child in the ballot's tree that is not the crashed root signer. */
function firstForwarder(cluster: SmallCluster, id: string, coordinator: number): number {
  return treeOf(id, coordinator, cluster.manifest).permutation.find((one) => one !== coordinator && one !== ROOT) ?? 0
}

test('each signer gets each message of the coordinator once, and from a signer that sends few', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  assert.is(decidingBallot(cluster, id), 1)
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  for (const type of ['prepare', 'order', 'certificate'] as const) {
    assert.equal(cluster.sentOf(type), [], type)
    const copies = cluster.sentOf('forwarded').filter(({ message }) => message.message.type === type)
    assert.is(copies.length, N - 2, type)
    // One of the coordinator's children may be the crashed root signer, which is bypassed.
    assert.ok(copies.filter(({ from }) => from === coordinator).length <= 3, type)
  }
})

for (const type of ['prepare', 'order'] as const)
  test(`the ballot succeeds although a signer does not forward the ${type}`, () => {
    const { cluster, id, coordinator } = abandonedBatch()
    const forwarder = firstForwarder(cluster, id, coordinator)
    cluster.delay = ({ from, message }) =>
      from === forwarder && message.type === 'forwarded' && message.message.type === type ? undefined : HOP_MS
    // With three more signers down, every running signer is needed for a quorum.
    for (const leaf of treeOf(id, coordinator, cluster.manifest).permutation.slice(-3)) cluster.crash(leaf)
    assert.is(decidingBallot(cluster, id), 1)
    assert.ok(cluster.sentOf(type).length > 0)
  })

test('signers of an earlier release, which drop forwarded messages, take part directly', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  cluster.delay = ({ to, message }) => (message.type === 'forwarded' && to % 2 === 1 ? undefined : HOP_MS)
  assert.is(decidingBallot(cluster, id), 1)
  const informed = cluster.sentOf('certificate').flatMap(({ from, to }) => (from === coordinator ? [to] : []))
  for (let signer = 1; signer < N; signer += 2) assert.ok(signer === coordinator || informed.includes(signer))
})

test('a forwarded message counts only if the coordinator signed all of it, and is forwarded once', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  const receiver = firstForwarder(cluster, id, coordinator)
  const other = [1, 2, 3].find((signer) => signer !== receiver && signer !== coordinator) ?? 0
  cluster.delay = ({ message }) => (message.type === 'forwarded' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('forwarded').length > 0))
  const genuine = cluster.sentOf('forwarded')[0]?.message as MessageOf<'forwarded'>
  const prepare = genuine.message as MessageOf<'prepare'>
  const signedBy = (signer: number, ballot: number) => {
    const content = { ...genuine, coordinator: signer, ballot }
    const key = cluster.keys[signer]?.link ?? new Uint8Array()
    return { ...content, signature: FAKE.ed25519.sign(key, forwardedDigest(cluster.manifest, content)) }
  }
  const ballotOfOther = treeOf(id, ROOT, cluster.manifest).permutation.indexOf(other)
  const sent = (type: 'promise' | 'forwarded') => cluster.sentOf(type).filter(({ from }) => from === receiver).length

  const corrupted = { ...prepare, timeouts: { ...prepare.timeouts, signers: prepare.timeouts.signers.map(() => 1) } }
  cluster.inject(other, receiver, { ...genuine, message: corrupted })
  cluster.inject(other, receiver, signedBy(other, 1))
  assert.equal(cluster.suspicions, [{ signer: other, reason: 'a forwarded message that its coordinator did not sign' }])
  cluster.inject(other, receiver, signedBy(other, ballotOfOther))
  assert.equal([sent('promise'), sent('forwarded')], [0, 0])

  cluster.inject(other, receiver, genuine)
  const copies = sent('forwarded')
  assert.ok(copies > 0)
  cluster.inject(other, receiver, genuine)
  cluster.inject(other, receiver, signedBy(other, ballotOfOther + N))
  assert.equal([sent('promise'), sent('forwarded')], [1, copies])
})

test.run()
