/** Under retention, a node prunes whole epochs a period after they ended, and asks no signer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canSnapshot, PruningPolicy } from '../../../src/lib/protocol/pruning/pruning-policy.js'
import {
  BATCHES_PER_EPOCH,
  JournalWithRetention,
  journalWhen,
  PERIOD,
  renewedRecords,
  START,
} from '../core/renewed-records.js'

const startOf = (epoch: number) => START + epoch * PERIOD

/** A node that applies the records step by step. */
function newNode(isReplay = false) {
  const journal = new JournalWithRetention()
  const node = {
    journal,
    hasLostRecords: false,
    isVerifyingLog: false,
    isHeldByAll: () => false,
    time: START,
    consumed: 1000,
  }
  const released: number[] = []
  let [records, applied, now] = [0, 0, 0]
  const pruning = new PruningPolicy(node, {
    every: 0,
    onDropped: ({ executed }) => released.push(executed),
    isReady: ({ executed }) => executed <= node.consumed,
    time: () => node.time,
  })
  return Object.assign(node, {
    released,
    /** Applies records until this many batches of an epoch are executed. */
    runTo(epoch: number, batches = 1): void {
      while (journal.manifest.epoch < epoch || applied < epoch * BATCHES_PER_EPOCH + batches) {
        const record = renewedRecords[records++]
        assert.ok(record)
        applied += journal.apply(record).length
        if (record.type !== 'epoch') continue
        node.time = Math.max(node.time, startOf(journal.manifest.epoch))
        pruning.onEpochStarted(records, isReplay)
      }
    },
    poll(time = node.time) {
      node.time = time
      now += 1000
      return pruning.poll(now, records)
    },
  })
}

test('an epoch is pruned and collected one period after it ended, and nothing of a later one', () => {
  const node = newNode()
  node.runTo(1, 2)
  assert.is(node.poll(startOf(2) - 1), undefined)
  assert.is(node.journal.pruned, 0)
  const pruned = node.poll(startOf(2))
  assert.equal([pruned?.executed, node.journal.pruned], Array(2).fill(BATCHES_PER_EPOCH))
  assert.is(renewedRecords[(pruned?.records ?? 0) - 1]?.type, 'epoch')
  assert.is(pruned?.epochStart?.horizon?.change, node.journal.epochs.reconfigurations[0]?.batchId)
  assert.is(node.poll(startOf(100)), undefined)
})

test('nothing is pruned until a batch shows that a quorum has entered the next epoch', () => {
  const node = newNode()
  node.runTo(1, 0)
  assert.is(node.poll(startOf(100)), undefined)
  node.runTo(1, 1)
  assert.is(node.poll()?.executed, BATCHES_PER_EPOCH)
})

for (const state of ['hasLostRecords', 'isVerifyingLog'] as const)
  test(`nothing is pruned while ${state} holds`, () => {
    const node = newNode()
    node.runTo(2)
    node[state] = true
    assert.is(node.poll(), undefined)
    node[state] = false
    assert.ok(node.poll())
  })

test('a sink holds pruning back, but later epochs neither postpone it nor pile up snapshots', () => {
  const node = newNode()
  node.consumed = BATCHES_PER_EPOCH - 1
  node.runTo(4)
  assert.is(node.poll(), undefined)
  assert.equal(node.released, [2 * BATCHES_PER_EPOCH, 3 * BATCHES_PER_EPOCH])
  node.consumed++
  assert.is(node.poll()?.epochStart?.horizon?.time, startOf(1))
  node.consumed = 1000
  assert.is(node.poll(startOf(5))?.executed, 4 * BATCHES_PER_EPOCH)
})

test('a node that replays its records later prunes at the same time as without a restart', () => {
  const node = newNode(true)
  node.time = startOf(2) - 1
  node.runTo(1)
  assert.is(node.poll(), undefined)
  assert.ok(node.poll(startOf(2)))
})

test('an epoch that began while the clock was far ahead is pruned a period after the next one began', () => {
  const node = newNode()
  node.time = startOf(1000)
  node.runTo(1)
  node.time = startOf(1)
  node.runTo(2)
  assert.is(node.poll(startOf(3) - 1), undefined)
  assert.is(node.poll(startOf(3))?.executed, BATCHES_PER_EPOCH)
})

test('no checkpoint replaces the votes of an epoch that a rollback has left', () => {
  const journal = journalWhen(({ logs }) => logs.count > BATCHES_PER_EPOCH)
  const node = { journal, hasLostRecords: false, isVerifyingLog: false, isHeldByAll: () => false }
  assert.is(canSnapshot(node), true)
  journal.apply({ type: 'forget', stands: BATCHES_PER_EPOCH - 1 })
  assert.is(journal.manifest.epoch, 0)
  assert.is(canSnapshot(node), false)

  const untilEpoch = renewedRecords.slice(
    0,
    renewedRecords.findIndex(({ type }) => type === 'epoch'),
  )
  for (const record of untilEpoch.filter(({ type }) => type === 'certificate' || type === 'closing'))
    journal.apply(record)
  journal.apply({ type: 'epoch' })
  const pruning = new PruningPolicy(node, { every: 0, isReady: () => true, time: () => START })
  pruning.onEpochStarted(journal.recordCount, false)
  assert.equal(pruning.candidates, [])
  assert.is(canSnapshot(node), true)
  assert.ok(journal.snapshot().open.some(({ vote }) => vote))
})

test.run()
