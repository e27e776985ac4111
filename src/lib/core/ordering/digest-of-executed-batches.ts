/**
 * Maintains a digest of the set of batches that a node has executed in the current epoch. Signers
 * compare this digest when they close the epoch (protocol/epochs.md, *Stable batches*). It is
 * updated a little with every executed batch, so that closing a long epoch causes no pause.
 */
import type { Id } from '../../base/bytes.js'
import { SetDigest } from '../../base/set-digest.js'
import type { KeyLogs } from './dependency-key-logs.js'

/**
 * The maximum number of batches that one update adds. More than one can be outstanding, because the
 * batches that a restart restores from a checkpoint are not executed again.
 */
const BATCHES_PER_UPDATE = 8

export class ExecutedBatchesDigest {
  #logs: KeyLogs | undefined
  #start = 0
  /** The position in the execution order of the first batch that is not in `#set` yet. */
  #next = 0
  #set = new SetDigest()

  /** Does a bounded part of the outstanding work. `start` is the first position of the epoch. */
  update(logs: KeyLogs, start: number): void {
    this.#add(logs, start, BATCHES_PER_UPDATE)
    this.#set.hash(() => false)
  }

  /** Returns the digest of the batches from position `start` to the end of the execution order. */
  read(logs: KeyLogs, start: number): Id {
    this.#add(logs, start, Number.POSITIVE_INFINITY)
    return this.#set.digest
  }

  #add(logs: KeyLogs, start: number, limit: number): void {
    // A new epoch moves the start. A rollback or a garbage collection replaces the logs.
    if (logs !== this.#logs || start !== this.#start) {
      this.#logs = logs
      this.#start = start
      this.#next = start
      this.#set = new SetDigest()
    }
    const end = Math.min(logs.count, this.#next + limit)
    for (const batchId of logs.from(this.#next, end)) this.#set.add(batchId)
    this.#next = end
  }
}
