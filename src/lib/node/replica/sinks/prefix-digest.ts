/**
 * The digest of a prefix of a node's log: SHA-256 over a tag, the clusterId, and txId ‖ batchId of
 * each transaction in order. Two digests are equal exactly if both logs start with the same
 * transactions, in the same batches and the same order.
 *
 * Under retention, the digest starts again at each reconfiguration, with that transaction's
 * position after the clusterId. All nodes have executed the same transactions before that position.
 */
import { createHash, type Hash } from 'node:crypto'
import { fromHex, type Id } from '../../../base/bytes.js'
import type { ExecutedLog } from '../../execution/executed-transaction-log.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'

const TAG = 'musig/v1/executed-log\0'
/** Placeholder for the unknown batch of a keyless transaction on a peer that used state sync. */
const NO_BATCH = '0'.repeat(64)
/** The number of transactions to hash before yielding to the event loop. */
const TRANSACTIONS_PER_YIELD = 5_000

function newHash(clusterId: Id): Hash {
  return createHash('sha256').update(TAG).update(fromHex(clusterId))
}

export class LogDigest {
  readonly #log: ExecutedLog
  readonly #clusterId: Id
  #hash: Hash
  #count: number

  private constructor(log: ExecutedLog, clusterId: Id, hash: Hash, count: number) {
    this.#log = log
    this.#clusterId = clusterId
    this.#hash = hash
    this.#count = count
  }

  /** Returns the digest of an empty log prefix. */
  static empty(log: ExecutedLog, clusterId: Id): LogDigest {
    return new LogDigest(log, clusterId, newHash(clusterId), 0)
  }

  /** The number of transactions that the digest covers. */
  get count(): number {
    return this.#count
  }

  /** Adds the next transaction of the log to the digest. */
  next(): void {
    const txId = this.#log.idAt(this.#count)
    this.add(txId, this.#log.outcomeOf(txId))
  }

  /** Like `next`, for a caller that already has the next transaction of the log. */
  add(txId: Id, { batchId, index }: Outcome): void {
    const position = this.#count++
    // A reconfiguration is alone in its batch, so most transactions need no further check.
    if (index === 0 && this.#log.digestStarts.includes(position))
      this.#hash = newHash(this.#clusterId).update(`${position}\0`)
    this.#hash.update(txId, 'hex').update(batchId ?? NO_BATCH, 'hex')
  }

  /** Extends the digest to the first `count` transactions, yielding to the event loop regularly. */
  async upTo(count: number): Promise<void> {
    this.#count = Math.max(this.#count, ...this.#log.digestStarts.filter((start) => start < count))
    while (this.#count < count) {
      for (const end = Math.min(count, this.#count + TRANSACTIONS_PER_YIELD); this.#count < end; ) this.next()
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  copy(): LogDigest {
    return new LogDigest(this.#log, this.#clusterId, this.#hash.copy(), this.#count)
  }

  /** The digest in hex. */
  get value(): Id {
    return this.#hash.copy().digest('hex')
  }
}
