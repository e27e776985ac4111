// runs in CI
/**
 * Compares the outcomes of old transactions with a Map. They must be equal whether they are still
 * in memory or were moved to a disk.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { BLOCK, type Outcome, Outcomes } from '../../../src/lib/node/execution/transaction-outcomes.js'
import {
  entryOf,
  type HistoryEntry,
  KEYLESS,
  receiptsIn,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import { freshSeed } from '../../fresh-seed.js'
import { fullHistoryEntries } from '../../protocol/core/journal/full-history-entries.js'
import { TinyDisk } from '../../protocol/indexes/tiny-disk.js'

const seed = String(freshSeed())
console.log(`outcomes: seed ${seed}`)

/**
 * Generates the history of an earlier incarnation: batches with and without transactions, and
 * transactions without keys, some of which have no position.
 */
function pastOf(random: SeededRandom, batches: readonly string[]): HistoryEntry[] {
  const receipt = () => JSON.stringify({ ok: true, result: random.upTo(2) })
  return batches.flatMap((id): HistoryEntry[] => {
    const executed = Array.from({ length: random.upTo(5) }, (_, index) => ({
      txId: toHex(random.bytes(32)),
      index,
      isKeyless: random.fraction() < 0.4,
      expiry: null,
      receipt: receipt(),
    }))
    const entry = entryOf({ id, initiator: 0, keys: ['a'] }, true, executed)
    return random.fraction() < 0.5 ? fullHistoryEntries(entry) : [entry]
  })
}

function outcomesOf(entry: HistoryEntry): [string, Outcome][] {
  if (entry.type === 'batch') {
    const { txIds, indexes, receipts } = entry.transactions
    const lines = receiptsIn({ receipts })
    return indexes.map((index, i) => [
      toHex(txIds.slice(32 * i, 32 * (i + 1))),
      {
        batchId: entry.id,
        index: index % KEYLESS,
        receipt: JSON.parse(lines[i] ?? ''),
        ...(index >= KEYLESS && { isKeyless: true }),
      },
    ])
  }
  assert.ok(entry.type === 'keyless')
  const { txId, place, receipt } = entry
  return [[txId, { batchId: null, index: null, ...place, receipt: JSON.parse(receipt), isKeyless: true }]]
}

function compare(indexes: Indexes, count: number): void {
  const random = new SeededRandom(seed)
  const batches = Array.from({ length: 50 }, () => toHex(random.bytes(32)))
  const tables = indexes.newGroup()
  const { ids } = tables.generation
  const past = pastOf(random, batches.slice(0, 20))
  const outcomes = new Outcomes(tables, (number) => past[number] as HistoryEntry)
  for (const entry of past) outcomes.restoreEntry(entry)
  const map = new Map(past.flatMap(outcomesOf))
  const before = map.size
  for (let i = 0; i < count; i++) {
    const txId = toHex(random.bytes(32))
    const place = 20 + Math.floor(i / 500)
    if (i % 500 === 0) outcomes.beginBatch(batches[place] ?? '')
    if (i === 2 * BLOCK + 100) outcomes.endBlock()
    const receipt =
      random.fraction() < 0.2
        ? { ok: false as const, reason: `é “${i}”` }
        : { ok: true as const, result: { i, text: 'ü'.repeat(random.upTo(20)) } }
    const outcome = {
      batchId: batches[place] ?? '',
      index: random.upTo(1023),
      receipt,
      ...(random.fraction() < 0.3 && { isKeyless: true as const }),
      ...(random.fraction() < 0.5 && { latencyMs: random.fraction() }),
    }
    // Other components use the same table.
    if (random.fraction() < 0.5) ids.add(random.fraction() < 0.5 ? txId : toHex(random.bytes(32)))
    assert.is(outcomes.has(txId), false)
    assert.is(outcomes.get(txId), undefined)
    outcomes.add(ids.add(txId), outcome)
    outcomes.add(ids.add(txId), { batchId: null, index: null, receipt: { ok: true, result: null } })
    map.set(txId, outcome)
  }
  const all = [...map.keys()]
  assert.is(outcomes.size, before + count)
  assert.equal([...outcomes.ids()], all)
  for (const [from, to] of [
    [0, 1],
    [before - 1, before + 1],
    [BLOCK - 2, BLOCK + 2],
    [before + count - 3, before + count],
  ] as const)
    assert.equal([...outcomes.ids(from, to)], all.slice(from, to))
  for (const at of [
    ...Array(before + 1).keys(),
    before + BLOCK - 1,
    before + BLOCK,
    before + 2 * BLOCK,
    all.length - 1,
    ...Array.from({ length: 300 }, () => random.upTo(all.length - 1)),
  ]) {
    const txId = all[at] ?? ''
    assert.ok(outcomes.has(txId))
    assert.equal(outcomes.get(txId), map.get(txId))
    assert.equal([...outcomes.idsWithPrefix(txId.slice(0, 20))], [txId])
  }
}

test('outcomes kept in memory match the reference', () => compare(new Indexes(), 3 * BLOCK + 7))

test('outcomes kept on a disk match the reference', () => compare(new Indexes(new TinyDisk(32)), 3 * BLOCK + 7))

test('large receipts do not accumulate in one text', () => {
  const [disk, random] = [new TinyDisk(16), new SeededRandom(seed)]
  const tables = new Indexes(disk).newGroup()
  const outcomes = new Outcomes(tables)
  const txIds = Array.from({ length: 20 }, () => toHex(random.bytes(32)))
  const receiptOf = (txId: string) => ({ ok: true as const, result: txId.repeat(16_000) })
  for (const txId of txIds) {
    outcomes.beginBatch(txId)
    outcomes.add(tables.generation.ids.add(txId), { batchId: txId, index: 0, receipt: receiptOf(txId) })
  }
  assert.is(tables.rows('block-ranges').length, 10)
  for (const txId of txIds) assert.equal(outcomes.get(txId)?.receipt, receiptOf(txId))
})

test.run()
