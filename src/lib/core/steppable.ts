/**
 * The shape of the core: `step(event) → effects`. There is no I/O, clock, randomness or waiting
 * behind it; time comes in with the event. A driver carries the effects out in order. A `send`,
 * `reply` or `execute` leaves only when every `persist` before it is durable; what is only passed
 * on leaves at once.
 */
import type { Id } from '../base/bytes.js'
import type { SignedBy } from '../bls/backend.js'
import type { Certificate } from './model/certificate.js'
import type { Evidence } from './model/evidence.js'
import type { Message } from './model/message.js'
import type { Reached } from './model/reached.js'
import type { DurableRecord } from './model/record.js'
import type { Value } from './model/tally.js'
import type { Batch, Transaction } from './model/transaction.js'

/** A client's transaction, with the number that its answer will have. */
export interface ClientRequest {
  requestId: number
  transaction: Transaction
}

/** What happens to a signer. `now`: milliseconds of a clock that never runs backwards. */
export type Event =
  /**
   * Always the first event, after the records were restored. `time`: seconds since 1970, for
   * batches of transactions that were left over.
   */
  | { type: 'start'; now: number; time?: number }
  /**
   * Transactions that clients hand in together. Each is answered by a `reply` with its number.
   * `time`: seconds since 1970, for the batch. `limitMs`: for how long their clients wait; those
   * that would be executed later are refused as `busy`.
   */
  | { type: 'submit'; now: number; requests: readonly ClientRequest[]; time: number; limitMs?: number | undefined }
  /**
   * Nobody waits for these transactions any more. Those that are in no batch yet are dropped, and
   * named in a `withdrawn`.
   */
  | { type: 'withdraw'; now: number; txIds: readonly Id[] }
  | { type: 'message'; now: number; from: number; message: Message }
  /**
   * A reader wants the present state of these keys, or of everything where `keys` is null. Answered
   * by a `level` with its number, or not at all if that takes more than `limitMs`. `reached`: the
   * batches whose results readers can see.
   */
  | { type: 'level'; now: number; requestId: number; keys: readonly string[] | null; reached: Reached; limitMs: number }
  | { type: 'connected'; now: number; signer: number }
  | { type: 'disconnected'; now: number; signer: number }
  /** The answers to `sign` and `verify`. */
  | { type: 'signed'; now: number; task: number; signature: Uint8Array }
  | { type: 'verified'; now: number; task: number; holds: boolean }
  /** Due at `wakeAt`; harmless at any other time. */
  | { type: 'tick'; now: number }

/**
 * What is wrong with a suspected signer. It is late, sent something invalid, has too many undecided
 * batches, tells another history than others, or has its key in two processes, which links detect.
 */
export type SuspicionKind = 'late' | 'invalid' | 'flood' | 'other-history' | 'two-processes'

/** What a driver must do, in this order. Only messages need not wait for what is executed. */
export type Effect =
  | { type: 'persist'; record: DurableRecord }
  /**
   * `isPassedOn`: it depends on no record of this signer, as what others have said, so it leaves at
   * once.
   */
  | { type: 'send'; to: number; message: Message; isPassedOn?: true }
  | { type: 'execute'; executed: ExecutedBatch }
  /**
   * Work for the signing thread, if there is one: a message to sign with the BLS key, or an
   * aggregate to verify. Neither waits for records.
   */
  | { type: 'sign'; task: number; message: Uint8Array }
  | { type: 'verify'; task: number; parts: readonly SignedBy[]; signature: Uint8Array }
  /**
   * The answer to a `submit`. `taken`: wait for its execution. `known`: look it up. `rejected`:
   * never valid. `busy`: try another signer, or this one after `afterMs` if that is given.
   */
  | { type: 'reply'; requestId: number; txId: Id; status: 'taken' | 'known' }
  | { type: 'reply'; requestId: number; txId: Id; status: 'rejected'; reason: string }
  | { type: 'reply'; requestId: number; txId: Id; status: 'busy'; reason: string; afterMs?: number }
  /** The answer to a `withdraw`: this signer will never propose these transactions. */
  | { type: 'withdrawn'; txIds: readonly Id[] }
  /**
   * The answer to a `level`. Everything committed before the question is executed by the effects
   * before this one.
   */
  | { type: 'level'; requestId: number }
  /** Proof that signers broke the protocol, verified with the manifest alone. */
  | { type: 'accuse'; evidence: Evidence }
  /**
   * This signer's log is not that of the others. Once this is durable the signer must be made anew
   * from its records. It is the last effect.
   */
  | { type: 'start-over'; reason: string }
  /**
   * The epoch is over. Once this is durable the signer must be made anew from its records. It is
   * the last effect. `transactions`: those that wait here for a batch.
   */
  | { type: 'next-epoch'; transactions: readonly Transaction[] }
  /**
   * Another signer's snapshot is confirmed, with the present state of the state machine. It is the
   * last effect. `executed`: how many batches it contains; `past`: the entries of its history,
   * encoded; `changes`: the changes of the signers in it.
   */
  | {
      type: 'begin'
      executed: number
      past: readonly Uint8Array[]
      changes: readonly { batchId: Id; transaction: Transaction }[]
      confirmedBy: readonly number[]
    }
  /** Something is wrong with a signer, without proof. */
  | { type: 'suspect'; signer: number; kind: SuspicionKind; reason: string; batchId: Id | null }

/** A batch at its place in the order. */
export interface ExecutedBatch {
  batch: Batch
  /** The batch's height in the log of each of its keys. */
  heights: ReadonlyMap<string, number>
  certificate: Certificate
  value: Value
  /** Transactions that are not applied, by their index: executed before, or expired. */
  skipped: ReadonlyMap<number, 'duplicate' | 'expired'>
}

/** A signer, a learner, or a wrapper around one. */
export interface Steppable {
  step(event: Event): Effect[]
  /** When the next `tick` is due, by the events' clock; undefined if nothing waits. */
  readonly wakeAt: number | undefined
}
