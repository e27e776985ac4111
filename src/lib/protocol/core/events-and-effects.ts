/**
 * Defines the interface of the protocol core: `step(event) → effects`. The core has no I/O, clock,
 * randomness or blocking; time arrives with each event. A driver (the code that runs the core)
 * carries out the effects in order. The driver holds back each `send`, `reply` or `execute` effect
 * until all earlier `persist` effects are durable. Only messages that are merely forwarded are sent
 * immediately.
 */

import type { SignedBy } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import type { ExpiryDetail } from '../../base/errors.js'
import type { Certificate } from '../model/certificate.js'
import type { Evidence } from '../model/evidence.js'
import type { Message } from '../model/message.js'
import type { SuspicionCode, SuspicionKind } from '../model/suspicion.js'
import type { Batch, Transaction } from '../model/transaction.js'
import type { Value } from '../model/vote-tally.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'

/** A transaction submitted by a client, with the request id that its `reply` effect will carry. */
export interface TransactionRequest {
  requestId: number
  transaction: Transaction
}

/**
 * An input to a signer. `now` is the time in milliseconds on a monotonic clock. `time` is the wall
 * clock in Unix seconds, and may have a fraction. For an event without `time`, the signer adds the
 * monotonic time that has passed to the last reading. `waitingSince` is the arrival time of the oldest
 * received message that is not handled yet, including this one. No later timer runs (GUARD-45).
 * `unreadSince` is the same for the links that wait for their turn (LINK-27). It holds back only the
 * waits of the guard, or one signer's flood would delay every timer (GUARD-49).
 */
export type Event = Input & { waitingSince?: number | undefined; unreadSince?: number | undefined }

type Input =
  /** Always the first event, sent after the records are restored. */
  | { type: 'start'; now: number; time?: number; signersInProcess?: number | undefined }
  /**
   * Submits transactions from clients. Each gets a `reply` effect with its request id.
   * With fair order, `isSentToAll` says that the signer need not relay the transactions at once.
   * `isCarriedOver` says that it accepted them in an earlier epoch, so its load is no reason to
   * refuse them. `isSaturated` says that it is short of processor time.
   */
  | {
      type: 'submit'
      now: number
      requests: readonly TransactionRequest[]
      time: number
      isSentToAll?: boolean | undefined
      isCarriedOver?: boolean | undefined
      isSaturated?: boolean | undefined
    }
  /**
   * No client waits for these transactions any longer. Those not yet in a batch are dropped and
   * listed in a `withdrawn` effect.
   */
  | { type: 'withdraw'; now: number; txIds: readonly Id[] }
  /** `isContinuation` marks the later parts of a message that is delivered in several steps. */
  | { type: 'message'; now: number; from: number; message: Message; time?: number; isContinuation?: boolean }
  /**
   * Requests a read barrier for a linearizable read of these keys, or of all keys if `keys` is
   * null. When the read may proceed, the signer emits the effect named `level` with the same
   * request id. If `limitMs` expires first, the signer emits nothing.
   */
  | { type: 'level'; now: number; requestId: number; keys: readonly string[] | null; limitMs: number }
  | { type: 'connected'; now: number; signer: number }
  | { type: 'disconnected'; now: number; signer: number }
  /**
   * The events of many links in one step, in their order. If 1,000 signers of one process took a step
   * for each link and each first SYNC, their start would need millions of steps.
   */
  | { type: 'group'; now: number; time: number; events: readonly GroupedEvent[] }
  /**
   * The operator mutes a signer: this one is to ignore it. That replaces any earlier mute of that
   * signer. It has an effect only with the tolerance 1/3, and only on this instance.
   */
  | { type: 'ignore'; now: number; signer: number; durationMs: number }
  /** All signers that do not vote at present, by their own word. Only mutes and debts depend on them. */
  | { type: 'non-voting'; now: number; signers: readonly number[] }
  /** The results of the `sign` and `verify` effects. */
  | { type: 'signed'; now: number; task: number; signature: Uint8Array }
  | { type: 'verified'; now: number; task: number; holds: boolean }
  /** The response to `report-sent`. */
  | { type: 'sent'; now: number; task: number }
  /** Runs the timers that are due. Must be sent at `wakeAt`, and is harmless at any other time. */
  | { type: 'tick'; now: number; time?: number }

export type GroupedEvent =
  | Extract<Input, { type: 'connected' | 'disconnected' }>
  | { type: 'message'; now: number; from: number; message: Extract<Message, { type: 'sync' }> }

/** Returns the events of a group, or else the event itself. An observer of links or SYNC messages needs this. */
export function partsOf(event: Event): readonly Event[] {
  return event.type === 'group' ? event.events : [event]
}

/**
 * An action that the driver must carry out. Effects take place in order, except that messages need
 * not wait for earlier `execute` effects to finish.
 */
export type Effect =
  | { type: 'persist'; record: DurableRecord }
  /**
   * Sends a message. If `isPassedOn` is set, the message depends on no local record, so the driver
   * sends it without waiting for disk writes.
   */
  | { type: 'send'; to: number; message: Message; isPassedOn?: true }
  | { type: 'execute'; executed: ExecutedBatch }
  /**
   * Work for the signing thread: a message to sign with the BLS key, or an aggregate signature to
   * verify. Neither waits for records to become durable.
   */
  | { type: 'sign'; task: number; message: Uint8Array }
  | { type: 'verify'; task: number; parts: readonly SignedBy[]; signature: Uint8Array }
  /** Asks for a `sent` event once all messages of this step have been handed to their links. */
  | { type: 'report-sent'; task: number }
  /**
   * The response to a submitted transaction:
   * - `taken`: queued; wait for its execution.
   * - `known`: already submitted or executed; look up its result.
   * - `rejected`: invalid; it is never ordered.
   * - `busy`: try another signer, or this one again after `afterMs` if given.
   */
  | { type: 'reply'; requestId: number; txId: Id; status: 'taken' | 'known' }
  | { type: 'reply'; requestId: number; txId: Id; status: 'rejected'; reason: string; detail?: ExpiryDetail }
  | { type: 'reply'; requestId: number; txId: Id; status: 'busy'; reason: string; afterMs?: number }
  /** The response to `withdraw`: this signer will never propose these transactions. */
  | { type: 'withdrawn'; txIds: readonly Id[] }
  /**
   * The read barrier has passed: the preceding effects execute every batch that was committed
   * before the request arrived.
   */
  | { type: 'level'; requestId: number }
  /**
   * Reports evidence that signers violated the protocol. It can be verified with the manifest
   * alone.
   */
  | { type: 'accuse'; evidence: Evidence }
  /**
   * This signer's log has diverged from the cluster's. Once the rollback record is durable, the
   * driver must rebuild the signer from its records. No effect follows this one.
   */
  | { type: 'start-over'; reason: string }
  /**
   * The epoch has ended. Once its record is durable, the driver must rebuild the signer from its
   * records. No effect follows this one. `transactions` are those still queued for a batch.
   */
  | { type: 'next-epoch'; transactions: readonly Transaction[] }
  /** The other signers are about to decide this signer's batch without it (LOCK-19). */
  | { type: 'deciding'; batch: Batch }
  /** Messages of this signer were dropped. On a new connection, both sides send theirs again. */
  | { type: 'reopen-link'; signer: number }
  /** Reports suspicious behaviour of a signer for which there is no proof. */
  | { type: 'suspect'; signer: number; kind: SuspicionKind; code: SuspicionCode; reason: string; batchId: Id | null }

/**
 * Why a transaction of an executed batch is not applied. Only `expired` gives the transaction an
 * outcome. `untimely` applies to all transactions of a batch whose timestamp the signers did not
 * confirm (protocol/time.md); they are not recorded as executed, and are proposed again.
 */
export type SkipReason = 'duplicate' | 'expired' | 'untimely'

/** Whether a transaction gets its outcome in this batch, given its entry in `skipped`. */
export function hasOutcome(skipped: SkipReason | undefined): boolean {
  return skipped === undefined || skipped === 'expired'
}

/**
 * A batch that has been executed, together with its certificate and its position in the log of each
 * of its dependency keys.
 */
export interface ExecutedBatch {
  batch: Batch
  /** For each of the batch's keys, the batch's position (height) in that key's log. */
  heights: ReadonlyMap<string, number>
  certificate: Certificate
  value: Value
  /** The transactions that are not applied, by index. */
  skipped: ReadonlyMap<number, SkipReason>
  /**
   * The execution time in Unix milliseconds (protocol/time.md), which is the same at all nodes and
   * never decreases on a key. Absent if the manifest has no `timeBoundMs`.
   */
  timeMs?: number | undefined
  /**
   * With fair order, the execution time of each transaction (protocol/fair-order.md, *Time*). None
   * is later than `timeMs`.
   */
  timesMs?: readonly number[] | undefined
  /**
   * Set if the key logs restart after this batch, a reconfiguration: the new height of all keys.
   */
  restartHeight?: number
}

/** A protocol state machine that a driver can run: a signer, a peer, or a wrapper around either. */
export interface Steppable {
  step(event: Event): Effect[]
  /**
   * The time on the events' clock at which the next `tick` is due, or undefined if no timer is set.
   */
  readonly wakeAt: number | undefined
  /** Whether `step` accepts the event `group`. */
  readonly takesGroups?: boolean
  /** Whether a wait of the guard would be over, were it not for unread frames. */
  readonly awaitsUnreadFrames?: boolean
  /** Whether a signer is being ignored, so that the driver should spend little on its frames. */
  ignores?(signer: number): boolean
  /** Whether a batch has never arrived here. */
  lacks?(batchId: Id): boolean
}
