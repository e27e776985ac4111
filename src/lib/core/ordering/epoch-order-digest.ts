/**
 * Maintains the `epochOrderDigest` (protocol/execution.md, *Key logs*): a digest of the order in
 * the current epoch whose cost does not depend on the number of keys. Two nodes have appended the
 * same entries to their key logs exactly if they have executed the same batches at the same
 * heights, so the digest covers a set with one element for each batch.
 *
 * It starts again in every epoch, because nodes discard earlier epochs at different times.
 */
import { concat, fromHex, type Id } from '../../base/bytes.js'
import { statementId } from '../../base/hash.js'
import type { DeferredHashing } from '../../base/interruptible-computation.js'
import { SetDigest } from '../../base/set-digest.js'
import type { Heights } from '../model/arrival-view.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { KeyLogs } from './dependency-key-logs.js'
import { batchDigest } from './key-log-segment.js'

/** Where a node stands in its execution order. */
export interface OrderPosition {
  logs: KeyLogs
  /** The number of batches before the node's current epoch. */
  epochStart: number
  /** The number of batches that the digest shall cover. It never decreases for the same logs. */
  count: number
}

export class EpochOrderDigest implements DeferredHashing {
  #logs: KeyLogs | undefined
  /** The position of the first batch of the epoch that `#set` describes. */
  #start = 0
  /** The position of the first batch that is not in `#set` yet. */
  #next = 0
  #set = new SetDigest()
  #isSetHashed = true

  constructor(
    private readonly clusterId: Id,
    private readonly position: () => OrderPosition,
  ) {}

  get unhashed(): number {
    return this.#follow().count - this.#next + (this.#isSetHashed ? 0 : 1)
  }

  hash(isTime: () => boolean): boolean {
    const { logs, count } = this.#follow()
    while (this.#next < count) {
      const [batchId = ''] = logs.from(this.#next, ++this.#next)
      const heights: Heights = logs.heightsOf(batchId) ?? new Map()
      if (isReconfiguration([...heights.keys()])) this.#startAt(this.#next)
      else if (heights.size > 0) this.#set.add(batchDigest(logs.segmentAt(this.#next - 1).hashedIdOf(batchId), heights))
      this.#isSetHashed = false
      if (isTime()) return false
    }
    this.#isSetHashed = this.#set.hash(isTime)
    return this.#isSetHashed
  }

  /** Finishes the outstanding hashing at once. To avoid a long pause, call `hash` first. */
  get digest(): Id {
    this.hash(() => false)
    const { logs } = this.position()
    const [reconfiguration = this.clusterId] = [...logs.from(this.#start - 1, this.#start), ...logs.horizonBatchIds]
    const content = concat(fromHex(reconfiguration), fromHex(this.#set.digest))
    return statementId('musig/v1/epoch-order-digest', this.clusterId, content)
  }

  /** Returns the node's position, and skips the epochs that have ended before it. */
  #follow(): OrderPosition {
    const position = this.position()
    const { logs, epochStart, count } = position
    // A rollback or a garbage collection replaces the logs, which always begin with an epoch.
    if (logs !== this.#logs) this.#startAt(logs.first)
    this.#logs = logs
    if (this.#next < epochStart && epochStart <= count) this.#startAt(epochStart)
    return position
  }

  #startAt(position: number): void {
    this.#start = position
    this.#next = position
    this.#set = new SetDigest()
  }
}
