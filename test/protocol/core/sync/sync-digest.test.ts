/** SYNC finds two logs equal only if they have the same batches (SYNC-5 and SYNC-15). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { sha256OfText } from '../../../../src/lib/base/hash.js'
import { reportsSameBatches, syncDigestOf } from '../../../../src/lib/protocol/core/sync/sync-digest.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const PEER = 9
const idOf = (digit: string) => digit.repeat(64)
const [HIDDEN, SHOWN] = [
  [idOf('1'), idOf('2')],
  [idOf('4'), idOf('7')],
]

const signerOf = (cluster: SmallCluster, index: number) => present(cluster.signers[index], 'a running signer')

/** Signers 0 and 1 have executed different batches whose ids have the same XOR, and reconnect. */
function withEqualXor(): SmallCluster {
  const cluster = new SmallCluster({ n: 4 })
  const [one, other] = [signerOf(cluster, 0).journal.logs, signerOf(cluster, 1).journal.logs]
  for (const batchId of HIDDEN) one.append(batchId, [])
  for (const batchId of SHOWN) other.append(batchId, [])
  assert.is(one.executedDigest, other.executedDigest)
  cluster.delay = ({ message }) => (message.type === 'fetch' ? undefined : HOP_MS)
  cluster.cut(0, 1)
  cluster.join(0, 1)
  cluster.run(1000)
  return cluster
}

test('a signer fetches the batches that an equal XOR would hide, and does not count as holding them', () => {
  const cluster = withEqualXor()
  const fetches = cluster.sentOf('fetch').filter(({ from, to }) => from === 1 && to === 0)
  assert.equal(fetches[0]?.message.ids, HIDDEN)
  assert.not.ok(signerOf(cluster, 0).components.logSync.isHeldBy(1, HIDDEN.length))
})

test('a peer gets the batches that an equal XOR would hide, whichever digest it sends', () => {
  const cluster = withEqualXor()
  const { message } = present(
    cluster.sentOf('sync').find(({ from }) => from === 1),
    'the SYNC of signer 1',
  )
  for (const digest of [message.digest, signerOf(cluster, 1).journal.logs.executedDigest]) {
    cluster.forget()
    cluster.inject(PEER, 0, { ...message, digest })
    assert.equal(cluster.sentOf('page')[0]?.message.ids, HIDDEN)
  }
})

test('signers with the same batches catch up and acknowledge them, although their digests never match', () => {
  const cluster = new SmallCluster({ n: 2 })
  cluster.delay = ({ from, message }) => {
    if (message.type === 'sync') message.digest = signerOf(cluster, from).journal.logs.executedDigest
    return HOP_MS
  }
  assert.ok(cluster.settle(cluster.propose(0, ['key']).id))
  cluster.run(3 * cluster.manifest.timing.syncIntervalMs)
  const { logSync } = signerOf(cluster, 0).components
  assert.ok(logSync.isHeldBy(1, 1))
  // Signers of earlier releases send no empty page, but depend on one.
  for (const sendsEmptyPage of [false, true]) {
    cluster.delay = ({ from, message }) => {
      if (message.type === 'sync') message.digest = idOf('f')
      return from === 1 && message.type === (sendsEmptyPage ? 'sync' : 'page') ? undefined : HOP_MS
    }
    cluster.cut(0, 1)
    assert.not.ok(logSync.hasScannedLogs(1))
    cluster.join(0, 1)
    cluster.run(3 * HOP_MS)
    assert.ok(logSync.hasScannedLogs(1))
  }
})

test('a node does not hash a long epoch for one SYNC, and then matches no other node', () => {
  const { journal } = signerOf(new SmallCluster({ n: 1 }), 0)
  for (let i = 0; i < 9000; i++) journal.logs.append(sha256OfText(`${i}`), [])
  const digest = syncDigestOf(journal)
  assert.is(journal.logs.executedSet.next, 0)
  assert.not.ok(reportsSameBatches(journal, { type: 'sync', executed: 9000, digest, from: 0 }))
  assert.is(journal.executedSet.digest, syncDigestOf(journal))
})

test.run()
