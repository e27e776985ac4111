/**
 * Maintains the `epochOrderDigest` (protocol/execution.md, *Key logs*): a digest of the order in
 * the current epoch whose cost does not depend on the number of keys. Two nodes have appended the
 * same entries to their key logs exactly if they have executed the same batches at the same
 * heights, so the digest covers a set with one element for each batch.
 *
 * It starts again in every epoch, because nodes discard earlier epochs at different times.
 */

import { concat, fromHex, type Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { statementId } from '../../../base/hash.js'
import type { DeferredHashing } from '../../../base/interruptible-computation.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { KeyLogs } from './dependency-key-logs.js'
import { batchDigest } from './key-log-segment.js'

/** Where a node stands in its execution order. */
export interface OrderPosition {
  logs: KeyLogs
  /** The number of batches before the node's current epoch. */
  epochStart: number
  /** The number of batches that the digest shall cover. */
  count: number
}

export class EpochOrderDigest implements DeferredHashing {
  constructor(
    private readonly clusterId: Id,
    private readonly position: () => OrderPosition,
  ) {}

  get unhashed(): number {
    const { logs, count } = this.#follow()
    return count - logs.orderSet.next + (logs.orderSet.set.isHashed ? 0 : 1)
  }

  hash(isTime: () => boolean): boolean {
    const { logs, count } = this.#follow()
    const { orderSet } = logs
    for (let position = orderSet.next; position < count; position++) {
      const batchId = present(logs.idAt(position), 'a batch of the epoch')
      const heights = present(logs.heightsOf(batchId), 'the log entry of an executed batch')
      const segment = logs.segmentAt(position)
      if (isReconfiguration([...heights.keys()])) orderSet.startAt(position + 1)
      else
        orderSet.add(heights.size > 0 ? batchDigest(segment.hashedIdOf(position - segment.first), heights) : undefined)
      if (isTime()) return false
    }
    return orderSet.set.hash(isTime)
  }

  /** Finishes the outstanding hashing at once. To avoid a long pause, call `hash` first. */
  get digest(): Id {
    this.hash(() => false)
    const { logs } = this.position()
    const reconfiguration = logs.idAt(logs.orderSet.start - 1) ?? logs.horizonBatchIds[0] ?? this.clusterId
    const content = concat(fromHex(reconfiguration), fromHex(logs.orderSet.set.digest))
    return statementId('musig/v1/epoch-order-digest', this.clusterId, content)
  }

  /** Returns the node's position, and skips the epochs that have ended before it. */
  #follow(): OrderPosition {
    const position = this.position()
    const { logs, epochStart, count } = position
    const { orderSet, first } = logs
    // The logs always begin with an epoch.
    if (orderSet.next < first || orderSet.next > Math.max(first, count)) orderSet.startAt(first)
    if (orderSet.next < epochStart && epochStart <= count) orderSet.startAt(epochStart)
    return position
  }
}
