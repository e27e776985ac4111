/** The interface of the state of a keyed state machine: committed values by key, and receipts. */
import type { Id } from '../../base/bytes.js'
import type { KeyRange, StoredEntry, StoredValue } from '../../state-machines/keyed-state-machine.js'
import type { Receipt } from '../../state-machines/state-machine.js'

/** The effect of one batch. */
export interface BatchEffect {
  batchId: Id
  /** The number of batches before this one in the node's order. */
  number: number
  /** The receipts of the batch's tasks, in order. */
  receipts: readonly Receipt[]
  /** The last value that the batch wrote to each key. */
  writes: ReadonlyMap<string, StoredValue>
}

/** The values after a fixed number of batches. Later commits do not change them. */
export interface ValueView {
  readonly digest: Uint8Array
  /** Yields the entries of a range, or all entries, in groups and in UTF-8 byte order of keys. */
  entries(range?: KeyRange): AsyncIterable<readonly StoredEntry[]>
  close(): Promise<void>
}

export interface ValueStore {
  /** Returns the committed value of a key. */
  get(key: string): StoredValue
  /**
   * Commits the next batch. It is visible at once and written in the background; after a crash,
   * the store contains a prefix of the committed batches.
   */
  commit(effect: BatchEffect): void
  /**
   * After a restart, returns the receipts of the next batch if the store already contains it. The
   * batch then counts as committed and must not be executed again.
   */
  replay(number: number, batchId: Id): readonly Receipt[] | undefined
  /** The digest of the committed values. */
  digest(): Uint8Array
  view(): ValueView
  close(): Promise<void>
}
