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

/** Returns false for a malformed frame, which its decoder refuses with a better reason. */
export function hasExcessVotes(codec: Codec<unknown>, frame: Uint8Array, signers: number): boolean {
  const reader = new CborReader(frame)
  const isExcessive = (inner: Codec<unknown>): boolean => {
    if (inner === voteEntriesCodec) {
      const entries = reader.list()
      if (entries > signers) return true
      reader.skip(entries)
    } else if (!mayHoldVotes(inner)) reader.skip(1)
    else if (inner.shape?.type === 'list') {
      for (let left = reader.list(); left > 0; left--) if (isExcessive(inner.shape.item)) return true
    } else for (const part of partsOf(inner.shape, reader)) if (isExcessive(part)) return true
    return false
  }
  try {
    return isExcessive(codec)
  } catch {
    return false
  }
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
