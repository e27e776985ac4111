/**
 * A caching codec for values that recur in different messages. A value is decoded only once while
 * it is in the cache, and encoded only once. Equal bytes therefore give the same object, so data
 * that is cached per object, such as a digest, is reused across messages.
 */
import type { Id } from './bytes.js'
import { type Codec, toCbor } from './codec.js'
import { getOrAdd } from './collections.js'
import { sha256Id } from './hash.js'

/**
 * Wraps a codec with a cache of the last `maxEntries` decoded values of up to `maxBytes` each.
 * Callers must not mutate these values.
 */
export function cachingCodec<T extends object>(codec: Codec<T>, maxEntries: number, maxBytes: number): Codec<T> {
  const bytesOf = new WeakMap<T, Uint8Array>()
  /**
   * Cached values by the digest of their bytes. Comparing incoming bytes with every cached value
   * would let a sender cause too much work.
   */
  const known = new Map<Id, T>()
  /** The value that was decoded last. It is usually the next one too, and then needs no hash. */
  let latest: { value: T; bytes: Uint8Array } | undefined
  return {
    ...codec,
    write(value, to) {
      const bytes = getOrAdd(bytesOf, value, () => toCbor(codec, value))
      to.raw(bytes)
    },
    read(from) {
      if (latest && from.isLongNext(latest.bytes)) return latest.value
      const { at } = from
      const item = from.item()
      const digest = sha256Id(item)
      const same = known.get(digest)
      if (same) return same
      from.rewind(at)
      const value = codec.read(from)
      // The bytes are copied, because they may be part of a large message that should be freed.
      const bytes = Uint8Array.from(item)
      bytesOf.set(value, bytes)
      if (item.length > maxBytes) return value
      const [oldest] = known.size >= maxEntries ? known.keys() : []
      if (oldest !== undefined) known.delete(oldest)
      known.set(digest, value)
      latest = { value, bytes }
      return value
    },
  }
}
