/**
 * Finds vote sets with more votes than there are signers in a frame that is not decoded yet (MSG-7).
 * The limit holds for each vote set, and not for the frame. Otherwise a Byzantine signer could send
 * one that just fits, and so get an honest signer's message refused that encloses it.
 */
import { CborReader } from '../../base/cbor-reader.js'
import type { Codec } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { partsOf } from '../../base/stepwise-decoding.js'
import { voteEntriesCodec } from './vote-set.js'

/** The search yields once it has passed this many further bytes. */
const STEP_BYTES = 64 * 1024

/** Returns false for a malformed frame, which its decoder refuses with a better reason. */
export function* hasExcessVotes(
  codec: Codec<unknown>,
  frame: Uint8Array,
  signers: number,
  longItems?: ReadonlyMap<number, number>,
): Generator<void, boolean> {
  const reader = new CborReader(frame)
  reader.longItems = longItems
  try {
    return yield* findsExcess(codec, { reader, signers, stepEnd: STEP_BYTES })
  } catch {
    return false
  }
}

function* findsExcess(
  inner: Codec<unknown>,
  search: { reader: CborReader; signers: number; stepEnd: number },
): Generator<void, boolean> {
  const { reader, signers } = search
  if (inner === voteEntriesCodec) {
    const entries = reader.list()
    if (entries > signers) return true
    reader.skip(entries)
  } else if (!mayHoldVotes(inner)) reader.skip(1)
  else if (inner.shape?.type === 'list') {
    for (let left = reader.list(); left > 0; left--) {
      if (yield* findsExcess(inner.shape.item, search)) return true
      if (reader.at <= search.stepEnd) continue
      search.stepEnd = reader.at + STEP_BYTES
      yield
    }
  } else for (const part of partsOf(inner.shape, reader)) if (yield* findsExcess(part, search)) return true
  return false
}

const holdsVotes = new WeakMap<Codec<unknown>, boolean>()

function mayHoldVotes(codec: Codec<unknown>): boolean {
  return getOrAdd(holdsVotes, codec, () => {
    const { shape } = codec
    if (codec === voteEntriesCodec) return true
    if (shape?.type === 'object') return shape.fields.some((field) => mayHoldVotes(field.codec))
    if (shape?.type === 'union') return Object.values(shape.variants).some(mayHoldVotes)
    return shape !== undefined && 'item' in shape && mayHoldVotes(shape.item)
  })
}
