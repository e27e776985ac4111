/** The tasks of the oldest batch pause while it has too many writes, and must always go on again. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { UncommittedState } from '../../../../src/lib/node/execution/keyed/uncommitted-state.js'
import { BUFFER_SIZES } from '../../../../src/lib/node/storage/buffer-sizes.js'
import { until } from '../../../until.js'
import { openValues, TestBatch } from './runtime-bench.js'

test('paused tasks go on if a running task deletes the writes before a piece is stored', async () => {
  const values = await openValues()
  try {
    const state = new UncommittedState(values)
    const open = state.open(new TestBatch(0, [{ deps: ['a'] }]))
    assert.ok(open)
    state.write(open, 'a', 'x'.repeat(2 * BUFFER_SIZES.valuePiece + 1))
    let hasRoom = state.hasRoomFor(open)
    assert.not.ok(hasRoom)
    state.onRoom = () => {
      hasRoom = state.hasRoomFor(open)
    }
    state.write(open, 'a', undefined)
    await until('the room is announced', () => hasRoom)
  } finally {
    await values.close()
  }
})

test.run()
