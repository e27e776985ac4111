/**
 * The state of a keyed state machine after all finished tasks: the committed values in the store,
 * and above them the receipts and writes of the batches that have started but not committed.
 */
import { renewIfEmpty } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import type { StoredValue } from '../../machines/keyed-state-machine.js'
import type { Receipt } from '../../machines/state-machine.js'
import type { BatchEffect, ValueStore } from '../../storage/value-store.js'
import type { BatchTasks, BatchValues } from '../machine-runtime.js'

/** The approximate memory that a write takes besides its key and value, in bytes. */
const WRITE_OVERHEAD_BYTES = 100

/** The effect of a batch so far. */
export interface OpenBatch extends BatchEffect, BatchValues {
  receipts: Receipt[]
  writes: Map<string, StoredValue>
  bytes: number
}

export class UncommittedState {
  /** The approximate size of all uncommitted writes. */
  bytes = 0
  /** The batches that have run or are running, oldest first. */
  #open = new Map<BatchTasks, OpenBatch>()
  /** The batch with the latest write to each key. */
  #writers = new Map<string, OpenBatch>()
  /** The only open batch, as is usual. Its writes need no entries in `#writers`. */
  #only: OpenBatch | undefined

  constructor(readonly store: ValueStore) {}

  /**
   * Opens the next batch. If the store contains the batch from before a restart, this gives its
   * receipts instead and returns undefined.
   */
  open(batch: BatchTasks): OpenBatch | undefined {
    const { batchId, number, tasks } = batch
    const stored = this.#open.size === 0 ? this.store.replay(number, batchId) : undefined
    if (!stored) {
      const open: OpenBatch = { batchId, number, receipts: new Array(tasks.length), writes: new Map(), bytes: 0 }
      if (this.#only) for (const key of this.#only.writes.keys()) this.#writers.set(key, this.#only)
      this.#only = this.#open.size === 0 ? open : undefined
      this.#open.set(batch, open)
      batch.values = open
      return open
    }
    for (const [index, task] of tasks.entries()) {
      const receipt = stored[index]
      invariant(
        receipt && stored.length === tasks.length,
        `the store has one receipt for each task of batch ${batchId}`,
      )
      batch.onReceipt(task, receipt)
    }
    return undefined
  }

  isOldest(open: OpenBatch): boolean {
    return this.#open.values().next().value === open
  }

  readonly get = (key: string): StoredValue => {
    const writer = this.#only ?? this.#writers.get(key)
    return writer?.writes.has(key) ? writer.writes.get(key) : this.store.get(key)
  }

  /** The keys whose values may differ from those in the store. */
  writtenKeys(): Iterable<string> {
    return (this.#only?.writes ?? this.#writers).keys()
  }

  /** The writes to one key must be made in the order of their transactions. */
  write(open: OpenBatch, key: string, value: StoredValue): void {
    const { writes } = open
    const before = writes.has(key) ? (writes.get(key)?.length ?? 0) : -key.length - WRITE_OVERHEAD_BYTES
    const growth = (value?.length ?? 0) - before
    open.bytes += growth
    this.bytes += growth
    writes.set(key, value)
    if (!this.#only) this.#writers.set(key, open)
  }

  /** Moves the effect of the oldest batch to the store, unless the store had it already. */
  commit(batch: BatchTasks): void {
    const open = this.#open.get(batch)
    if (!open) return
    invariant(this.isOldest(open), 'batches commit in the order in which they started')
    open.changes = this.store.commit(open)
    this.#only = undefined
    this.#open.delete(batch)
    this.#open = renewIfEmpty(this.#open)
    this.bytes -= open.bytes
    if (this.#open.size === 0) this.#writers = new Map()
    else for (const key of open.writes.keys()) if (this.#writers.get(key) === open) this.#writers.delete(key)
  }
}
