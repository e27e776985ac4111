/**
 * Lists the timers among a value store's values by their time, so that a signer can find the next
 * ones without reading the others (adr/0049-value-store.md, *The database*). The index is written in
 * the same atomic groups as the values, but is no part of the state or of its digest.
 */
import type { StoredValue } from '../../protocol/machines/keyed-state-machine.js'
import { isTimerKey, TIMER_PREFIX, timerIn } from '../../protocol/machines/timers.js'
import type { BufferedDatabase, DatabaseView } from './buffered-database.js'
import { storeError } from './store-errors.js'
import type { TimerTime } from './value-store.js'
import { type Head, recordOf, textIn, timerIndexPrefix, valuePrefix } from './value-store-format.js'

/** Enough hex digits for any safe integer. */
const TIME_DIGITS = 14

export class StoredTimerIndex {
  readonly #complete: Set<number>
  /** The keys that have changed since the running build took its view of the values. */
  #changedDuringBuild: Set<string> | undefined
  #building: Promise<void> | undefined

  constructor(
    private readonly database: BufferedDatabase,
    { timerIndex, chain }: Head,
  ) {
    this.#complete = new Set(timerIndex?.chain === chain ? timerIndex.generations : [])
  }

  isComplete(generation: number): boolean {
    return this.#complete.has(generation)
  }

  /** Notes a generation that has no values yet. */
  begin(generation: number): void {
    this.#complete.add(generation)
  }

  /** Returns what a head must say about the index. */
  describe({ values, replaced, chain }: Head): NonNullable<Head['timerIndex']> {
    const used = [values, ...replaced.map((old) => old.values)]
    return { generations: used.filter((generation) => this.#complete.has(generation)), chain }
  }

  /** Follows the change of any value. */
  update(generation: number, key: string, before: StoredValue, after: StoredValue): void {
    if (!isTimerKey(key)) return
    this.#changedDuringBuild?.add(valuePrefix(generation) + key)
    const outdated = indexKeyOf(generation, key, before)
    if (outdated !== undefined) this.database.put(outdated, undefined)
    this.#add(generation, key, after)
  }

  #add(generation: number, key: string, text: StoredValue): void {
    const indexKey = indexKeyOf(generation, key, text)
    if (indexKey !== undefined) this.database.put(indexKey, recordOf(indexKey, ''))
  }

  /** Indexes values that were stored without an index, while batches commit. Joins any running build. */
  build(generation: number): Promise<void> {
    this.#building ??= this.#build(generation).finally(() => {
      this.#building = undefined
      this.#changedDuringBuild = undefined
    })
    return this.#building
  }

  async #build(generation: number): Promise<void> {
    const { database } = this
    const prefix = valuePrefix(generation)
    await database.flush()
    // The letter g follows all hex digits.
    await database.clear(timerIndexPrefix(generation), `${timerIndexPrefix(generation)}g`).catch((error: unknown) => {
      throw storeError('the index of the timers cannot be built', error)
    })
    const changed = new Set<string>()
    this.#changedDuringBuild = changed
    const view = database.view(prefix + TIMER_PREFIX)
    try {
      for await (const group of view.records(prefix + TIMER_PREFIX, '', Number.POSITIVE_INFINITY)) {
        for (const [key, record] of group)
          if (!changed.has(key)) this.#add(generation, key.slice(prefix.length), textIn(record))
        if (database.isFull) await database.flush()
      }
    } finally {
      await view.close()
    }
    this.#complete.add(generation)
  }
}

/** Yields the timers from a time on, in groups, and closes the view. */
export async function* readTimerIndex(
  view: DatabaseView,
  generation: number,
  fromMs: number,
): AsyncGenerator<TimerTime[]> {
  const prefix = timerIndexPrefix(generation)
  const keyStart = prefix.length + TIME_DIGITS
  try {
    for await (const group of view.records(prefix, prefix + digitsOf(fromMs), Number.POSITIVE_INFINITY))
      yield group.map(([key]) => [key.slice(keyStart), Number.parseInt(key.slice(prefix.length, keyStart), 16)])
  } finally {
    await view.close()
  }
}

function indexKeyOf(generation: number, key: string, text: StoredValue): string | undefined {
  const timer = timerIn(key, text)
  return timer && timerIndexPrefix(generation) + digitsOf(timer.atMs) + key
}

function digitsOf(timeMs: number): string {
  return Math.floor(timeMs).toString(16).padStart(TIME_DIGITS, '0')
}
