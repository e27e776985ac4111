/** A merge sort for lists that are too long to sort without a pause. */
import { inChunks } from './collections.js'
import type { Steps } from './interruptible-computation.js'

const ITEMS_PER_STEP = 2048

type Compare<T> = (a: T, b: T) => number

/** Returns a sorted copy of a list. The list must not change between the steps. */
export function* sortInSteps<T>(items: readonly T[], compare: Compare<T>): Steps<T[]> {
  const runs: T[][] = []
  for (const run of inChunks(items, ITEMS_PER_STEP)) {
    runs.push([...run].sort(compare))
    yield
  }
  while (runs.length > 1) {
    const [one = [], other = []] = runs.splice(0, 2)
    runs.push(yield* merge(one, other, compare))
  }
  return runs[0] ?? []
}

function* merge<T>(one: readonly T[], other: readonly T[], compare: Compare<T>): Steps<T[]> {
  const merged = new Array<T>(one.length + other.length)
  for (let i = 0, j = 0; i + j < merged.length; ) {
    const isOneNext = j === other.length || (i < one.length && compare(one[i] as T, other[j] as T) <= 0)
    merged[i + j] = (isOneNext ? one[i++] : other[j++]) as T
    if ((i + j) % ITEMS_PER_STEP === 0) yield
  }
  return merged
}
