/**
 * Codecs that remember values, for those that come several times in different messages. A value is
 * read only once while it is among the latest, and written only once. So equal bytes give the same
 * object, and what is cached for that object (a digest) holds for all messages with it.
 */
import type { Id } from './bytes.js'
import { type Codec, toCbor } from './codec.js'
import { getOrAdd } from './collections.js'
import { sha256Id } from './hash.js'

/**
 * A codec that remembers the last `latest` values, with up to `most` bytes each. These values must
 * not be changed.
 */
export function remembered<T extends object>(codec: Codec<T>, latest: number, most: number): Codec<T> {
  const bytesOf = new WeakMap<T, Uint8Array>()
  /**
   * Values by the digest of their bytes. Comparing bytes with each value would let a sender cause
   * much work.
   */
  const known = new Map<Id, T>()
  return {
    ...codec,
    write(value, to) {
      const bytes = getOrAdd(bytesOf, value, () => toCbor(codec, value))
      to.raw(bytes)
    },
    read(from) {
      const { at } = from
      const item = from.item()
      const digest = sha256Id(item)
      const same = known.get(digest)
      if (same) return same
      from.back(at)
      const value = codec.read(from)
      // A copy, because the received bytes may be part of a long message.
      bytesOf.set(value, Uint8Array.from(item))
      if (item.length > most) return value
      const [oldest] = known.size >= latest ? known.keys() : []
      if (oldest !== undefined) known.delete(oldest)
      known.set(digest, value)
      return value
    },
  }
}
