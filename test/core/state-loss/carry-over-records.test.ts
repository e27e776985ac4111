/** A signer's records are carried over to a snapshot, and compared with their replay. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { Journal } from '../../../src/lib/core/journal/journal.js'
import { type Snapshot, snapshotAfterStateSync, summarizeBatch } from '../../../src/lib/core/journal/snapshot.js'
import { idsAbove } from '../../../src/lib/core/model/arrival-view.js'
import type { DurableRecord } from '../../../src/lib/core/model/write-ahead-log-records.js'
import { carryOverRecords, type OwnRecords } from '../../../src/lib/core/state-loss/carry-over-records.js'
import { SmallCluster } from '../small-cluster.js'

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
