/**
 * Reads the entries for a query. They all come from one state: the one after exactly those tasks
 * that had started when the query began. The query waits only for the unfinished tasks on keys that
 * it actually reads, and no task waits for the query.
 */
import { compareText } from '../../base/bytes.js'
import { MAX_QUERY_READ_BYTES } from '../../machines/guard-keyed-machine.js'
import { type EntryReader, isKeyRange, type QueryReads } from '../../machines/keyed-application.js'
import type { KeyRange, StoredValue } from '../../machines/keyed-state-machine.js'
import type { UncommittedState } from './uncommitted-state.js'

/** The keys on which tasks have started but not finished. */
export interface BusyKeys {
  busyKeys(): Iterable<string>
  /**
   * Returns the value of a key after the tasks that have started on it, or undefined if there are
   * none. The promise rejects if one of these tasks is held.
   */
  valueAfterTasks(key: string): Promise<StoredValue> | undefined
}

type LaterEntry = readonly [key: string, value: StoredValue | Promise<StoredValue>]

/**
 * Passes the entries that exist among `reads` to a reader, and returns its result. `hold` gets the
 * size of each entry that is read, and may throw to end the read.
 */
export async function readConsistentEntries<Result>(
  state: UncommittedState,
  tasks: BusyKeys | undefined,
  reads: QueryReads,
  reader: EntryReader<Result>,
  hold: (size: number) => void = () => {},
): Promise<Result> {
  const entryOf = (key: string): LaterEntry => [key, tasks?.valueAfterTasks(key) ?? state.get(key)]
  const add = (key: string, value: string) => {
    hold(key.length + value.length)
    return reader.add(key, value)
  }
  if (isKeyRange(reads)) {
    const changed = new Set([...state.writtenKeys(), ...(tasks?.busyKeys() ?? [])].filter((key) => isIn(reads, key)))
    await readRange(state, reads, [...changed].sort(compareText).map(entryOf), { add })
  } else
    for (const [key, later] of takeListed(reads, entryOf, hold)) {
      const value = later instanceof Promise ? await later : later
      if (value !== undefined && !(later instanceof Promise ? add(key, value) : reader.add(key, value))) break
    }
  return reader.finish()
}

function isIn({ prefix, after }: KeyRange, key: string): boolean {
  return key.startsWith(prefix) && (after === undefined || compareText(key, after) > 0)
}

/** Every reader stops or fails at the limit, so the limit does not change any answer. */
function takeListed(
  keys: readonly string[],
  entryOf: (key: string) => LaterEntry,
  hold: (size: number) => void,
): LaterEntry[] {
  const entries: LaterEntry[] = []
  let characters = 0
  for (const key of keys) {
    const entry = entryOf(key)
    entries.push(entry)
    if (typeof entry[1] !== 'string') continue
    hold(key.length + entry[1].length)
    characters += entry[1].length
    if (characters > MAX_QUERY_READ_BYTES) break
  }
  return entries
}

/** Merges the committed entries of a range with the `changed` ones, which are sorted. */
async function readRange(
  state: UncommittedState,
  { limit, ...range }: KeyRange,
  changed: readonly LaterEntry[],
  reader: Pick<EntryReader<unknown>, 'add'>,
): Promise<void> {
  let left = limit ?? Number.POSITIVE_INFINITY
  const add = (key: string, value: StoredValue) => value === undefined || (reader.add(key, value) && --left > 0)
  let next = 0
  const view = state.store.view()
  try {
    // Each changed entry hides at most one committed entry.
    for await (const group of view.entries(limit === undefined ? range : { ...range, limit: limit + changed.length }))
      for (const [key, value] of group) {
        let isReplaced = false
        for (let entry = changed[next]; entry && compareText(entry[0], key) <= 0; entry = changed[++next]) {
          if (!add(entry[0], await entry[1])) return
          isReplaced = entry[0] === key
        }
        if (!isReplaced && !add(key, value)) return
      }
    for (const [key, value] of changed.slice(next)) if (!add(key, await value)) return
  } finally {
    await view.close()
  }
}
