/**
 * Tracks the ids of executed transactions so that none is executed twice. Defines the interface and
 * a simple implementation, and decides which transactions of a batch are skipped.
 */
import { type Id, toHex } from '../../../base/bytes.js'
import type { Batch } from '../../model/transaction.js'
import type { SkipReason } from '../events-and-effects.js'
import type { LoggedTime } from '../ordering/execution-order.js'

const ID_BYTES = 32

export interface ExecutedIds {
  has(txId: Id): boolean
  /**
   * Marks a batch's transactions as executed. Skips a transaction if it was executed before or if
   * `shouldSkip` returns true for its index. Returns the indexes of the skipped transactions.
   *
   * `position` is the batch's position in the execution order, or null if the position is unknown.
   * It is unknown for garbage-collected batches, and for transactions that have no dependency keys
   * and were received through state sync.
   */
  add(txIds: readonly Id[], position: number | null, shouldSkip?: (index: number) => boolean): ReadonlySet<number>
  /** Adds transactions from concatenated 32-byte ids, none of which may be present already. */
  restore(txIds: Uint8Array, position: number | null): void
  /**
   * Returns a set with only the transactions of the first `batches` executed batches, and the
   * transactions whose batch is unknown.
   */
  upTo(batches: number): ExecutedIds
}

/**
 * Records the transactions that this batch executes for the first time, and returns the skipped
 * transactions by index. `renewedAt` is the cutoff time of the last garbage collection. A
 * transaction that expired before that time counts as a duplicate, because the record of its
 * execution may have been deleted. An untimely batch records nothing.
 */
export function recordExecution(
  executed: ExecutedIds,
  { transactions, txIds, time: timestamp }: Batch,
  position: number,
  renewedAt = 0,
  { timeMs, untimely }: LoggedTime = {},
): Map<number, SkipReason> {
  if (untimely) return new Map(txIds.map((_, index) => [index, 'untimely']))
  const time = timeMs === undefined ? timestamp : Math.floor(timeMs / 1000)
  const skipped = new Map<number, SkipReason>()
  const isExpired = (index: number, at: number) => (transactions[index]?.expiry ?? at) < at
  for (const index of executed.add(txIds, position, (index) => isExpired(index, renewedAt)))
    skipped.set(index, 'duplicate')
  // Expiry is compared with the batch's time, not a local clock, so that all signers agree.
  // Transactions without dependency keys are exempt. Such a transaction may be in two batches with
  // different timestamps, and signers may execute those batches in either order, so they could
  // disagree on whether it had expired.
  transactions.forEach(({ deps }, index) => {
    if (!skipped.has(index) && deps.length > 0 && isExpired(index, time)) skipped.set(index, 'expired')
  })
  return skipped
}

export class IdsInMap implements ExecutedIds {
  readonly #batchPositions = new Map<Id, number | null>()

  has(txId: Id): boolean {
    return this.#batchPositions.has(txId)
  }

  add(txIds: readonly Id[], position: number | null, shouldSkip = (_: number) => false): ReadonlySet<number> {
    const skipped = new Set<number>()
    txIds.forEach((txId, index) => {
      if (this.#batchPositions.has(txId) || shouldSkip(index)) skipped.add(index)
      else this.#batchPositions.set(txId, position)
    })
    return skipped
  }

  restore(txIds: Uint8Array, position: number | null): void {
    for (let at = 0; at < txIds.length; at += ID_BYTES)
      this.#batchPositions.set(toHex(txIds.subarray(at, at + ID_BYTES)), position)
  }

  upTo(batches: number): IdsInMap {
    const retained = new IdsInMap()
    for (const [txId, position] of this.#batchPositions)
      if (position === null || position < batches) retained.#batchPositions.set(txId, position)
    return retained
  }
}
