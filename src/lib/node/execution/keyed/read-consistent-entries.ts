/**
 * Reads the entries for a query. They all come from one state: the one after exactly those tasks
 * that had started when the query began. The query waits only for the unfinished tasks on keys that
 * it actually reads, and no task waits for the query.
 */

import { compareText } from '../../../base/bytes.js'
import type { MusigError } from '../../../base/errors.js'
import { MAX_QUERY_READ_BYTES } from '../../../protocol/machines/guard-keyed-machine.js'
import { type EntryReader, isKeyRange, type QueryReads } from '../../../protocol/machines/keyed-application.js'
import type { KeyRange, StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import type { CallerSignal } from '../../../system/caller.js'
import type { FairSeats } from '../../../system/fair-seats.js'
import { unlessAborted } from '../../../system/unless-aborted.js'
import type { UncommittedState } from './uncommitted-state.js'

/** About the memory that a query needs to wait for one key, in bytes. */
const WAIT_BYTES = 256

/** Called when a task has finished, or with an error if it is held. */
export type TaskListener = (error?: MusigError) => void

/** The keys on which tasks have started but not finished. */
export interface BusyKeys {
  isBusy(key: string): boolean
  busyKeys(): Iterable<string>
  /**
   * Calls the listener directly after the last task that has started on a busy key, before the next
   * task can change its value. Returns a function that cancels the call.
   */
  afterTasks(key: string, listener: TaskListener): () => void
}

export interface ReadLimits {
  /** Gets the size of everything that the read keeps in memory, and may throw to end the read. */
  hold(size: number): void
  /** Ends the waits for tasks. */
  signal?: CallerSignal | undefined
  /** Reading a range occupies one of these seats, on behalf of the signal's caller. */
  seats?: FairSeats | undefined
}

/** A value as it is after the started tasks, or why the query cannot have it. */
type Outcome = { value: StoredValue } | { error: unknown }
type LaterEntry = readonly [key: string, outcome: Outcome | Promise<Outcome>]

/** Passes the entries that exist among `reads` to a reader, and returns its result. */
export async function readConsistentEntries<Result>(
  state: UncommittedState,
  tasks: BusyKeys | undefined,
  reads: QueryReads,
  reader: EntryReader<Result>,
  limits: ReadLimits = { hold() {} },
): Promise<Result> {
  const read = new Read(state, tasks, limits)
  try {
    await (isKeyRange(reads) ? read.range(reads, reader) : read.list(reads, reader))
  } finally {
    read.end()
  }
  return reader.finish()
}

class Read {
  readonly #cancels: (() => void)[] = []
  #leaveSeat: (() => void) | undefined

  constructor(
    private readonly state: UncommittedState,
    private readonly tasks: BusyKeys | undefined,
    private readonly limits: ReadLimits,
  ) {}

  async list(keys: readonly string[], reader: EntryReader<unknown>): Promise<void> {
    const entries: LaterEntry[] = []
    let characters = 0
    for (const key of keys) {
      const outcome = this.#outcomeOf(key)
      entries.push([key, outcome])
      if ('value' in outcome) characters += outcome.value?.length ?? 0
      // Every reader stops or fails at the limit, so the limit does not change any answer.
      if ('error' in outcome || characters > MAX_QUERY_READ_BYTES) break
    }
    for (const [key, outcome] of entries) {
      const value = valueIn(outcome instanceof Promise ? await this.#await(outcome) : outcome)
      if (value !== undefined && !reader.add(key, value)) return
    }
  }

  /** Merges the stored entries of a range with those that tasks have changed or will change. */
  async range({ limit, ...range }: KeyRange, reader: EntryReader<unknown>): Promise<void> {
    const { seats, signal } = this.limits
    if (seats && signal) this.#leaveSeat = await seats.take(signal)
    const keys = [...this.state.writtenKeys(), ...(this.tasks?.busyKeys() ?? [])].filter((key) => isIn(range, key))
    const changed = [...new Set(keys)].sort(compareText).map((key): LaterEntry => [key, this.#outcomeOf(key)])
    let left = limit ?? Number.POSITIVE_INFINITY
    const add = (key: string, value: StoredValue) => value === undefined || (reader.add(key, value) && --left > 0)
    const addChanged = async ([key, outcome]: LaterEntry) => {
      // Ranges behind one slow transaction would otherwise keep all others from being read.
      const leavesSeat = seats && signal && outcome instanceof Promise && this.tasks?.isBusy(key)
      if (leavesSeat) this.#leaveSeat?.()
      const value = valueIn(await this.#await(outcome))
      if (leavesSeat) this.#leaveSeat = await seats.take(signal)
      return add(key, value)
    }
    let next = 0
    const view = this.state.store.viewLatest(range.prefix)
    try {
      if (this.#cancels.length > 0) this.limits.hold(view.heldLength)
      // Each changed entry hides at most one stored entry.
      const stored = view.entries(limit === undefined ? range : { ...range, limit: limit + changed.length })
      for await (const group of stored)
        for (const [key, value] of group) {
          let isReplaced = false
          for (let entry = changed[next]; entry && compareText(entry[0], key) <= 0; entry = changed[++next]) {
            if (!(await addChanged(entry))) return
            isReplaced = entry[0] === key
          }
          if (isReplaced) continue
          this.limits.hold(key.length + value.length)
          if (!add(key, value)) return
        }
      for (const entry of changed.slice(next)) if (!(await addChanged(entry))) return
    } finally {
      await view.close()
    }
  }

  end(): void {
    this.#leaveSeat?.()
    for (const cancel of this.#cancels) cancel()
  }

  /** An error ends the query only if it gets as far as this key. */
  #outcomeOf(key: string): Outcome | Promise<Outcome> {
    const { tasks } = this
    if (!tasks?.isBusy(key)) return this.#take(key)
    this.limits.hold(WAIT_BYTES)
    return new Promise((resolve) => {
      this.#cancels.push(tasks.afterTasks(key, (error) => resolve(error ? { error } : this.#take(key))))
    })
  }

  #take(key: string): Outcome {
    try {
      const value = this.state.read(key, true)
      if (value !== undefined) this.limits.hold(key.length + value.length)
      return { value }
    } catch (error) {
      return { error }
    }
  }

  #await(outcome: Outcome | Promise<Outcome>): Outcome | Promise<Outcome> {
    return outcome instanceof Promise ? unlessAborted(outcome, this.limits.signal) : outcome
  }
}

function valueIn(outcome: Outcome): StoredValue {
  if ('error' in outcome) throw outcome.error
  return outcome.value
}

export function isIn({ prefix, after }: KeyRange, key: string): boolean {
  return key.startsWith(prefix) && (after === undefined || compareText(key, after) > 0)
}
