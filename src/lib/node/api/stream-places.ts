/**
 * Shares a node's places for watches or subscriptions among the callers (reference/limits.md,
 * *Shares of tokens*). One caller may take all places, but loses them as others need their share.
 */
import { getOrAdd } from '../../base/collections.js'
import type { Caller } from './caller.js'
import { HttpError } from './request-validation.js'

interface Place {
  caller: Caller
  end(reason: string): void
}

export class StreamPlaces {
  /** The oldest is first. */
  readonly #places = new Set<Place>()

  constructor(
    private readonly holders: 'watchers' | 'subscribers',
    private readonly limit: () => number,
  ) {}

  /**
   * Holds a place while `prepare` runs, after which the stream can `occupy` it. Throws an
   * `HttpError` with status 503 if the caller gets no place, or loses it meanwhile, and with status
   * 429 if it already has `maxOwn` places.
   */
  async reserve<T>(caller: Caller, prepare: () => Promise<T>, maxOwn?: number): Promise<T> {
    const isOwn = (place: Place) => caller.every((name, level) => name === place.caller[level])
    if (maxOwn !== undefined && [...this.#places].filter(isOwn).length >= maxOwn)
      throw new HttpError(
        429,
        `this caller has reached its limit of ${maxOwn} ${this.holders}; close some`,
        {},
        { code: 'BUSY' },
      )
    this.#makeRoom(caller)
    return new Promise((resolve, reject) => {
      const prepared = prepare()
      const leave = this.occupy(caller, (reason) => reject(new HttpError(503, reason)))
      prepared.finally(leave).then(resolve, reject)
    })
  }

  /** Calls `end` if another caller takes the place. Returns the function that frees it. */
  occupy(caller: Caller, end: Place['end']): () => void {
    const place = { caller, end }
    this.#places.add(place)
    return () => this.#places.delete(place)
  }

  #makeRoom(caller: Caller): void {
    const limit = this.limit()
    if (this.#places.size < limit) return
    const isFull = `this node has reached its limit of ${limit} ${this.holders}`
    const displaced = findDisplaced([...this.#places], caller, 0)
    if (!displaced) throw new HttpError(503, `${isFull}; use another node`)
    this.#places.delete(displaced)
    displaced.end(`${isFull}, and this token has more than its share; use another node`)
  }
}

/**
 * Returns the newest place of whoever has the most. That must be at least two more than the caller
 * has, or the two would keep displacing each other.
 */
function findDisplaced(places: readonly Place[], caller: Caller, level: number): Place | undefined {
  if (level === caller.length) return undefined
  const { byName, largest } = groupByName(places, level)
  const own = byName.get(caller[level]) ?? []
  return largest.length >= own.length + 2 ? newestOfLargest(largest, level + 1) : findDisplaced(own, caller, level + 1)
}

function newestOfLargest(places: readonly Place[], level: number): Place | undefined {
  if (places.every(({ caller }) => caller.length <= level)) return places.at(-1)
  return newestOfLargest(groupByName(places, level).largest, level + 1)
}

function groupByName(
  places: readonly Place[],
  level: number,
): { byName: Map<string | undefined, Place[]>; largest: Place[] } {
  const byName = new Map<string | undefined, Place[]>()
  let largest: Place[] = []
  for (const place of places) {
    const group = getOrAdd(byName, place.caller[level], () => [])
    if (group.push(place) > largest.length) largest = group
  }
  return { byName, largest }
}
