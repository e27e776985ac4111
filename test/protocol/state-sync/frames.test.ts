/** Tests the framing of snapshots. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, toHex, uint32 } from '../../../src/lib/base/bytes.js'
import { MAX_HISTORY_ENTRY_BYTES } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { FrameReader, framed } from '../../../src/lib/protocol/state-sync/frames.js'

test('the frames do not depend on where the pieces end', () => {
  const frames = [9, 0, 1, 30, 2, 0].map((length) => Uint8Array.from({ length }, (_, i) => i + length))
  const stream = concat(...frames.map(framed))
  for (let size = 1; size <= stream.length; size++) {
    const reader = new FrameReader()
    const read: Uint8Array[] = []
    for (let at = 0; at < stream.length; at += size) {
      read.push(...reader.read(stream.subarray(at, at + size)), ...reader.read(new Uint8Array()))
      assert.is(reader.isWithinFrame, concat(...read.map(framed)).length < Math.min(stream.length, at + size))
    }
    assert.equal(read.map(toHex), frames.map(toHex))
  }
})

test('a frame above the limit is refused before its content arrives', () => {
  assert.equal(new FrameReader().read(uint32(MAX_HISTORY_ENTRY_BYTES)), [])
  assert.throws(() => new FrameReader().read(uint32(MAX_HISTORY_ENTRY_BYTES + 1)), /an entry of/)
})

test.run()
