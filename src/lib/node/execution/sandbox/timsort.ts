/**
 * The algorithm behind `sort` in `quickjs3` (SANDBOX-17). With an inconsistent comparison, such as
 * `a > b ? -1 : 1` for equal items, the result depends on which pairs are compared. This Timsort
 * compares the same pairs in the same order as Node 20 to 24. The host's own `sort` cannot be used,
 * because a later Node may change it. It decides receipts, so it must never change.
 */

const MAX_INSERTED = 64
const MIN_GALLOP = 7

/** Sorted items that lie next to each other. */
interface Run {
  start: number
  length: number
}

/** Returns the numbers below `count` in sorted order. */
export function sortIndexes(count: number, isLess: (a: number, b: number) => boolean): Int32Array {
  const items = new Int32Array(count).map((_, index) => index)
  new Timsort(items, isLess).sort()
  return items
}

class Timsort {
  readonly #runs: Run[] = []
  /** How often in a row one run must supply the next item before a merge searches ahead in it. */
  #minGallop = MIN_GALLOP
  readonly #copy: Int32Array

  constructor(
    private readonly items: Int32Array,
    private readonly isLess: (a: number, b: number) => boolean,
  ) {
    this.#copy = new Int32Array(items.length)
  }

  sort(): void {
    const count = this.items.length
    let parts = 1
    while (count >= parts * MAX_INSERTED) parts *= 2
    for (let start = 0, end = 0; start < count; start = end) {
      const wantedEnd = Math.min(count, start + Math.ceil(count / parts))
      for (end = this.#findRun(start); end < wantedEnd; end++) this.#insert(start, end)
      this.#runs.push({ start, length: end - start })
      this.#mergeRuns(false)
    }
    this.#mergeRuns(true)
  }

  /** Returns the end of the items that ascend or descend from `start`, and makes them ascend. */
  #findRun(start: number): number {
    const { items } = this
    if (start + 1 === items.length) return items.length
    const descendsAt = (at: number) => this.isLess(items[at] as number, items[at - 1] as number)
    const descends = descendsAt(start + 1)
    let end = start + 2
    while (end < items.length && descendsAt(end) === descends) end++
    if (descends) items.subarray(start, end).reverse()
    return end
  }

  #insert(start: number, from: number): void {
    const { items } = this
    const item = items[from] as number
    const to = bisect(start, from, (at) => !this.isLess(item, items[at] as number))
    items.copyWithin(to + 1, to, from)
    items[to] = item
  }

  /** Merges all runs, or until each is longer than the next two together. */
  #mergeRuns(all: boolean): void {
    const runs = this.#runs
    const length = (fromEnd: number) => runs.at(-fromEnd)?.length ?? Number.POSITIVE_INFINITY
    const isShort = (fromEnd: number) =>
      fromEnd <= runs.length && length(fromEnd) <= length(fromEnd - 1) + length(fromEnd - 2)
    while (runs.length > 1 && (all || length(2) <= length(1) || isShort(3) || isShort(4))) {
      const at = runs.length - (length(3) < length(1) ? 3 : 2)
      const [left, right] = runs.slice(at) as [Run, Run]
      runs.splice(at, 2, { start: left.start, length: left.length + right.length })
      this.#trimAndMerge(left, right)
    }
  }

  /** Leaves out the items at both ends that are already in place. */
  #trimAndMerge(left: Run, right: Run): void {
    const copy = this.#copy
    copy.set(this.items.subarray(left.start, right.start + right.length), left.start)
    const inPlace = this.#countUpTo(left, copy[right.start] as number, true)
    left.start += inPlace
    left.length -= inPlace
    if (left.length === 0) return
    right.length = this.#countBelow(right, copy[right.start - 1] as number, false)
    if (right.length > 0) this.#merge(left, right)
  }

  /** Moves items from the copy, beginning at the end at which the shorter run lies. */
  #merge(left: Run, right: Run): void {
    const isForward = left.length <= right.length
    const [short, long] = isForward ? [left, right] : [right, left]
    let to = isForward ? left.start : right.start + right.length - 1
    const next = ({ start, length }: Run) => this.#copy[isForward ? start : start + length - 1] as number
    /** Returns true if the merge is complete. The short run's last item is known to come last. */
    const take = (run: Run, count: number) => {
      move(run, count)
      if (short.length > 1 && long.length > 0) return false
      for (const rest of [long, short]) move(rest, rest.length)
      return true
    }
    const move = (run: Run, count: number) => {
      for (let moved = 0; moved < count; moved++, run.length--) {
        this.items[isForward ? to++ : to--] = next(run)
        if (isForward) run.start++
      }
    }
    const ahead = (run: Run, before: number) => (isForward ? before : run.length - before)
    if (take(long, 1)) return
    for (; ; this.#minGallop++) {
      for (let wins = 0, previous = long; wins < this.#minGallop; ) {
        const winner = this.isLess(next(right), next(left)) ? long : short
        if (take(winner, 1)) return
        wins = winner === previous ? wins + 1 : 1
        previous = winner
      }
      this.#minGallop++
      for (let wins = MIN_GALLOP; wins >= MIN_GALLOP; ) {
        this.#minGallop = Math.max(1, this.#minGallop - 1)
        const fromLeft = ahead(left, this.#countUpTo(left, next(right), isForward))
        if (take(left, fromLeft) || take(right, 1)) return
        const fromRight = ahead(right, this.#countBelow(right, next(left), isForward))
        if (take(right, fromRight) || take(left, 1)) return
        wins = Math.max(fromLeft, fromRight)
      }
    }
  }

  #countUpTo({ start, length }: Run, item: number, isForward: boolean): number {
    return gallop(length, isForward, (at) => !this.isLess(item, this.#copy[start + at] as number))
  }

  #countBelow({ start, length }: Run, item: number, isForward: boolean): number {
    return gallop(length, isForward, (at) => this.isLess(this.#copy[start + at] as number, item))
  }
}

/** Like `bisect`, but first approaches the position from one end in steps that double. */
function gallop(length: number, isForward: boolean, isBefore: (at: number) => boolean): number {
  let [passed, distance] = [0, 0]
  while (distance < length && isBefore(isForward ? distance : length - 1 - distance) === isForward) {
    passed = distance + 1
    distance = Math.min(length, 2 * distance + 1)
  }
  return isForward ? bisect(passed, distance, isBefore) : bisect(length - distance, length - passed, isBefore)
}

/** Returns the first position of a range for which `isBefore` is false, or the end of the range. */
function bisect(start: number, end: number, isBefore: (at: number) => boolean): number {
  let [low, high] = [start, end]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}
