/** Encodes the snapshot of a large key-value table without a long pause. */
import { concatAll } from '../../base/bytes.js'
import { CborWriter, compareKeys } from '../../base/cbor-writer.js'
import type { Codec } from '../../base/codec.js'
import { inChunks } from '../../base/collections.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { sortInSteps } from '../../base/interruptible-merge-sort.js'

const ENTRIES_PER_STEP = 256

/** Returns the same bytes as `Table.snapshot`. The entries must not change between the steps. */
export function* encodeTableInSteps<V>(
  name: string,
  entries: readonly [string, V][],
  value: Codec<V>,
): Steps<Uint8Array> {
  const sorted = yield* sortInSteps(entries, (a, b) => compareKeys(a[0], b[0]))
  const start = new CborWriter()
  start.map(2)
  for (const text of ['table', name, 'entries']) start.text(text)
  start.map(sorted.length)
  const parts = [start.end()]
  for (const some of inChunks(sorted, ENTRIES_PER_STEP)) {
    const writer = new CborWriter()
    for (const [key, item] of some) {
      writer.text(key)
      value.write(item, writer)
    }
    parts.push(writer.end())
    yield
  }
  return concatAll(parts)
}
