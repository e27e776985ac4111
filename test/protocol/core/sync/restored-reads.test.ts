/** Fresh reads without keys, at and from nodes that restored batches without sequence numbers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { computeWatermark } from '../../../../src/lib/protocol/core/journal/compute-executed-watermark.js'
import { encodeSnapshot, summarizeBatch } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { NodeContext } from '../../../../src/lib/protocol/core/node-context.js'
import { buildReadBarrierResponse } from '../../../../src/lib/protocol/core/sync/read-barrier.js'
import { ExecutedWatermark } from '../../../../src/lib/protocol/model/executed-batches-watermark.js'
import { batchOf, FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const READER = 4
const journalOf = (cluster: SmallCluster, signer: number) => present(cluster.signers[signer], 'a signer').journal

/** An honest root signer commits three batches, and the reader hears nothing of the second. */
function withGap(): { cluster: SmallCluster; missed: string } {
  const cluster = new SmallCluster({ n: 5, fanout: 8 })
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  cluster.delay = ({ to }) => (to === READER ? undefined : HOP_MS)
  const missed = cluster.propose(0, ['b']).id
  cluster.delay = ({ to, message }) => (to === READER && batchOf(message) === missed ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => [0, 1, 2, 3].every((signer) => cluster.orderAt(signer).includes(missed))))
  assert.ok(cluster.settle(cluster.propose(0, ['c']).id))
  return { cluster, missed }
}

function restartFromBase(cluster: SmallCluster, signer: number, isFromStateSync = false): void {
  const snapshot = { ...journalOf(cluster, signer).snapshot(), ...(isFromStateSync && { isIntact: true as const }) }
  cluster.crash(signer)
  cluster.bases[signer] = {
    records: snapshot.records,
    history: (cluster.executed[signer] ?? []).map((one) => ({
      ...summarizeBatch(one),
      ...(isFromStateSync && { isFast: null }),
    })),
    journal: encodeSnapshot(cluster.manifest.clusterId, snapshot),
  }
  cluster.restart(signer)
}

function listedBy(cluster: SmallCluster, signer: number, reached: ExecutedWatermark | null = null): string[] {
  const request = { type: 'news-request', number: 1, heights: new Map(), reached } as const
  const ctx = new NodeContext({ manifest: cluster.manifest, crypto: FAKE, journal: journalOf(cluster, signer) })
  return buildReadBarrierResponse(ctx, request).ids
}

test('a reader that restarts from a base still asks for a batch that it has missed', () => {
  const { cluster, missed } = withGap()
  restartFromBase(cluster, READER)
  assert.equal(listedBy(cluster, 1, computeWatermark(journalOf(cluster, READER))), [missed])
  cluster.delay = () => HOP_MS
  assert.ok(cluster.settle(missed))
  assert.equal(computeWatermark(journalOf(cluster, READER))?.boundsOf(0), [3])
})

test('a peer that rebuilds its log keeps the numbers of its pruned batches', () => {
  const journal = journalOf(withGap().cluster, READER)
  journal.prune(2)
  assert.equal(computeWatermark(journal.copyPrunedHistory())?.boundsOf(0), [1, 2, 3])
})

function recoverFromSnapshot(cluster: SmallCluster, signer: number): void {
  cluster.crash(signer)
  cluster.beginFrom(signer, 0)
  cluster.records[signer]?.push({ type: 'loss' }, { type: 'risk' })
  cluster.restart(signer)
  assert.ok(cluster.runUntil(() => cluster.signers[signer]?.hasLostRecords === false))
}

for (const [name, restore] of [
  ['restarted from a base', restartFromBase],
  [
    'started from a snapshot of its own epoch',
    (cluster: SmallCluster, signer: number) => restartFromBase(cluster, signer, true),
  ],
  ['lost its store and recovered from a snapshot', recoverFromSnapshot],
] as const)
  test(`a signer that ${name} lists the restored batches only to a reader that lacks one`, () => {
    const { cluster, missed } = withGap()
    restore(cluster, 1)
    assert.ok(cluster.settle(cluster.propose(0, ['d']).id))
    const isLevel = cluster.read(READER, null)
    cluster.run(20 * HOP_MS)
    assert.not(isLevel() || cluster.orderAt(READER).includes(missed))
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(isLevel))
    assert.equal(listedBy(cluster, 1, new ExecutedWatermark(0, [[4]])), [])
    assert.is(listedBy(cluster, 1, new ExecutedWatermark(0, [[3]])).length, 1)
  })

test.run()
