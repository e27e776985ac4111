/**
 * Splits a sequence into the groups that a partial order really separates. Votes order only
 * conflicting batches, so any complete sequence claims more than the votes do.
 */

/**
 * Cuts `items` wherever every item before the cut precedes every item after it, directly or through
 * other items, and none of them also follows one. `precedes` may have cycles.
 */
export function orderedGroups<T>(items: readonly T[], precedes: (first: T, second: T) => boolean): T[][] {
  const ancestors = ancestorsOf(items, precedes)
  const groups: T[][] = []
  let end = -1
  for (const [at, item] of items.entries()) {
    if (at > end) groups.push([])
    groups.at(-1)?.push(item)
    end = Math.max(
      end,
      items.findLastIndex((other) => !ancestors.get(other)?.has(item) || precedes(other, item)),
    )
  }
  return groups
}

/** Maps each item to the earlier items that precede it, directly or through other items. */
export function ancestorsOf<T>(items: readonly T[], precedes: (first: T, second: T) => boolean): Map<T, Set<T>> {
  const ancestors = new Map<T, Set<T>>()
  for (const [at, item] of items.entries()) {
    const own = new Set<T>()
    for (const earlier of items.slice(0, at).reverse()) {
      if (own.has(earlier) || !precedes(earlier, item)) continue
      for (const ancestor of [earlier, ...(ancestors.get(earlier) ?? [])]) own.add(ancestor)
    }
    ancestors.set(item, own)
  }
  return ancestors
}

/**
 * Sorts items so that each follows those that precede it. The votes of a Byzantine signer may form
 * a cycle; the first remaining item is then taken next.
 */
export function sortTopologically<T>(items: readonly T[], precedes: (first: T, second: T) => boolean): T[] {
  const left = [...items]
  const sorted: T[] = []
  while (left.length > 0) {
    const next = left.findIndex((item) => !left.some((other) => other !== item && precedes(other, item)))
    sorted.push(...left.splice(Math.max(0, next), 1))
  }
  return sorted
}
