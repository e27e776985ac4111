/** No single signer moves a transaction out of a list's period unnoticed, or makes a period look covered. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { toCbor } from '../../../src/lib/base/codec.js'
import type { OrderedBatch } from '../../../src/lib/protocol/core/ordered-batch.js'
import { FENCE_KEYS } from '../../../src/lib/protocol/model/dependency-keys.js'
import { reconfigurationCodec } from '../../../src/lib/protocol/model/reconfiguration.js'
import { ListPeriod } from '../../../src/lib/tools/audit/list-period.js'

const UPGRADE = { type: 'upgrade', machine: 'ledger' } as const
const FAR_AHEAD = 999_000

const batchOf = (keys: readonly string[], timestampMs: number, timeMs: number | undefined, more = {}): OrderedBatch =>
  Object({ batch: { keys, time: timestampMs / 1000 }, timeMs, value: {}, ...more })
const stepAt = (timestampMs: number, timeMs: number): OrderedBatch => batchOf(FENCE_KEYS, timestampMs, timeMs)

function fromGenesis(bounds: ListPeriod['bounds'], manifest: object = { timeBoundMs: 2000 }): ListPeriod {
  const epochs = { reconfigurations: [], renewedAt: 0 }
  return new ListPeriod(Object({ manifest, logs: { epochStartTimeMs: 0 }, epochs }), bounds, false)
}

/** The base follows a renewal with the cut-off 50 s, and the audit has batches at 55 s and at 90 s. */
function coveredAfterRenewal(mayFollowKeyless: boolean, manifest: object = { timeBoundMs: 2000 }) {
  const approvals = { signers: Uint8Array.of(1), signature: new Uint8Array(96) }
  const step = { type: 'renew', time: 50 } as const
  const payload = toCbor(reconfigurationCodec, { epoch: 1, manifest: '00'.repeat(32), step, approvals })
  const epochs = { reconfigurations: [{ transaction: { payload } }], renewedAt: 50 }
  const period = new ListPeriod(Object({ manifest, logs: { epochStartTimeMs: 12_000 }, epochs }), {}, mayFollowKeyless)
  for (const timeMs of [55_000, 90_000]) period.onBatch(batchOf(['a'], timeMs, timeMs))
  return period.describe().covered
}

test('a period includes its start, and excludes its end', () => {
  const period = fromGenesis({ sinceMs: 10, untilMs: 20 })
  assert.deepEqual(
    [9, 10, 19, 20].filter((timeMs) => period.includes(timeMs)),
    [10, 19],
  )
})

test('a transaction cannot be dated before what it follows', () => {
  const period = fromGenesis({})
  assert.equal(period.timeOf(batchOf(['a'], 9000, 10_000), 0), 10_000)
  assert.equal(period.timeOf(batchOf(['a'], 9000, 9000, { timesMs: [7000, 8000] }), 1), 8000)
  assert.equal(period.timeOf(batchOf([], 0, 10_000), 0), 10_000)
  assert.equal(period.timeOf(stepAt(0, 10_000), 0), 10_000)
  assert.equal(period.timeOf(stepAt(12_000, 10_000), 0), 12_000)
})

test('a reconfiguration cannot be dated after what follows it', () => {
  const period = fromGenesis({})
  const time = period.onStep(stepAt(FAR_AHEAD, 10_000), UPGRADE)
  period.onBatch(batchOf(['a'], 0, 10_000, { value: { untimely: true } }))
  period.onBatch(batchOf(['a'], 15_000, 15_000))
  assert.equal(time.timeMs, 15_000)
})

test('a timestamp that nobody has checked does not extend the covered time', () => {
  const period = fromGenesis({ untilMs: 20_000 })
  period.onBatch(batchOf(['a'], 12_000, 12_000))
  period.onBatch(batchOf(['b'], 11_000, 11_000))
  period.onBatch(batchOf([], FAR_AHEAD, 0))
  period.onStep(stepAt(FAR_AHEAD, 12_000), UPGRADE)
  // The upgrade may have been made in the period, but is not listed.
  period.onStep(stepAt(50_000, 12_000), { type: 'renew', time: 50 })
  const covered = { sinceMs: 0, untilMs: 12_000 }
  assert.deepEqual(period.describe(), { sinceMs: null, untilMs: 20_000, covered, isCovered: false })
})

test('a renewal shows that an idle cluster has had no transaction', () => {
  const period = fromGenesis({ untilMs: 48_000 })
  period.onStep(stepAt(FAR_AHEAD, 0), { type: 'renew', time: 50 })
  assert.deepEqual([period.describe().covered?.untilMs, period.describe().isCovered], [48_000, true])
})

test('nothing can be dated into the time that a renewal has covered', () => {
  const period = fromGenesis({})
  period.onStep(stepAt(50_000, 0), { type: 'renew', time: 50 })
  assert.equal(period.describe().covered?.untilMs, 48_000)
  assert.equal(period.timeOf(batchOf([], 0, 0), 0), 48_000)
  assert.equal(period.onStep(stepAt(0, 0), UPGRADE).timeMs, 48_000)
})

test('a cut-off covers nothing after a base with transactions without keys, which may be later than it', () => {
  assert.deepEqual(coveredAfterRenewal(false), { sinceMs: 50_000, untilMs: 90_000 })
  assert.deepEqual(coveredAfterRenewal(true), { sinceMs: 57_001, untilMs: 90_000 })
  assert.equal(coveredAfterRenewal(true, { timeBoundMs: 2000, order: 'fair' }), null)
})

test('with fair order, a renewal covers no time, because a transaction can wait through it', () => {
  const period = fromGenesis({ untilMs: 48_000 }, { timeBoundMs: 2000, order: 'fair' })
  period.onBatch(batchOf(['a'], 12_000, 12_000))
  period.onStep(stepAt(50_000, 12_000), { type: 'renew', time: 50 })
  assert.deepEqual([period.describe().covered?.untilMs, period.describe().isCovered], [12_000, false])
})

test('without a time bound, no period counts as covered', () => {
  const period = fromGenesis({ untilMs: 20_000 }, {})
  period.onBatch(batchOf(['a'], FAR_AHEAD, undefined))
  period.onStep(stepAt(50_000, 0), { type: 'renew', time: 50 })
  assert.deepEqual([period.describe().covered, period.describe().isCovered], [null, false])
})

test.run()
