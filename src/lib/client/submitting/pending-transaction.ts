/**
 * The client's state for a transaction in flight, and the rule for which transactions share one
 * request. `transaction-sender.ts` sends the requests.
 */
import { fromCbor, toCbor } from '../../base/codec.js'
import { invariant, MusigError } from '../../base/errors.js'
import { sizeOf, type Transaction, transactionsCodec } from '../../protocol/model/transaction.js'
import { isResponse, mayHaveTakenEffect } from '../connections/retry-policy.js'
import type { ClientResult } from '../verifying/verify-results.js'
import { isSequenced, withPredecessors } from './transaction-sequence.js'

/** The result of a submitted transaction. `via` is the index of the signer that reported it. */
export type SubmittedTransaction = ClientResult & { via: number }

/** How a submission ends. */
export type Outcome = SubmittedTransaction | Error

/** The options for sending a transaction, with all defaults filled in. */
export interface SendOptions {
  to: number | 'any' | undefined
  timeoutMs: number
  wait: 'executed' | 'none'
  /** Whether a signer may already have admitted the transaction. */
  again: boolean
  /** Whether the transaction is sent to no other signer than `to`. */
  isPinned?: boolean
}

/**
 * The most transactions, and (below) the most bytes, in one request. Signers reject larger ones.
 */
export const MAX_TRANSACTIONS_PER_REQUEST = 1000
const MAX_REQUEST_BYTES = 512 * 1024
/**
 * A sequence is not split at the usual limit, because its second half would bring the first half
 * along again. This limit leaves room for missing predecessors.
 */
const MAX_SEQUENCED_PER_REQUEST = MAX_TRANSACTIONS_PER_REQUEST / 2
/** Transactions share a request only if their remaining times differ by at most this fraction. */
const DEADLINE_TOLERANCE = 0.1

/**
 * Receives a transaction's result or error. `hasResponse` is true if a signer responded about this
 * particular transaction. `signer` is the source of the outcome, unless that sums up several.
 */
export type OnSettled = (outcome: Outcome, hasResponse: boolean, signer: number | undefined) => void

/** The progress of the copies of one request, in a cluster with fair order. */
export interface SentCopies {
  /** Whether the client knows all signers. */
  isToAll: boolean
  /** Resolves when the copies have left, so that the request itself may follow. */
  left: Promise<void>
  /** Resolves when half of the copies are answered or have failed, and (below) when all are. */
  acknowledged: Promise<void>
  answered: Promise<void>
}

/**
 * A transaction in flight. The senders record here what became of each request, and this class
 * alone concludes whether a signer may hold the transaction. The object is kept small, because a
 * client may create tens of thousands each second.
 */
export class PendingTransaction {
  readonly transaction: Transaction
  readonly to: SendOptions['to']
  readonly wait: SendOptions['wait']
  readonly timeoutMs: number
  readonly deadline: number
  readonly #onSettled: OnSettled
  #hasUnknownOutcome: boolean
  #wasReceived = false
  #copies = 0
  lastCopies: SentCopies | undefined = undefined
  isPinned: boolean
  /** The signer for which the transaction was last queued. */
  signer = 0
  tried = NO_SIGNERS
  /** The signers that have sent a false response about the transaction. */
  culprits = NO_SIGNERS
  bestError: Error | undefined = undefined
  /** The latest failure at each signer that was tried. */
  failures: Map<number, string> | undefined = undefined
  /** The transactions of the request in flight that carries this transaction, if there is one. */
  request: readonly PendingTransaction[] | undefined = undefined
  isDone = false

  constructor(
    transaction: Transaction,
    { to, timeoutMs, wait, again, isPinned = false }: SendOptions,
    onSettled: OnSettled,
  ) {
    this.transaction = transaction
    this.to = to
    this.wait = wait
    this.timeoutMs = timeoutMs
    this.deadline = performance.now() + timeoutMs
    this.#hasUnknownOutcome = again
    this.isPinned = isPinned
    this.#onSettled = onSettled
  }

  /** Whether a signer may have admitted the transaction, even if every refusal was true. */
  get mayBeAdmitted(): boolean {
    return this.#hasUnknownOutcome || this.#copies > 0 || this.request !== undefined
  }

  /** Whether a signer may hold the transaction. A Byzantine one keeps what it refuses (CLIENT-9). */
  get mayBeHeld(): boolean {
    return this.mayBeAdmitted || this.#wasReceived
  }

  /** Whether a signer has responded to a request with this transaction. */
  get wasReceived(): boolean {
    return this.#wasReceived
  }

  /** The number of copies that were sent and not refused, in a cluster with fair order. */
  get copies(): number {
    return this.#copies
  }

  /** Records that a request was sent twice. No response will tell what became of the first. */
  recordRepeat(): void {
    this.#hasUnknownOutcome = true
  }

  recordFailure(error: Error): void {
    this.#wasReceived ||= isResponse(error)
    this.#hasUnknownOutcome ||= mayHaveTakenEffect(error)
  }

  recordCopySent(): void {
    this.#copies++
  }

  recordCopyReply(reply: 'accepted' | 'refused' | Error): void {
    invariant(this.#copies > 0, 'only a copy that was sent has a reply')
    const isError = reply instanceof Error
    this.#wasReceived ||= !isError || isResponse(reply)
    if (isError ? !mayHaveTakenEffect(reply) : reply === 'refused') this.#copies--
  }

  /** Reports the outcome. That of a pinned transaction speaks for only one signer. */
  settle(outcome: Outcome, hasResponse: boolean, signer: number | undefined): void {
    invariant(this.isDone, 'a transaction with an outcome is not sent again')
    if (!(outcome instanceof Error)) this.#wasReceived = true
    else if (mayHaveTakenEffect(outcome)) this.#hasUnknownOutcome = true
    else invariant(this.isPinned || !this.mayBeAdmitted, 'a transaction that may be admitted has no definite error')
    this.#onSettled(outcome, hasResponse, signer)
  }
}

export const NO_SIGNERS: ReadonlySet<number> = new Set()

/** Returns the error with which signers refuse a transaction that breaks a limit of its format. */
export function encodingError(transaction: Transaction): MusigError | undefined {
  try {
    const bytes = toCbor(transactionsCodec, [transaction])
    fromCbor(transactionsCodec, bytes, bytes.length, 'transactions')
    return undefined
  } catch (error) {
    if (error instanceof MusigError) return error
    throw error
  }
}

/** Returns the body of a request with these transactions. */
export function encodeRequest(request: readonly PendingTransaction[]): Uint8Array {
  return toCbor(
    transactionsCodec,
    request.map(({ transaction }) => transaction),
  )
}

/** Removes and returns as many of the oldest queued transactions as may share one request. */
export function takeNextRequest(queue: PendingTransaction[], limit: number): PendingTransaction[] {
  const [first] = queue
  const now = performance.now()
  const taken: PendingTransaction[] = []
  let bytes = 0
  for (const pending of queue) {
    bytes += sizeOf(pending.transaction)
    const isCompatible =
      first &&
      pending.wait === first.wait &&
      Math.abs(pending.deadline - first.deadline) <= DEADLINE_TOLERANCE * Math.abs(first.deadline - now)
    const isFull = taken.length >= (isSequenced(pending.transaction) ? MAX_SEQUENCED_PER_REQUEST : limit)
    if (pending !== first && (!isCompatible || isFull || bytes > MAX_REQUEST_BYTES)) break
    taken.push(pending)
  }
  queue.splice(0, taken.length)
  return withPredecessors(taken, accompany)
}

/** Returns a copy that only travels with `follower`. Nobody waits for its outcome, or retries it elsewhere. */
function accompany(transaction: Transaction, follower: PendingTransaction): PendingTransaction {
  const { to, wait, deadline, signer } = follower
  const options = { to, wait, timeoutMs: deadline - performance.now(), again: true, isPinned: true }
  return Object.assign(new PendingTransaction(transaction, options, () => {}), { signer })
}
