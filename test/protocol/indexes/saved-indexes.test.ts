/** A node that restarts from saved indexes again and again equals one that never stopped. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { summarizeBatch } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { IndexRebuild } from '../../../src/lib/node/replica/checkpoints/index-rebuild.js'
import { captureIndexes, restoreIndexes } from '../../../src/lib/node/replica/checkpoints/saved-indexes.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { HistoryEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { decodeSnapshot, encodeSnapshot } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { EpochOrderDigest } from '../../../src/lib/protocol/core/ordering/epoch-order-digest.js'
import { Capture } from '../../../src/lib/protocol/indexes/catalog.js'
import { compactMemory, Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import type { TableGroup } from '../../../src/lib/protocol/indexes/table-group.js'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import { ExecutedWatermark } from '../../../src/lib/protocol/model/executed-batches-watermark.js'
import {
  type DurableRecord,
  encodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { freshSeed } from '../../fresh-seed.js'
import { loaded } from '../../node/execution/loaded-machine.js'
import { batchOn, manifest, slow, value } from '../following/lone-learner.js'
import { TinyDisk } from './tiny-disk.js'

const seed = freshSeed()
console.log(`saved indexes: seed ${seed}`)
const random = new SeededRandom(seed)
const { clusterId } = manifest
const KEYS = ['a', 'b', 'c']

function recordsOn(...keys: string[]): [DurableRecord, DurableRecord] {
  const { batch, certificate } = slow(batchOn(...keys), value([]))
  assert.ok(certificate)
  return [
    { type: 'batch', batch },
    { type: 'certificate', certificate },
  ]
}

function nodeOn(all: readonly DurableRecord[], indexes?: Indexes) {
  const recordAt = (number: number) => encodeRecord(recordCodec(clusterId), all[number] as DurableRecord)
  const records = { first: 0, durable: all.length, recordAt, room: { transactions: 5, bytes: 0 } }
  const journal = new Journal(manifest, { memory: indexes && compactMemory({ indexes, records }) })
  const executor = new Executor(loaded(new MixingMachine()), { indexes })
  const history: HistoryEntry[] = []
  executor.queue.onCommit((executed, outcomes) => void history.push(summarizeBatch(executed, outcomes)))
  return {
    ...{ journal, executor, history },
    order: (some: readonly DurableRecord[]) => some.flatMap((record) => journal.apply(record)),
    async apply(batches: readonly ExecutedBatch[]) {
      for (const executed of batches) executor.queue.add(executed, true)
      await executor.queue.settle()
    },
    restoreSnapshot: (_: [], snapshot: Uint8Array) => journal.restore([], decodeSnapshot(clusterId, snapshot)),
  }
}

function describeLogs(logs: KeyLogs): object {
  const { count, executed, executedDigest, orderDigest, latestTimeMs, epochStartTimeMs } = logs
  return {
    ...{ count, executedDigest, orderDigest, latestTimeMs, epochStartTimeMs },
    batches: executed.map((id) => [id, [...(logs.heightsOf(id) ?? [])], logs.loggedTimeOf(id)]),
    lists: [logs.order.keylessFrom(3), logs.order.latestUntimely(3)],
    epochOrder: new EpochOrderDigest(clusterId, () => ({ logs, count, epochStart: 0 })).digest,
  }
}

function describe({ journal, executor }: ReturnType<typeof nodeOn>): object {
  const batches = journal.logs.executed.map((id, position) => {
    const { batch, promised, committed } = journal.get(id) ?? {}
    const isExecuted = batch?.txIds.map((txId) => journal.hasExecuted(txId))
    return [
      batch?.sequence,
      promised,
      committed?.value,
      isExecuted,
      journal.prunedBatchOf(id),
      executor.appliedAt(position),
    ]
  })
  return {
    ...{ batches, logs: describeLogs(journal.logs), set: journal.executedSet, reached: executor.reached },
    sequences: [...journal.executedOutside(new ExecutedWatermark(0))],
    outcomes: executor.latest(1000).map((txId) => [journal.hasExecuted(txId), executor.outcome(txId)]),
    heights: KEYS.map((key) => executor.heightOf(key)),
  }
}

test('the journal and the executor continue from a checkpoint, whatever they did after it', async () => {
  const all: DurableRecord[] = []
  for (let i = 0; i < 100; i++) {
    const [arrival, decision] = recordsOn(...KEYS.filter(() => random.upTo(1) > 0))
    const earlier = all[random.upTo(all.length)]
    // After a rejoin, the records of an undecided batch do not describe it.
    all.push(arrival, ...(i % 30 === 9 ? [{ type: 'rejoin' } as const] : []), decision)
    if (earlier?.type === 'batch') all.push({ type: 'promise', batchId: earlier.batch.id, ballot: i })
  }
  const [plain, disk] = [nodeOn(all), new TinyDisk(16)]
  let indexes = new Indexes(disk)
  let node = nodeOn(all, indexes)
  for (let at = 0; at < all.length; at += 25) {
    await plain.apply(plain.order(all.slice(at, at + 25)))
    const ordered = node.order(all.slice(at, at + 25))
    for (const { journal } of [plain, node]) journal.prune(Math.floor(at / 10))
    const [snapshot, capture] = [
      encodeSnapshot(clusterId, node.journal.snapshot()),
      captureIndexes(indexes, node.journal),
    ]
    const later = node.order(all.slice(at + 25, at + 50))
    await node.apply(ordered)
    const directory = await capture.finish(node.executor)
    capture.commit()
    await node.apply(later)

    indexes = new Indexes(disk, Uint32Array.of(at, 1))
    const saved = indexes.load(directory)
    assert.ok(saved)
    node = nodeOn(all, indexes)
    node.executor.machine.restore(plain.executor.machine.snapshot().slice())
    restoreIndexes(saved, { node, executor: node.executor }, snapshot)
    assert.equal(describe(node), describe(plain))
  }
})

test('key logs keep their horizon, restarts and times, and hash nothing again', async () => {
  const [disk, rule, newId] = [new TinyDisk(16), { restartsLogsAfter: () => true }, () => toHex(random.bytes(32))]
  let indexes = new Indexes(disk)
  let group = indexes.newGroup()
  let [plain, logs] = [new KeyLogs(clusterId, undefined, rule), new KeyLogs(clusterId, undefined, rule, group)]
  for (const one of [plain, logs]) {
    one.beginAtRestart(clusterId)
    one.startAtHorizon(clusterId, 2 ** 33, clusterId, 5)
  }
  for (let i = 0; i < 40; i++) {
    const [id, keys] = [newId(), i % 9 === 8 ? [EPOCH_KEY] : KEYS.slice(i % 4)]
    for (const one of [plain, logs]) one.append(id, keys, { timeMs: 2 ** 41 + i, untimely: i % 5 === 0 || undefined })
    if (i % 3 === 0) logs.hash(() => false)
    const [capture, { unhashed }] = [new Capture(indexes.catalog), logs]
    capture.add(group)
    const directory = await indexes.finish(capture, { group })
    indexes = new Indexes(disk)
    group = indexes.load(directory)?.('group') as TableGroup
    logs = new KeyLogs(clusterId, undefined, rule, group)
    assert.is(logs.unhashed, unhashed)
    assert.equal(describeLogs(logs), describeLogs(plain))
  }
})

test('a rebuild changes nothing for a peer that applies batches late and in another order', async () => {
  const all = [...'abcabcabcabc'].flatMap((key) => recordsOn(key))
  const indexes = new Indexes(new TinyDisk(16))
  const node = nodeOn(all, indexes)
  const ordered = node.order(all)
  await node.apply([1, 0, 2, 4, 5, 7].flatMap((position) => ordered[position] ?? []))
  const before = describe(node)
  for (let i = 0; i < 3; i++) {
    const rebuild = new IndexRebuild(
      indexes,
      node.journal,
      node.executor,
      (number) => node.history[number] as HistoryEntry,
    )
    for (const entry of node.history) rebuild.add(entry)
    rebuild.finish(i === 0)
    assert.equal(describe(node), before)
  }
})

test.run()
