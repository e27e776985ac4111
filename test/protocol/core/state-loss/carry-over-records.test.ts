/** A signer's records are carried over to a snapshot, and compared with their replay. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { finishSteps } from '../../../../src/lib/base/interruptible-computation.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import {
  type Snapshot,
  snapshotAfterStateSync,
  summarizeBatch,
} from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { carryOverRecords, type OwnRecords } from '../../../../src/lib/protocol/core/state-loss/carry-over-records.js'
import { idsAbove } from '../../../../src/lib/protocol/model/arrival-view.js'
import type { DurableRecord } from '../../../../src/lib/protocol/model/write-ahead-log-records.js'
import { change } from '../membership/eviction.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

/** Conflicting batches cross on their way, so that some of them need the slow path. */
const cluster = new SmallCluster({ n: 5, delay: ({ from, to }) => 5 + ((7 * from + 11 * to) % 5) * 9 })
for (let round = 0; round < 4; round++) {
  for (const root of [0, 2, 3]) cluster.submit(root, cluster.transaction([`k${(root + round) % 2}`, 'hot'], `${root}`))
  cluster.submit(0, cluster.transaction([`other ${round}`], ''))
  cluster.run(round === 3 ? 20_000 : 40)
}
const { manifest } = cluster
const all = cluster.records[0] ?? []
const history = (cluster.executed[1] ?? []).map((executed) => ({ ...summarizeBatch(executed), isFast: null }))
const EMPTY: Snapshot = { ...snapshotAfterStateSync({ records: 0, executed: 0, changes: [] }), isIntact: true }

function restored(executed: number, kept: Partial<Snapshot> = {}): Journal {
  const journal = new Journal(manifest)
  journal.restore(history.slice(0, executed), { ...EMPTY, executed, ...kept })
  return journal
}

function replayed(journal: Journal, records: readonly DurableRecord[]): Journal {
  for (const record of records) journal.apply(record)
  return journal
}

function carry(executed: number, records: readonly DurableRecord[], own: Partial<OwnRecords> = {}) {
  const publicKey = manifest.signers[0]?.publicKey ?? new Uint8Array()
  return finishSteps(carryOverRecords(restored(executed), { publicKey, base: EMPTY, batchIds: [], records, ...own }))
}

/** Returns how many views leave out a batch of the snapshot, because it arrived later. */
function compare(executed: number, records: readonly DurableRecord[], base = EMPTY): number {
  const carried = carry(executed, records, { base }) ?? assert.unreachable('the snapshot is refused')
  const [before, after] = [replayed(new Journal(manifest), records), restored(executed, carried?.kept)]
  replayed(after, carried?.records ?? [])
  assert.is(after.nextSequence(0), before.nextSequence(0))
  let overtaken = 0
  for (const batchId of before.arrivals()) {
    if (before.isExecuted(batchId)) assert.ok(after.isExecuted(batchId))
    const [was, is] = [before.get(batchId), after.get(batchId)]
    if (after.prunedBatchOf(batchId)) continue
    if (!was || !is) return assert.unreachable(`${batchId} is forgotten`) ?? 0
    for (const field of ['vote', 'accepted', 'promised', 'orders'] as const) assert.equal(is[field], was[field])
    assert.equal(is.committed?.certificate, was.committed?.certificate)
    const earlier = (journal: Journal, { frozen, batch } = was) =>
      [...idsAbove(frozen, batch.keys, new Map(), journal.logs)].filter((id) => before.hasArrived(id)).sort()
    assert.equal(earlier(after, is), earlier(before))
    if (is.frozen.heights.get('hot') !== after.logs.heightOf('hot') && !is.vote) overtaken++
  }
  return overtaken
}

test('every statement about a batch that the snapshot lacks survives, wherever the records end', () => {
  assert.ok(all.some(({ type }) => type === 'accept') && history.length >= 12)
  for (let end = 0; end <= all.length; end += 3)
    for (let executed = 0; executed <= history.length; executed += 2) compare(executed, all.slice(0, end))
})

test('a vote that is not signed yet leaves out the batches in the snapshot that arrived later', () => {
  const arrivals = all.filter(({ type }) => type === 'batch').reverse()
  assert.ok(compare(history.length >> 1, arrivals) > 0)
})

test('a snapshot that lacks a batch of the base is refused', () => {
  const batchIds = history.slice(0, 4).map(({ id }) => id)
  assert.is(carry(3, [], { batchIds }), undefined)
  assert.ok(carry(4, [], { batchIds }))
})

test('a snapshot with fewer batches than a rollback has kept is refused, and no certificate outlasts one', () => {
  const records: DurableRecord[] = [...all, { type: 'forget', stands: 4 }]
  assert.is(carry(3, records), undefined)
  const types = new Set(carry(4, records)?.records.map(({ type }) => type))
  assert.equal([types.has('vote'), types.has('certificate')], [true, false])
})

test('a certificate that was withdrawn does not execute, although the snapshot has its predecessors', () => {
  const executed = history.findLastIndex(({ keys }) => keys.includes('hot'))
  const { batch, certificate } = cluster.executed[1]?.[executed] ?? (assert.unreachable() as never)
  const [committed, locked] = [
    { type: 'certificate', certificate },
    { type: 'lock', certificate },
  ] as const
  const executedAfter = (...records: DurableRecord[]) => {
    const carried = carry(executed, [{ type: 'batch', batch }, ...records])
    return replayed(restored(executed, carried?.kept), carried?.records ?? []).logs.from(executed)
  }
  assert.equal(executedAfter(committed), [batch.id])
  assert.equal(executedAfter(committed, locked, committed), [batch.id])
  assert.equal(executedAfter(committed, locked), [])
})

test('a batch that a lock reopens after a loss of records stays forgotten', () => {
  const executed = history.findLastIndex(({ keys }) => keys.includes('hot'))
  const { batch, certificate } = cluster.executed[1]?.[executed] ?? (assert.unreachable() as never)
  const records: DurableRecord[] = [
    { type: 'loss' },
    { type: 'risk' },
    { type: 'batch', batch },
    { type: 'certificate', certificate },
    { type: 'return', initiator: 0, next: 100 },
    { type: 'lock', certificate },
  ]
  const first = history.findLastIndex(({ keys }, i) => i < executed && keys.includes('hot'))
  assert.ok(replayed(restored(first), records).get(batch.id)?.isForgotten, 'without a repair')
  for (const count of [first, executed]) {
    const carried = carry(count, records)
    assert.ok(replayed(restored(count, carried?.kept), carried?.records ?? []).get(batch.id)?.isForgotten)
  }
})

test('so does a batch that is rolled back after a recovery within the epoch', () => {
  const { batch, certificate } = present(cluster.executed[1]?.[0], 'a batch')
  const carried = carry(0, [
    { type: 'loss' },
    { type: 'risk' },
    { type: 'batch', batch },
    { type: 'certificate', certificate },
    { type: 'return', initiator: 0, next: 100 },
    { type: 'forget', stands: 0 },
  ])
  assert.ok(replayed(restored(0, carried?.kept), carried?.records ?? []).get(batch.id)?.isForgotten)
})

test('a signer keeps its batch that was committed behind a fence, to propose the transactions again', () => {
  const small = new SmallCluster({ n: 5, entersEpochs: true })
  const journal = () => present(small.signers[0], 'a signer').journal
  small.propose(0, ['executed'])
  small.run(1000)
  // Signer 0 does not pause, and proposes while the fence is on its way.
  small.delay = ({ message }) => (message.type === 'rest' ? undefined : HOP_MS)
  small.submit(1, change(small, { type: 'renew', time: 1 }, small.manifest, 2).transaction)
  assert.ok(small.runUntil(() => small.signers[1]?.journal.fences.length === 1))
  const { id } = small.propose(0, ['late'])
  assert.ok(small.runUntil(() => journal().manifest.epoch === 1))
  assert.ok(journal().abandonedBatches()[0]?.committed)
  const records = small.records[0] ?? []
  const summaries = (small.executed[0] ?? []).filter(({ batch }) => batch.epoch === 0).map(summarizeBatch)
  const snapshot = new Journal(small.manifest)
  snapshot.restore(summaries, { ...EMPTY, executed: summaries.length, changes: [...journal().epochs.reconfigurations] })
  const publicKey = small.manifest.signers[0]?.publicKey ?? new Uint8Array()
  const beforeEpoch = records.slice(
    0,
    records.findIndex(({ type }) => type === 'epoch'),
  )
  const carried = finishSteps(
    carryOverRecords(snapshot, { publicKey, base: EMPTY, batchIds: [], records: beforeEpoch }),
  )
  assert.equal(
    carried?.kept.open.map(({ batch }) => batch.id),
    [id],
  )
})

test('DAMAGE-7: a rollback that keeps the executed fence does not hide the next epoch', () => {
  const small = new SmallCluster({ n: 5, entersEpochs: true })
  const journal = () => present(small.signers[0], 'a signer').journal
  for (const epoch of [1, 2]) {
    small.submit(1, change(small, { type: 'renew', time: 1 }, journal().manifest, 2).transaction)
    assert.ok(small.runUntil(() => journal().manifest.epoch === epoch))
    small.run(1000)
  }
  const [stored = []] = small.records
  const end = stored.findLastIndex(({ type }) => type === 'epoch')
  const executed = journal().logs.count
  const changes = [...journal().epochs.reconfigurations]
  const publicKey = small.manifest.signers[0]?.publicKey ?? new Uint8Array()
  // The signer may also adopt another certificate for the previous fence (GUARD-35).
  for (const adopted of [[], small.recordsOf(0, 'certificate').slice(0, 1)]) {
    const records: DurableRecord[] = [
      { type: 'loss' },
      ...stored.slice(0, end),
      { type: 'forget', stands: executed },
      ...adopted,
      { type: 'epoch' },
      { type: 'recovered' },
    ]
    const snapshot = new Journal(small.manifest)
    snapshot.restore((small.executed[0] ?? []).map(summarizeBatch), { ...EMPTY, executed, changes })
    const carried = finishSteps(carryOverRecords(snapshot, { publicKey, base: EMPTY, batchIds: [], records }))
    assert.equal(carried?.records, [{ type: 'recovered' }])
  }
})

test('a repair hides no loss of records', () => {
  const isIntact = (records: readonly DurableRecord[], base = EMPTY) =>
    carry(history.length, records, { base })?.kept.isIntact === true
  assert.ok(isIntact(all))
  const { isIntact: _, ...fromStateSync } = EMPTY
  assert.not.ok(isIntact(all, fromStateSync), 'the base came from state sync')
  assert.not.ok(isIntact(all.filter(({ type }) => type !== 'vote' && type !== 'accept')), 'a signature is unrecorded')
  assert.not.ok(isIntact([]), 'the snapshot has more of its batches than it has numbered')
  const [loss, risk] = [{ type: 'loss' }, { type: 'risk' }] as const
  assert.equal(carry(history.length, [loss, risk])?.records, [loss, risk])
  const recovered = { type: 'recovered' } as const
  assert.equal(carry(history.length, [loss, recovered])?.records, [recovered])
  assert.equal(carry(history.length, [loss, recovered, loss])?.records, [loss])
})

test.run()
