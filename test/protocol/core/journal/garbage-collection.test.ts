/**
 * After a garbage-collection epoch, the retained history gives the same results as the full history
 * for all queries that are still allowed (protocol/epochs.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { IdsInMap, recordExecution } from '../../../../src/lib/protocol/core/journal/executed-transactions.js'
import {
  CompactedJournal,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../../../../src/lib/protocol/core/journal/garbage-collection.js'
import { KeyLogs } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { compactMemory } from '../../../../src/lib/protocol/indexes/indexes.js'
import { isViewTooOld } from '../../../../src/lib/protocol/model/arrival-view.js'
import { type Certificate, certifiedValue } from '../../../../src/lib/protocol/model/certificate.js'
import { EPOCH_KEY } from '../../../../src/lib/protocol/model/dependency-keys.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { freshSeed } from '../../../fresh-seed.js'
import { heldMb } from '../../../held-memory.js'
import { SmallCluster } from '../small-cluster.js'

const CLUSTER = 'cd'.repeat(32)
const KEYS = Array.from({ length: 30 }, (_, i) => `k${i}`)

/** Appends a batch with some keys to all of these logs. */
function append(random: SeededRandom, ...all: KeyLogs[]): string {
  const id = toHex(random.bytes(32))
  const keys = KEYS.filter(() => random.upTo(9) === 0)
  for (const logs of all) logs.append(id, keys)
  return id
}

/** Returns the same logs without the entries before a reconfiguration. */
function without(logs: KeyLogs, change: string): KeyLogs {
  const renewal = { change, time: 0 }
  const { logs: renewed } = new CompactedJournal(CLUSTER, compactMemory())
  for (const entry of keyEntriesAtHorizon(logs, renewal).filter((one) => one.type === 'keys'))
    for (let [i, key] = [0, entry.keys[0]]; key !== undefined; key = entry.keys[++i])
      renewed.beginAt(key, entry.heights[i] ?? 0, entry.heads.subarray(32 * i, 32 * i + 32))
  const { executed, digest } = horizonEntryOf(logs, renewal, 0)
  renewed.startAtHorizon(change, executed, digest)
  for (const batchId of logs.from(renewed.count)) renewed.append(batchId, logs.keysOf(batchId))
  renewed.beginEpoch(change)
  return renewed
}

/** Returns the same logs after a restart that restored only the latest heads. */
function nextLife(logs: KeyLogs, change: string): KeyLogs {
  const next = logs.emptyCopy()
  for (const batchId of logs.from(0)) next.append(batchId, logs.keysOf(batchId))
  next.beginEpoch(change)
  const latest = logs.latestHeads()
  assert.ok(latest)
  next.restoreLatestHeads(latest)
  assert.is(next.unhashed, logs.unhashed)
  return next
}

for (const workedOut of ['at the change', 'later', 'in an earlier life']) {
  const isHashed = workedOut !== 'later'
  const seed = `${freshSeed()}`
  test(`logs give the same results after their oldest entries were garbage-collected, with heads computed ${workedOut}, seed ${seed}`, () => {
    const random = new SeededRandom(seed)
    const all = new KeyLogs(CLUSTER, compactMemory().logs)
    for (let i = 0; i < 200; i++) append(random, all)
    const change = toHex(random.bytes(32))
    all.append(change, [EPOCH_KEY])
    if (isHashed) all.hash(() => false)
    all.beginEpoch(change)
    const ground = new Map(all.keys().map((key) => [key, all.heightOf(key)]))
    for (let i = 0; i < 40; i++) append(random, all)
    if (isHashed) all.hash(() => false)
    for (let i = 0; i < 40; i++) append(random, all)
    const few = without(workedOut === 'in an earlier life' ? nextLife(all, change) : all, change)
    for (let i = 0; i < 40; i++) append(random, all, few)
    const answers = (logs: KeyLogs) => ({
      digests: [logs.count, logs.orderDigest, logs.executedDigest],
      keys: logs.keys(),
      heads: logs.keys().flatMap((key) => {
        const [from, to] = [ground.get(key) ?? 0, logs.heightOf(key)]
        return Array.from({ length: to - from + 1 }, (_, i) => [
          key,
          from + i,
          toHex(logs.headOf(key, from + i)),
          i > 0 && logs.batchAt(key, from + i),
        ])
      }),
      above: [...logs.above(KEYS, ground)],
      isBelow: all
        .from(all.first + 201)
        .map((batchId) => [logs.positionOf(batchId), logs.isBelow(batchId, new Map(KEYS.map((key) => [key, 25])))]),
      before: KEYS.map((key) => [
        logs.isBeforeEpoch(new Map([[key, ground.get(key) ?? 0]]), [key]),
        logs.isBeforeEpoch(new Map(), [key]),
      ]),
    })
    assert.equal(answers(few), answers(all))
    assert.is(few.first, 201)
    assert.is(few.batchAt(KEYS[0] ?? '', 1), undefined)
    assert.equal(answers(nextLife(few, change)), answers(all))
  })
}

test('a transaction that expired before a garbage-collection epoch is not executed in it, whether or not it was executed earlier', () => {
  const [txIds, time] = [['aa', 'bb', 'cc', 'dd'].map((byte) => byte.repeat(32)), 100]
  const expiries = [time - 1, time, null, time - 1]
  const batch = {
    txIds,
    time: 0,
    transactions: expiries.map((expiry) => ({ deps: ['k'], expiry })),
  } as unknown as Batch
  const executed = new IdsInMap()
  assert.equal([...recordExecution(executed, batch, 0, time).keys()], [0, 3])
  assert.equal(
    [...recordExecution(executed, batch, 1, 0)],
    [
      [1, 'duplicate'],
      [2, 'duplicate'],
    ],
  )
})

test('views that reach less far than the beginning of the epoch are not counted', () => {
  const logs = new KeyLogs(CLUSTER)
  const [first = '', change = '', last = ''] = ['11', '22', '33'].map((byte) => byte.repeat(32))
  logs.append(first, ['k'])
  logs.append(change, [EPOCH_KEY])
  const [whole, less] = [new Map([['k', 1]]), new Map<string, number>()]
  const views = [
    { view: { heights: whole, pending: [] }, count: 3 },
    { view: { heights: less, pending: [] }, count: 1 },
  ]
  const base = () => tallyOf(['k'], views, logs)
  assert.equal(base(), { votes: 4, base: new Map(), inc: new Map([[first, 3]]) })
  logs.beginEpoch(change)
  assert.is(base(), undefined)
  assert.ok(isViewTooOld({ heights: less, pending: [] }, ['k'], logs))
  assert.not.ok(isViewTooOld({ heights: whole, pending: [] }, ['k'], logs))
  logs.append(last, ['k'])
  assert.not.ok(isViewTooOld({ heights: whole, pending: [] }, ['k'], logs))
})

test('a certificate does not keep garbage-collected logs in memory', async () => {
  const small = new SmallCluster({ n: 4 })
  assert.ok(small.settle(small.propose(0, ['k']).id))
  const [record] = small.recordsOf(0, 'certificate')
  assert.ok(record)
  const { certificate } = record as { certificate: Certificate }
  const read = () => {
    const logs = new KeyLogs(small.manifest.clusterId)
    assert.type(certifiedValue(small.manifest, certificate, ['k'], logs), 'object')
    return new WeakRef(logs)
  }
  const logs = read()
  // The object counts as in use until this turn of the event loop ends.
  await new Promise(setImmediate)
  heldMb()
  assert.is(logs.deref(), undefined)
  assert.is(certificate.type, 'fast')
})

test.run()
