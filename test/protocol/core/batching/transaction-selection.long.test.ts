// runs in CI
/**
 * Tests the selection of transactions for the next batch. Contested groups are not mixed with other
 * transactions, no transaction overtakes another on a key, and no transaction starves.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import {
  type KeyStatus,
  type QueuedTransaction,
  selectNextBatch,
} from '../../../../src/lib/protocol/core/batching/transaction-selection.js'
import { EPOCH_KEY } from '../../../../src/lib/protocol/model/dependency-keys.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { freshSeed } from '../../../fresh-seed.js'

const waiting = (...keys: string[][]): QueuedTransaction[] =>
  keys.map((deps, i) => ({
    since: i,
    transaction: {
      deps,
      payload: new Uint8Array(0),
      client: null,
      nonce: Uint8Array.of(i & 255, i >> 8, 1),
      expiry: null,
      signature: null,
    },
  }))

const keysNow = (contested: readonly string[], held: readonly string[] = []): KeyStatus => ({
  isContested: (key) => contested.includes(key),
  isHeld: (key) => held.includes(key),
})

/** Returns all batches that are packed from a queue, as indexes into the queue. */
function packAll(
  queue: readonly QueuedTransaction[],
  keys: KeyStatus,
  most: number = LIMITS.transactionsPerBatch,
): number[][] {
  const batches: number[][] = []
  for (let left = [...queue]; ; ) {
    const { taken } = selectNextBatch(left, most, keys)
    if (taken.size === 0) return batches
    batches.push([...taken].map((one) => queue.indexOf(one)))
    left = left.filter((one) => !taken.has(one))
  }
}

test('transactions that are connected with a contested key get a batch of their own', () => {
  const queue = waiting(['a'], ['hot', 'b'], ['c'], [], ['b'], ['a', 'd'], ['d'])
  assert.equal(packAll(queue, keysNow(['hot'])), [
    [0, 2, 3, 5, 6],
    [1, 4],
  ])
  assert.equal(packAll(queue, keysNow([])), [[0, 1, 2, 3, 4, 5, 6]])
})

test('a batch has at most the requested number of transactions', () => {
  assert.equal(packAll(waiting(['a'], ['a'], ['b'], []), keysNow([]), 3), [[0, 1, 2], [3]])
  assert.equal(packAll(waiting(['a'], ['hot'], ['a']), keysNow(['hot']), 1), [[0], [1], [2]])
})

test('the oldest transaction determines whether a batch is contested, so that neither kind of transaction starves', () => {
  assert.equal(packAll(waiting(['hot'], ['a'], ['hot']), keysNow(['hot'])), [[0, 2], [1]])
})

test('an older transaction of a contested group is batched with the group, even if its own keys are not contested', () => {
  assert.equal(packAll(waiting(['a'], ['b'], ['a', 'hot']), keysNow(['hot'])), [[0, 2], [1]])
})

test('a transaction that is held back also holds back later transactions on its keys', () => {
  const packed = selectNextBatch(waiting(['slow', 'a'], ['a'], ['hot'], ['b']), 9, keysNow(['hot'], ['slow']))
  assert.equal(
    [...packed.taken].map(({ since }) => since),
    [2],
  )
  assert.is(packed.held?.since, 0)
  assert.ok(packed.isSplit)
  assert.not.ok(selectNextBatch(waiting(['a'], ['b']), 9, keysNow([])).isSplit)
})

test('transactions on other keys are selected, however many earlier transactions are held back', () => {
  const held = Array.from({ length: 5 * LIMITS.transactionsPerBatch }, () => ['slow'])
  assert.equal(packAll(waiting(...held, ['a']), keysNow([], ['slow'])), [[held.length]])
})

test('a batch respects its limits, and a reconfiguration gets a batch of its own', () => {
  const many = waiting(...Array.from({ length: LIMITS.transactionsPerBatch + 5 }, (_, i) => [`k${i % 50}`]))
  assert.equal(
    packAll(many, keysNow([])).map(({ length }) => length),
    [LIMITS.transactionsPerBatch, 5],
  )
  assert.equal(packAll(waiting(['a'], [EPOCH_KEY], ['b']), keysNow([])), [[0], [1], [2]])
})

test('all transactions of random queues are selected, contested ones separately, and none overtakes another on a key', () => {
  const seed = freshSeed()
  console.log(`seed ${seed}`)
  const random = new SeededRandom(`packing ${seed}`)
  const keys = Array.from({ length: 12 }, (_, i) => `k${i}`)
  for (let run = 0; run < 300; run++) {
    const queue = waiting(
      ...Array.from({ length: random.upTo(30) }, () => [
        ...new Set(Array.from({ length: random.upTo(3) }, () => keys[random.upTo(keys.length - 1)] ?? '')),
      ]),
    )
    const now = keysNow(keys.filter(() => random.fraction() < 0.2))
    const batches = packAll(queue, now)
    assert.equal(
      batches.flat().sort((a, b) => a - b),
      queue.map((_, i) => i),
    )
    const depsOf = (place: number) => queue[place]?.transaction.deps ?? []
    for (const [i, batch] of batches.entries()) {
      const later = batches.slice(i + 1).flat()
      const isContested = batch.some((place) => depsOf(place).some(now.isContested))
      for (const place of batch) {
        // A group is never split, so it shares no key with the remaining transactions.
        assert.not.ok(later.some((other) => depsOf(other).some((key) => depsOf(place).includes(key))))
        const group = batch.filter((other) => reaches(place, other, batch, depsOf))
        assert.is(
          group.some((other) => depsOf(other).some(now.isContested)),
          isContested,
        )
      }
    }
  }
})

/** Whether two transactions are connected by keys within a batch. */
function reaches(
  from: number,
  to: number,
  batch: readonly number[],
  depsOf: (place: number) => readonly string[],
): boolean {
  const seen = new Set([from])
  for (const place of seen)
    for (const other of batch) if (depsOf(other).some((key) => depsOf(place).includes(key))) seen.add(other)
  return seen.has(to)
}

test.run()
