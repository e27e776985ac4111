// time limit: 600 s
// runs in CI
/**
 * Checkpoints beside the records. A signer that resumes from a checkpoint equals a signer that
 * replays all records. A damaged checkpoint, or one of another store, is rejected.
 */
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, uint32 } from '../../../src/lib/base/bytes.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { encodeRecord, recordCodec } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { comparable } from '../../comparable.js'
import { freshSeed } from '../../fresh-seed.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'
import { executeNow } from '../execution/execute-now.js'
import { loaded } from '../execution/loaded-machine.js'
import { type Life, live } from './store-lifecycle.js'

const home = mkdtempSync(join(tmpdir(), 'keeping-'))
let folders = 0
test.after(() => rmSync(home, { recursive: true, force: true }))

const freshFolder = () => join(home, String(folders++))

/** Returns a signer's responses about everything that it has seen. */
function answers(cluster: SmallCluster, { signer: { journal }, executor }: Life): unknown {
  const records = cluster.records[0] ?? []
  const batches = records.flatMap((record) => (record.type === 'batch' ? [record.batch] : []))
  return comparable({
    order: journal.logs.orderDigest,
    executed: journal.logs.executed,
    pruned: journal.pruned,
    undecided: [...journal.undecided].sort(),
    machine: executor.machineDigest,
    heights: journal.logs.keys().map((key) => [key, executor.heightOf(key)]),
    transactions: executor
      .latest(10_000)
      .map((txId) => [txId, executor.outcome(txId), executor.positionOf(txId), journal.hasExecuted(txId)]),
    applied: journal.logs.executed.map((_, place) => executor.appliedAt(place)),
    next: [0, 1, 2, 3, 4].map((initiator) => journal.nextSequence(initiator)),
    batches: batches.map(({ id, initiator, sequence, txIds }) => {
      const known = journal.get(id)
      const { keys } = journal.summaryOf(id) ?? {}
      return [
        id,
        journal.bySequence(initiator, sequence),
        [journal.summaryOf(id)?.initiator, keys],
        known && {
          isForgotten: false,
          vote: undefined,
          accepted: undefined,
          provisional: undefined,
          ...known,
          batch: known.batch.bytes,
        },
        txIds.map((txId) => journal.hasExecuted(txId)),
      ]
    }),
  })
}

/** Returns the same responses after a replay of all records. */
async function replayed(cluster: SmallCluster, folder: string): Promise<unknown> {
  const copy = freshFolder()
  cpSync(folder, copy, { recursive: true })
  rmSync(join(copy, 'checkpoint'), { force: true })
  const life = await live(cluster, copy)
  assert.is(life.replayed, cluster.records[0]?.length)
  const all = answers(cluster, life)
  await life.end(false)
  return all
}

/** The tests only read a cluster's records, so they share the clusters. */
const busyClusters = new Map<string, SmallCluster>()

function busyCluster(seed: number, deltaMs: number): SmallCluster {
  const key = `${seed} ${deltaMs}`
  const cluster = busyClusters.get(key) ?? runBusyCluster(seed, deltaMs)
  busyClusters.set(key, cluster)
  return cluster
}

function runBusyCluster(seed: number, deltaMs: number): SmallCluster {
  const random = new SeededRandom(seed)
  const delay = () => (random.upTo(40) === 0 ? undefined : 1 + random.upTo(60))
  const cluster = new SmallCluster({ n: 5, deltaMs, rules: { holdBack: false }, delay })
  for (let i = 0; i < 60; i++) {
    const transaction = cluster.transaction(
      i % 7 === 0 ? [] : i % 3 === 0 ? ['a', 'b'] : [['a', 'b', 'c', `d${i}`][random.upTo(3)] ?? ''],
    )
    cluster.submit(i % 5, transaction)
    // A transaction that is submitted to two signers ends up in two batches.
    if (i % 5 === 0) cluster.submit((i + 1) % 5, transaction)
    cluster.run(random.upTo(300))
  }
  cluster.run(60_000)
  // Records about a batch long after its execution, written to help other signers, are rare.
  const records = cluster.records[0] ?? []
  for (let at = records.length - 1; at >= 0; at -= 3) {
    const record = records[at]
    if (record?.type === 'certificate')
      records.splice(at + 20, 0, { type: 'promise', batchId: record.certificate.batchId, ballot: 1 + at })
  }
  return cluster
}

const FIXED_SEED = 4

for (const deltaMs of [0, 50]) {
  for (const seed of [FIXED_SEED, freshSeed(1_000_000)]) {
    test(`a signer that resumes from a checkpoint has the same state, with Δ ${deltaMs}, seed ${seed}`, async () => {
      const cluster = busyCluster(seed, deltaMs)
      const records = cluster.records[0] ?? []
      const folder = freshFolder()
      const random = new SeededRandom(seed)
      let [at, resumed] = [0, 0]
      for (let life = 0; at < records.length; life++) {
        const running = await live(cluster, folder)
        if (running.replayed < at) resumed++
        assert.equal(running.said, [])
        const end = Math.min(records.length, at + 1 + random.upTo(50))
        while (at < end) {
          const next = Math.min(end, at + 1 + random.upTo(4))
          await running.take(records.slice(at, next))
          at = next
          // The checkpoint is written while the signer continues.
          if (random.upTo(3) === 0) await new Promise((resolve) => setTimeout(resolve, 5))
        }
        await running.end(life % 2 === 0)
      }
      // The runs with the fixed seed are known to produce checkpoints.
      if (seed === FIXED_SEED) assert.ok(resumed > 2, `${resumed} lives went on from a checkpoint`)
      const last = await live(cluster, folder)
      const found = answers(cluster, last)
      await last.end(false)
      assert.equal(found, await replayed(cluster, folder))
    })
  }
}

for (const every of [0, 4])
  test(`checkpoints describe a prefix while execution lags, and none is taken while forbidden: every ${every}`, async () => {
    const cluster = busyCluster(FIXED_SEED, 0)
    const records = cluster.records[0] ?? []
    const [folder, random] = [freshFolder(), new SeededRandom(FIXED_SEED)]
    const expected = new Executor(loaded(new MixingMachine()))
    for (const executed of cluster.executed[0] ?? []) executeNow(expected, executed)
    let [at, longestBacklog, wrongCaptures] = [0, 0, 0]
    for (let life = 0; at < records.length; life++) {
      const running = await live(cluster, folder, { every, lags: true })
      const { lagging, executor } = running
      assert.ok(lagging)
      const snapshot = lagging.machine.snapshot.bind(lagging.machine)
      lagging.machine.snapshot = () => {
        wrongCaptures += Number(!lagging.canCapture || !executor.queue.isAtCommitBoundary)
        return snapshot()
      }
      lagging.proceed(() => 'run')
      await executor.queue.settle()
      // Pruning waits for undecided batches, which takes most of the records.
      for (const end = Math.min(records.length, every ? Number.POSITIVE_INFINITY : at + 80); at < end; at += 4) {
        await running.take(records.slice(at, at + 4))
        longestBacklog = Math.max(longestBacklog, executor.queue.backlogSize)
        lagging.canCapture = random.upTo(4) > 0
        const verdict = random.upTo(2) === 0 ? 'run' : 'wait'
        lagging.proceed(() => verdict)
        await new Promise((resolve) => setTimeout(resolve, 2))
      }
      executor.queue.stop()
      await running.end(life % 2 === 0)
    }
    assert.ok(longestBacklog > 0)
    assert.is(wrongCaptures, 0)
    const last = await live(cluster, folder, { every })
    assert.ok(last.replayed < records.length, 'the last start uses a checkpoint')
    const historyOf = (executor: Executor) => [
      executor.machineDigest,
      executor.latest(10_000).map((txId) => [txId, executor.outcome(txId)?.receipt]),
    ]
    assert.equal(historyOf(last.executor), historyOf(expected))
    const found = answers(cluster, last)
    await last.end(false)
    if (every === 0) assert.equal(found, await replayed(cluster, folder))
  })

/**
 * Builds the store of a signer that received all records of a busy cluster and stopped with a
 * checkpoint.
 */
async function checkpointed(seed: number) {
  const [cluster, folder] = [busyCluster(seed, 0), freshFolder()]
  const records = cluster.records[0] ?? []
  const life = await live(cluster, folder)
  await life.take(records)
  await life.end(true)
  return { cluster, records, folder }
}

/** Returns a function that flips a bit in a store's file. A negative `at` counts from the end. */
const flip = (name: string, at: number) => (folder: string) => {
  const bytes = readFileSync(join(folder, name))
  bytes.subarray(at)[0] = (bytes.at(at) ?? 0) ^ 1
  writeFileSync(join(folder, name), bytes)
}

for (const name of ['outlines-1', 'offsets-1'])
  test(`damage in an old part of ${name} is found when it is read, and the next start repairs it`, async () => {
    const { cluster, records, folder } = await checkpointed(FIXED_SEED)
    const expected = await replayed(cluster, folder)
    flip(name, 8)(folder)
    const life = await live(cluster, folder)
    assert.throws(() => life.checkpoints.followSummaries()(), /outlines-1 or its offsets are damaged/)
    await life.end(false)
    const next = await live(cluster, folder)
    assert.equal([next.replayed, answers(cluster, next)], [records.length, expected])
    await next.end(false)
  })

test('a checkpoint that is damaged, of another format or of other records is rejected in one line, and all records are replayed', async () => {
  const { cluster, records, folder } = await checkpointed(FIXED_SEED)
  const expected = await replayed(cluster, folder)
  const { folder: other } = await checkpointed(FIXED_SEED + 1)
  const damages: [RegExp, (copy: string) => void][] = [
    [/the file checkpoint is truncated or altered/, flip('checkpoint', 200)],
    [/the file checkpoint is truncated or altered/, (copy) => truncateSync(join(copy, 'checkpoint'), 500)],
    ...['outlines-1', 'offsets-1'].flatMap((name): typeof damages => [
      [new RegExp(`${name}.* is truncated or altered`), flip(name, -1)],
      [new RegExp(`${name}.* is truncated or altered`), (copy) => truncateSync(join(copy, name), 100)],
      [new RegExp(`${name} is missing`), (copy) => rmSync(join(copy, name))],
    ]),
    [
      /does not match the stored records/,
      (copy) => cpSync(other, copy, { recursive: true, filter: (path) => !/records|head/.test(basename(path)) }),
    ],
    [
      /another format/,
      (copy) => {
        const content = readFileSync(join(copy, 'checkpoint')).subarray(0, -36)
        content[content.indexOf('format') + 'format'.length] = 0
        writeFileSync(join(copy, 'checkpoint'), concat(content, uint32(32), sha256(content)))
      },
    ],
    [/the file indexes/, (copy) => rmSync(join(copy, 'indexes'))],
  ]
  for (const [why, damage] of damages) {
    const copy = freshFolder()
    cpSync(folder, copy, { recursive: true })
    damage(copy)
    const life = await live(cluster, copy)
    assert.is(life.replayed, records.length)
    assert.is(life.said.length, 1)
    assert.match(life.said[0] ?? '', why)
    assert.ok(existsSync(join(copy, 'checkpoint.refused')))
    assert.equal(answers(cluster, life), expected)
    await life.end(true)
    // The signer resumes from its own checkpoint.
    const next = await live(cluster, copy)
    assert.equal([next.replayed, next.said], [0, []])
    assert.equal(answers(cluster, next), expected)
    await next.end(false)
  }
})

test('a checkpoint that was being written when the process died is ignored', async () => {
  const cluster = busyCluster(FIXED_SEED, 0)
  const records = cluster.records[0] ?? []
  const folder = freshFolder()
  const first = await live(cluster, folder)
  for (let at = 0; at < 100; at += 5) {
    await first.take(records.slice(at, at + 5))
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  await first.end(true)
  const state = readFileSync(join(folder, 'checkpoint'))
  writeFileSync(join(folder, 'checkpoint.new'), state.subarray(0, 300))
  for (const name of ['outlines-1', 'offsets-1']) appendFileSync(join(folder, name), 'half a piece')
  const second = await live(cluster, folder)
  assert.ok(second.replayed < 100)
  assert.equal(second.said, [])
  await second.take(records.slice(100))
  await second.end(true)
  const third = await live(cluster, folder)
  assert.equal([third.replayed, third.said], [0, []])
  const found = answers(cluster, third)
  await third.end(false)
  assert.equal(found, await replayed(cluster, folder))
})

test('a signer that had to roll back executed batches replays all records', async () => {
  const { cluster, records, folder } = await checkpointed(FIXED_SEED)
  const store = await openStore(folder, { clusterId: cluster.manifest.clusterId, publicKey: new Uint8Array(48) })
  await store.load()
  await store.append([encodeRecord(recordCodec(cluster.manifest.clusterId), { type: 'forget', stands: 3 })])
  await store.close()
  const life = await live(cluster, folder)
  assert.is(life.replayed, records.length + 1)
  assert.match(life.said[0] ?? '', /later rolled back/)
  assert.is(life.executor.executedBatches, 3)
  await life.end(true)
})

test('a signer that has to roll back part of its order while running writes no more checkpoints', async () => {
  const cluster = new SmallCluster({ n: 5 })
  for (let i = 0; i < 60; i++) {
    cluster.submit(i % 5, cluster.transaction(['a']))
    cluster.run(300)
  }
  const records = cluster.records[0] ?? []
  const folder = freshFolder()
  const first = await live(cluster, folder)
  for (let at = 0; at < 100; at += 10) {
    await first.take(records.slice(at, at + 10))
    first.signer.journal.logs.hash(() => false)
    // The checkpoint is written while the signer continues.
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await first.end(true)
  const second = await live(cluster, folder)
  await second.take(records.slice(100, -20))
  await new Promise((resolve) => setTimeout(resolve, 300))
  await second.take(records.slice(-20))
  await new Promise((resolve) => setTimeout(resolve, 300))
  second.signer.journal.apply({ type: 'forget', stands: 20 })
  const before = readFileSync(join(folder, 'checkpoint'))
  await second.end(true)
  assert.equal(readFileSync(join(folder, 'checkpoint')), before)
})

test.run()
