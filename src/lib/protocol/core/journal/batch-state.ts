/**
 * Defines the state that a signer keeps for one batch: the statements that the signer has signed
 * about the batch, and the batch's certificate and decided value.
 */
import type { Id } from '../../../base/bytes.js'
import { unreachable } from '../../../base/errors.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import type { Certificate, Order } from '../../model/certificate.js'
import type { ClosingCertificate } from '../../model/epoch-closing-certificate.js'
import type { Lock } from '../../model/lock.js'
import type { Batch } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import type { DurableRecord } from '../../model/write-ahead-log-records.js'

/** A signer's state for a batch that has arrived. */
export interface KnownBatch {
  readonly batch: Batch
  /** This signer's arrival view of the batch, captured when the batch first arrived. */
  frozen: ArrivalView
  /** This signer's vote, which never changes once it is signed. */
  vote?: { view: ArrivalView; signature: Uint8Array } | undefined
  /**
   * The ORDER message (Paxos accept request) with the highest ballot that this signer has accepted.
   */
  accepted?: Order | undefined
  /** True if this signer has conceded `accepted`: it reports the value, but signs no accept. */
  isConceded?: boolean | undefined
  /** The ORDER messages that this signer accepted earlier for other predecessors (GUARD-43). */
  superseded?: readonly Order[] | undefined
  /** With a lock round, in place of `accepted`: every ORDER that this signer has endorsed. */
  endorsed?: readonly Order[] | undefined
  /** With a lock round: the lock of the highest ballot whose value this signer has accepted. */
  acceptedLock?: Lock | undefined
  /** The highest ballot that this signer has promised, or 0 if there is none. */
  promised: number
  /**
   * The ORDER messages (Paxos accept requests) that this signer has sent as coordinator, by ballot.
   */
  readonly orders: Map<number, Order>
  /**
   * The best certificate that this signer holds for the batch, while it is not final. Records and
   * snapshots call it `lock`, but it has nothing to do with the lock round.
   */
  provisional?: Decision | undefined
  committed?: Decision | undefined
  /** The closing certificate, if the batch is the fence that ends its epoch. */
  closing?: ClosingCertificate
  /**
   * True if this signer lost stored records and rejoined the cluster while the batch was undecided.
   * The signer then does not know what it signed about the batch before the loss. It is also true
   * for a batch without a vote that was read from the archive, and so has no arrival view.
   */
  isForgotten?: boolean
  /** The numbers of all stored records about the batch. Absent if some of them are pruned. */
  records?: number[] | undefined
}

/** Returns the recorded ORDER messages that this signer has accepted or endorsed, oldest first. */
export function supportedOrdersOf({ accepted, endorsed }: KnownBatch): readonly Order[] {
  return endorsed ?? (accepted ? [accepted] : [])
}

/** Returns the ORDER message or the lock whose value this signer has accepted last. */
export function lastAcceptOf({ accepted, acceptedLock }: KnownBatch): Order | Lock | undefined {
  return acceptedLock ?? accepted
}

/** A certificate with the value that it commits. */
export interface Decision {
  readonly certificate: Certificate
  value: Value
}

/** A record that updates the state of a batch that has already arrived. */
export type BatchStateRecord = Extract<
  DurableRecord,
  {
    type:
      | 'vote'
      | 'order'
      | 'accept'
      | 'concede'
      | 'endorse'
      | 'accept-lock'
      | 'promise'
      | 'lock'
      | 'certificate'
      | 'closing'
  }
>

/** Returns the id of the batch that a record refers to. */
export function batchIdIn(record: BatchStateRecord): Id {
  if ('batchId' in record) return record.batchId
  if (record.type === 'closing') return record.closing.batchId
  return 'order' in record ? record.order.batchId : record.certificate.batchId
}

function namedBy({ value }: Order): string {
  return JSON.stringify([value.predecessors, ...value.base])
}

/** Applies a record to a batch's state. `decided` derives the value that a certificate commits. */
export function applyToBatch(
  known: KnownBatch,
  record: BatchStateRecord,
  decided: (known: KnownBatch, certificate: Certificate) => Decision,
): void {
  switch (record.type) {
    case 'vote':
      // The vote lists the same conflicting batches as `frozen`, which was captured when the batch
      // arrived. Both fields can therefore share one object, which saves memory.
      known.vote = { view: record.view, signature: record.signature }
      known.frozen = record.view
      delete known.isForgotten
      return
    case 'order':
      known.orders.set(record.order.ballot, record.order)
      return
    case 'accept':
    case 'concede':
      if (known.accepted && namedBy(known.accepted) !== namedBy(record.order))
        known.superseded = [...(known.superseded ?? []), known.accepted]
      known.accepted = record.order
      if (record.type === 'concede') known.isConceded = true
      else if (known.isConceded) delete known.isConceded
      known.promised = Math.max(known.promised, record.order.ballot)
      return
    case 'endorse':
      known.endorsed = [...(known.endorsed ?? []), record.order]
      known.promised = Math.max(known.promised, record.order.ballot)
      return
    case 'accept-lock':
      known.acceptedLock = record.lock
      known.promised = Math.max(known.promised, record.lock.ballot)
      return
    case 'promise':
      known.promised = Math.max(known.promised, record.ballot)
      return
    case 'lock':
      known.provisional = decided(known, record.certificate)
      // The record can also take back the commit of a batch that is not executed yet.
      if (known.committed) delete known.committed
      return
    case 'certificate':
      known.committed = decided(known, record.certificate)
      delete known.provisional
      return
    case 'closing':
      known.closing = record.closing
      return
    default:
      unreachable(record)
  }
}
