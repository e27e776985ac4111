/** The values that the calls in a worker see: those that were sent, written or fetched. */
import type { StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { NOT_SENT, type SentValue } from './call-group.js'

/** Fetched values are dropped when they exceed this many characters, and fetched again if needed. */
const MAX_FETCHED_LENGTH = 4 * 1024 * 1024

export class GroupValues {
  readonly #fetched = new Map<string, StoredValue>()
  #fetchedLength = 0

  constructor(
    private readonly values: Map<string, SentValue>,
    private readonly fetch: (key: string) => StoredValue,
  ) {}

  /**
   * A task fetches the same value that it would have been sent: no earlier task of the group has
   * written the key, and every later task on the key waits for this one.
   */
  readonly get = (key: string): StoredValue => {
    const sent = this.values.get(key)
    if (sent !== NOT_SENT) return sent
    if (this.#fetched.has(key)) return this.#fetched.get(key)
    if (this.#fetchedLength > MAX_FETCHED_LENGTH) {
      this.#fetched.clear()
      this.#fetchedLength = 0
    }
    const value = this.fetch(key)
    this.#fetched.set(key, value)
    this.#fetchedLength += value?.length ?? 0
    return value
  }

  set(key: string, value: SentValue): void {
    this.values.set(key, value)
  }
}
