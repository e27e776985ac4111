/**
 * The tables in which the core keeps whatever grows with the history. `PLAIN_TABLES` holds them in
 * memory. A node uses `protocol/indexes/` instead, which keeps them on disk across restarts: an
 * object that is constructed on saved tables continues where its predecessor stopped.
 */
import type { Id } from '../../../base/bytes.js'
import { type Leaves, LeavesInMemory } from '../../../base/set-digest.js'
import { type Chain, type LogStore, LogsInMaps } from './storage-for-dependency-key-logs.js'

/** A list of non-negative integers. An index that was never written reads as 0. */
export interface Numbers {
  readonly length: number
  at(index: number): number
  put(index: number, number: number): void
}

/** A list of ids that also finds the index of an id. */
export interface IdList {
  readonly size: number
  get(id: Id): number | undefined
  idOf(index: number): Id
  push(id: Id): void
}

/** A group of tables. Its owner asks for each table once, and keeps the result. */
export interface Tables {
  group(name: string): Tables
  /** Returns a small JSON value that is saved with the tables. The owner changes it in place. */
  state<T extends object>(initial: T): T
  numbers(name: string): Numbers
  ids(): IdList
  leaves(): Leaves
  logs(chain: Chain): LogStore
  /** Frees the group's tables. Asking for them again returns empty ones. */
  drop(): void
}

export const PLAIN_TABLES: Tables = {
  group: () => PLAIN_TABLES,
  state: (initial) => initial,
  numbers: () => new NumbersInArray([]),
  ids() {
    const [ids, indexes] = [[] as Id[], new Map<Id, number>()]
    return {
      get size() {
        return ids.length
      },
      get: (id) => indexes.get(id),
      idOf: (index) => ids[index] ?? '',
      push: (id) => void indexes.set(id, ids.push(id) - 1),
    }
  },
  leaves: () => new LeavesInMemory(),
  logs: (chain) => new LogsInMaps(chain),
  drop() {},
}

export class NumbersInArray implements Numbers {
  constructor(private readonly array: number[]) {}

  get length(): number {
    return this.array.length
  }

  at(index: number): number {
    return this.array[index] ?? 0
  }

  put(index: number, number: number): void {
    this.array[index] = number
  }
}

/**
 * Returns the index of the last number of an ascending list that is at most `limit`, or −1. The
 * search starts at the end, because recent numbers are wanted most often, and are in memory.
 */
export function lastUpTo(numbers: Pick<Numbers, 'length' | 'at'>, limit: number): number {
  let high = numbers.length - 1
  let low = high
  for (let step = 1; low >= 0 && numbers.at(low) > limit; step *= 8) {
    high = low - 1
    low = Math.max(-1, low - step)
  }
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (numbers.at(middle) <= limit) low = middle
    else high = middle - 1
  }
  return low
}
