// runs in CI
/**
 * A signer that prunes, garbage-collects and is occasionally killed responds like an archive node,
 * for all data that a garbage-collection epoch does not allow it to discard.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { stateSyncEntryFilter } from '../../../src/lib/node/replica/checkpoints/retained-history.js'
import { decodeEntry, encodeEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun, longTest } from '../../long-run.js'
import { change } from '../../protocol/core/membership/eviction.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'
import { until } from '../../until.js'
import { type Life, live } from './store-lifecycle.js'

const TIME = 1_700_000_100
const RENEWALS = 3
const home = mkdtempSync(join(tmpdir(), 'forgetting-'))
test.after(() => rmSync(home, { recursive: true, force: true }))

/**
 * Builds a cluster with several garbage-collection epochs, and returns it with the expiry of each
 * transaction.
 */
function renewedCluster(random: SeededRandom) {
  const cluster = new SmallCluster({ n: 3 })
  const expiries = new Map<Id, number | null>()
  let { manifest } = cluster
  for (let epoch = 0; epoch <= RENEWALS; epoch++) {
    for (let i = 0; i < 25; i++) {
      const expiry = random.upTo(4) === 0 ? null : TIME + 100 * epoch - 50 + random.upTo(200)
      const keys = random.upTo(5) === 0 ? [] : [`k${random.upTo(4)}`]
      const transaction = cluster.transaction(keys, '', {
        expiry: expiry && Math.max(expiry, TIME + 100 * (epoch - 1)),
      })
      expiries.set(cluster.submit(i % 3, transaction), transaction.expiry)
      cluster.run(random.upTo(1) * 200)
    }
    cluster.run(2000)
    if (epoch === RENEWALS) break
    const { transaction, next } = change(cluster, { type: 'renew', time: TIME + 100 * epoch }, manifest)
    manifest = next
    cluster.submit(1, transaction)
    cluster.run(5000)
    cluster.restartEach()
    cluster.run(1000)
  }
  assert.is(cluster.signers[0]?.journal.manifest.epoch, RENEWALS)
  const lasting = [...expiries].filter(
    ([, expiry]) => (expiry ?? Number.POSITIVE_INFINITY) >= TIME + 100 * (RENEWALS - 1),
  )
  return { cluster, records: cluster.records[0] ?? [], lasting: lasting.map(([txId]) => txId) }
}

function outlinesIn(next: (() => Uint8Array | undefined) | undefined): Uint8Array[] {
  const all: Uint8Array[] = []
  for (let outline = next?.(); outline; outline = next?.()) all.push(outline)
  return all
}

function answers({ signer: { journal }, executor, checkpoints }: Life, txIds: readonly Id[]) {
  const tell = stateSyncEntryFilter(journal)
  return {
    digests: [journal.logs.orderDigest, journal.logs.executedDigest, executor.machineDigest],
    counts: [journal.logs.count, executor.executedBatches, executor.executedTransactions],
    outcomes: txIds.map((txId) => [journal.hasExecuted(txId), executor.outcome(txId)]),
    told: outlinesIn(checkpoints.followSummaries()).flatMap((outline) =>
      [...tell(decodeEntry(outline))].flatMap((entry) => (entry ? [encodeEntry(entry)] : [])).map(toHex),
    ),
  }
}

/** Lets an incarnation prune and garbage-collect as much as it may. */
async function settle(life: Life): Promise<void> {
  const { journal } = life.signer
  await until('all is pruned and forgotten', async () => {
    await life.take([])
    return journal.logs.first >= journal.epochStartPosition
  })
}

for (const seed of isLongRun ? [1, freshSeed(1_000_000)] : [1])
  test(`a signer that garbage-collects and stops at any moment responds like an archive node, seed ${seed}`, async () => {
    const random = new SeededRandom(seed)
    const { cluster, records, lasting } = renewedCluster(random)
    const keeper = await live(cluster, join(home, `${seed}-keeps`))
    await keeper.take(records)
    const expected = answers(keeper, lasting)
    const all = outlinesIn(keeper.checkpoints.followSummaries()).length
    await keeper.end(true)
    const folder = join(home, `${seed}-forgets`)
    let life = await live(cluster, folder, { every: 3 })
    for (let at = 0; at < records.length; ) {
      const more = records.slice(at, at + 1 + random.upTo(5))
      at += more.length
      await life.take(more)
      await sleep(random.upTo(10))
      if (random.upTo(12) > 0) continue
      await life.end(random.upTo(1) === 0)
      life = await live(cluster, folder, { every: 3 })
    }
    await settle(life)
    assert.equal(answers(life, lasting), expected)
    await life.end(true)
    const last = await live(cluster, folder, { every: 3 })
    assert.equal(answers(last, lasting), expected)
    assert.ok(outlinesIn(last.checkpoints.followSummaries()).length < all - 10, 'much is forgotten')
    assert.ok(last.replayed < records.length / 4, 'most records are pruned')
    await last.end(true)
    assert.is(readdirSync(folder).filter((name) => name.startsWith('outlines-')).length, 1)
  })

longTest('a reader gets each batch summary once, even if the first ones are replaced meanwhile', async () => {
  const { cluster, records } = renewedCluster(new SeededRandom(1))
  const renewal = records.findLastIndex(({ type }) => type === 'epoch')
  const keeper = await live(cluster, join(home, 'read-keeps'))
  await keeper.take(records.slice(0, renewal))
  const kept = keeper.checkpoints.followSummaries()
  outlinesIn(kept)
  const life = await live(cluster, join(home, 'read-forgets'), { every: 3 })
  await life.take(records.slice(0, renewal))
  const next = life.checkpoints.followSummaries()
  outlinesIn(next)
  for (const one of [keeper, life]) await one.take(records.slice(renewal))
  await settle(life)
  const later = outlinesIn(kept).map(toHex)
  assert.ok(later.length > 10)
  assert.equal(outlinesIn(next).map(toHex), later)
  for (const one of [keeper, life]) await one.end(true)
})

test('snapshots can be read during a collection, which ends although a committed batch waits for another', async () => {
  const { cluster, records } = renewedCluster(new SeededRandom(1))
  const start = cluster.signers[0]?.journal.epochStartPosition
  let [isCollecting, mayEnd] = [false, false]
  const areTaken = (executed: number) => {
    isCollecting ||= executed === start
    return executed !== start || mayEnd
  }
  const life = await live(cluster, join(mkdtempSync(join(home, 'waiting-')), 'store'), { every: 3, areTaken })
  await life.take(records)
  await until('the collection has begun', () => life.take([]).then(() => isCollecting))
  assert.ok(outlinesIn(life.checkpoints.followSummaries()).length > 0)
  const taken = records.length
  const [first, second] = [cluster.propose(1, ['new']).id, cluster.propose(1, ['new']).id]
  assert.ok(cluster.settle(first, second))
  await life.take(records.slice(taken).filter((one) => one.type !== 'certificate' || one.certificate.batchId !== first))
  assert.equal([...life.signer.journal.waiting.keys()], [second])
  mayEnd = true
  await settle(life)
  await life.end(true)
})

test.run()
