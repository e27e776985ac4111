/** What a signer reports about stalls, and about the signers that it ignores. */
import type { Id } from '../../base/bytes.js'

/** The longest order to ignore a signer: a week, in seconds. A forgotten order must end by itself. */
export const MAX_IGNORE_SECONDS = 7 * 86_400

/** An operator's order to ignore a signer. */
export interface IgnoreOrder {
  /** The index of the signer. */
  signer: number
  /** When the order ends, in ISO 8601. @schema dateTime */
  until: string
  /** Whether the signer is heard at present, because no quorum is linked without it. */
  isSkipped: boolean
}

/** The result of an order to ignore a signer. */
export interface IgnoreResponse {
  /** The order, which is durable; null if it was lifted. */
  order: IgnoreOrder | null
}

/** The section `backstop` of a signer's status. */
export interface BackstopStatus {
  /** The batch that has been overdue for longest; null if there is no stall. */
  stall: {
    /** The batch. Its root signer may be honest. */
    batchId: Id
    /** How long it has waited while a quorum was linked. */
    waitedMs: number
  } | null
  /** The signers that this one ignores now. */
  ignored: {
    /** The index of the signer. */
    signer: number
    /** `rota` says nothing against the signer, because each one has its turn in a stall. */
    reason: 'order' | 'suspect' | 'rota'
  }[]
  /** The orders of this signer's operator. */
  orders: IgnoreOrder[]
  /** During a stall, the signers with evidence against them or with too many overdue batches. */
  suspects: {
    /** The index of the signer. */
    signer: number
    /** Whether this signer has evidence against it. */
    isProved: boolean
    /** How many of its batches are overdue and undecided. */
    oldBatches: number
  }[]
}
