/** What the index of sequence numbers keeps in memory when a root signer skips numbers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SequenceIndex } from '../../../src/lib/protocol/core/journal/batches-by-sequence-number.js'
import { Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import { ExecutedWatermark, MAX_GAPS } from '../../../src/lib/protocol/model/executed-batches-watermark.js'
import { TinyDisk } from './tiny-disk.js'

const batchOf = (sequence: number) => ({ epoch: 0, initiator: 0, sequence, id: `${sequence}`.padStart(64, '0') })

/** Executes 1,000 batches, and checks that a reader who lacks only the latest is told about it. */
function execute(sequenceAt: (position: number) => number): void {
  const tables = new Indexes(new TinyDisk(16)).newGroup()
  const index = new SequenceIndex(tables)
  const batches = Array.from({ length: 1000 }, (_, position) => batchOf(sequenceAt(position)))
  let reached = new ExecutedWatermark(0)
  for (const [position, batch] of batches.entries()) {
    index.markArrived(batch)
    index.markExecuted(batch, position)
    if (position % 111 === 0) assert.equal([...index.outside(reached)], reached.has(batch) ? [] : [position])
    reached = reached.with(batch)
  }
  const states = [...tables.catalog.states]
  const isAmbiguous = ([name]: readonly [string, unknown]) => name.includes('ambiguous')
  assert.ok(JSON.stringify(states.filter((state) => !isAmbiguous(state))).length < 2000)
  // The ambiguous batches keep the bounds of one watermark, each of up to 16 digits.
  assert.ok(JSON.stringify(states.filter(isAmbiguous)).length < 100 + 17 * (2 * MAX_GAPS + 1))
  assert.ok(tables.catalog.tables.size < 100)
  const reopened = new SequenceIndex(tables)
  assert.ok(batches.every((batch, position) => reopened.first(batch) === position))
  const undone = batchOf(sequenceAt(999))
  reopened.markRolledBack(undone)
  assert.is(reopened.first(undone), undone.id)
  assert.is([...reopened.outside(new ExecutedWatermark(0))].length, 1000)
}

test('batches after the skip that follows a loss of records take no memory', () => {
  execute((i) => (i ^ 1) + (i < 100 ? 0 : 2 ** 40))
})

test('a root signer that always skips takes bounded memory', () => {
  execute((i) => 5000 * i)
  execute((i) => 2 ** 52 - 5000 * i)
  execute((i) => 100 * ((i * 337) % 1000))
})

test.run()
