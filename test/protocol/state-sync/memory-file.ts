/** A temporary file in memory, which fails if it is used after it was closed. */
import * as assert from 'uvu/assert'
import type { TemporaryFile } from '../../../src/lib/protocol/state-sync/frames.js'

export function newFile(): TemporaryFile {
  let [content, length, isOpen] = [new Uint8Array(), 0, true]
  return {
    get length() {
      return length
    },
    append(bytes) {
      if (length + bytes.length > content.length) {
        const larger = new Uint8Array(2 * (length + bytes.length))
        larger.set(content)
        content = larger
      }
      content.set(bytes, length)
      length += bytes.length
    },
    slice(from, to) {
      assert.ok(isOpen && to <= length, 'a read outside an open file')
      return content.slice(from, to)
    },
    async close() {
      isOpen = false
    },
  }
}
