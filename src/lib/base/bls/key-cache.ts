/** Caches what is derived from a key, such as its decoded point, for as long as its array lives. */
import { equalBytes } from '../bytes.js'

/**
 * Wraps `derive` with a cache. The array belongs to the caller, who may fill it with another key,
 * so an entry counts only while the array has the bytes from which the entry was derived.
 */
export function cachePerKey<T>(derive: (key: Uint8Array) => T): (key: Uint8Array) => T {
  const entries = new WeakMap<Uint8Array, { bytes: Uint8Array; value: T }>()
  return (key) => {
    const known = entries.get(key)
    if (known && equalBytes(known.bytes, key)) return known.value
    const value = derive(key)
    if (value !== undefined) entries.set(key, { bytes: new Uint8Array(key), value })
    return value
  }
}
