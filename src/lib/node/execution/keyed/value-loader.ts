/**
 * Decides which values travel to a sandbox with their transaction. The worker fetches the others
 * when the application uses them. Declaring a key costs no steps, so a transaction could otherwise
 * make every node load 64 large values, outside any budget.
 */
import { dropOldest } from '../../../base/collections.js'
import type { StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { NOT_SENT, type SentValue } from './call-group.js'

/** A value of more characters than this is large. */
const LARGE_LENGTH = 16 * 1024
/** A transaction gets no further value once this many characters have been loaded for it. */
const LENGTH_PER_TASK = 64 * 1024
const MAX_LARGE_KEYS = 32_768

export class ValueLoader {
  /**
   * The store cannot tell the length of a value without loading it. A wrong or missing entry here
   * only costs time.
   */
  readonly #largeKeys = new Set<string>()

  constructor(private readonly read: (key: string) => StoredValue) {}

  /** Returns the function that loads the values of one transaction. */
  forTask(): (key: string) => SentValue {
    let loaded = 0
    return (key) => {
      if (loaded >= LENGTH_PER_TASK || this.#largeKeys.has(key)) return NOT_SENT
      const value = this.read(key)
      const length = value?.length ?? 0
      loaded += length
      this.noteLength(key, length)
      return value
    }
  }

  noteLength(key: string, length: number): void {
    if (length > LARGE_LENGTH) dropOldest(this.#largeKeys.add(key), MAX_LARGE_KEYS)
    else if (this.#largeKeys.size > 0) this.#largeKeys.delete(key)
  }
}
