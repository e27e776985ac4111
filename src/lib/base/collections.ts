/** What maps, sets and lists lack. */

/** The value of a key. If the map has none, `make` makes it, and the map keeps it. */
export function getOrAdd<K, V>(
  map: Pick<Map<K, V>, 'get'> & { set(key: K, value: V): unknown },
  key: K,
  make: () => NoInfer<V>,
): V {
  let value = map.get(key)
  if (value === undefined) {
    value = make()
    map.set(key, value)
  }
  return value
}

/** Deletes the entries that were added first, until at most `most` are left. */
export function dropOldest<K>(entries: Map<K, unknown> | Set<K>, most: number): void {
  while (entries.size > most) entries.delete(entries.keys().next().value as K)
}

/** A list in parts of `size` items; the last part may have fewer. */
export function* inParts<T>(items: readonly T[], size: number): Iterable<T[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size)
}
