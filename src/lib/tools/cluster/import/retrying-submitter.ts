/**
 * Retries the requests of a bulk submission for as long as any transaction gets a result, so that a
 * slow or restarting cluster executes them all. Once results stop arriving, nothing more is sent.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../../base/backoff.js'
import { MusigError } from '../../../base/errors.js'
import { isAboutExpiry } from '../../../client/connections/retry-policy.js'
import type { Submission } from '../../../client/submitting/submit-new.js'
import { asSequence } from '../../../client/submitting/transaction-sequence.js'
import { explainUnknownOutcome } from '../../../client/submitting/unknown-outcome.js'
import { rejectionReason } from '../../../protocol/contract/rejection.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { type Transaction, transactionId } from '../../../protocol/model/transaction.js'
import { writeTimeoutMs } from '../default-timeouts.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import {
  rejectedResult,
  type SubmitResult,
  type SubmitSettings,
  submitSigned,
  withLookupHint,
} from '../submission/submit-one.js'

/** The outcome for one transaction: a result, or the reason why there is none. */
export interface Outcome {
  /** Null if the search for keys has ended without a transaction. */
  txId: string | null
  /** The signer that responded or, without a response, the first signer that was tried. */
  to: number
  result?: SubmitResult
  /** If the error is definite, the transaction will never be executed. Otherwise it may be. */
  error?: MusigError
}

/**
 * The timeout of the first attempt, as a fraction of the overall timeout. It doubles with each
 * retry, up to the overall timeout.
 */
const FIRST_TIMEOUT_FRACTION = 1 / 4
/** The pause before a retry, as a fraction of that attempt's timeout. */
const RETRY_PAUSE_FRACTION = 1 / 50

/** A transaction to submit. */
export interface Submittable {
  transaction: Transaction
  /** The transaction's index in the input, which chooses its signer under `--to any`. */
  turn: number
  /** Whether an earlier command may have sent it (CLIENT-10). */
  isRepeat: boolean
}

export class RetryingSubmitter {
  /** The latest manifest that is known, from which new transactions take their expiry. */
  manifest: Manifest
  readonly #timeoutMs: number
  #lastResultAt = performance.now()
  /** The reason why sending has stopped. Items that were never sent get this error. */
  #stopReason: MusigError | undefined

  constructor(
    private readonly connection: ClusterConnection,
    private readonly settings: SubmitSettings,
  ) {
    this.manifest = connection.manifest
    this.#timeoutMs = settings.timeoutMs ?? writeTimeoutMs(connection.manifest)
  }

  get isStopped(): boolean {
    return this.#stopReason !== undefined || this.settings.signal?.aborted === true
  }

  /** Checks that the cluster responds, and stops all sending if it does not. */
  async checkReachable(): Promise<void> {
    try {
      const reported = await this.connection.client.manifest()
      if (reported.clusterId === this.manifest.clusterId && reported.epoch > this.manifest.epoch)
        this.manifest = reported
    } catch (error) {
      this.#stopReason = asClusterError(error)
    }
    this.#lastResultAt = performance.now()
  }

  /** Like `Client.findKeysInOrder`. It has the time of a first attempt, because `prepare` takes over. */
  async findKeysInOrder(transactions: readonly Transaction[]): Promise<(string[] | null)[]> {
    const timeoutMs = Math.ceil(this.#timeoutMs * FIRST_TIMEOUT_FRACTION)
    return this.isStopped ? [] : this.connection.client.findKeysInOrder(transactions, { timeoutMs })
  }

  /**
   * Lets a signer find the keys. Returns the signed transaction, or why there is none. A search that
   * has failed on this state, unlike a rejection by `check`, may succeed after earlier transactions.
   */
  async prepare(
    content: Submission,
    turn: number,
  ): Promise<Transaction | { outcome: Outcome; dependsOnState: boolean }> {
    const { client } = this.connection
    const unsent = { txId: null, to: this.#signerAt(turn) }
    try {
      const prepared = await this.#retry(() => client.prepare(content, { timeoutMs: this.#timeoutMs }))
      return prepared instanceof MusigError
        ? { outcome: { ...unsent, error: prepared }, dependsOnState: false }
        : prepared
    } catch (error) {
      if (!(error instanceof MusigError) || (error.code !== 'REJECTED' && error.code !== 'BAD_INPUT')) throw error
      const result = { ...rejectedResult('', rejectionReason(error), false), definite: true }
      this.#lastResultAt = performance.now()
      if (isAboutExpiry(error)) this.#stopAfterExpiry()
      return { outcome: { ...unsent, result }, dependsOnState: error.code === 'BAD_INPUT' }
    }
  }

  /** Submits transactions that fit into one batch, with retries, so that they are executed in their order. */
  async submitInOrder(items: readonly Submittable[], wait: SubmitSettings['wait']): Promise<Outcome[]> {
    const turn = items[0]?.turn ?? 0
    const sequence = asSequence(items.map(({ transaction }) => transaction))
    const outcomes = await Promise.all(
      sequence.map((transaction, i) => this.submit({ transaction, turn, isRepeat: items[i]?.isRepeat === true }, wait)),
    )
    // A transaction whose own requests were all refused may have travelled with a later one.
    const lastSent = outcomes.findLastIndex(({ error }) => !error?.definite)
    return outcomes.map((outcome, i) => {
      const { txId, error } = outcome
      return txId && error?.definite && i < lastSent ? { ...outcome, error: this.#asUnknown(error, txId) } : outcome
    })
  }

  /** Submits one transaction, with retries. */
  async submit({ transaction, turn, isRepeat }: Submittable, wait: SubmitSettings['wait']): Promise<Outcome> {
    const { connection, settings } = this
    const { manifest } = connection
    const [txId, to] = [transactionId(manifest.clusterId, transaction), this.#signerAt(turn)]
    let again = isRepeat
    const outcome = await this.#retry((timeoutMs, last) => {
      again ||= last?.definite === false
      // With fair order, naming a signer would keep the client from sending to all.
      const signer = manifest.order === 'fair' ? settings.to : last ? this.#signerAt(turn) : to
      return submitSigned(connection, transaction, { to: signer, wait, timeoutMs, again })
    })
    if (outcome instanceof MusigError) {
      // Later rows must not pass this one. A saved transaction that has expired can no longer follow them.
      if (!isRepeat) this.stopAfterMissingResult()
      const hidesEarlierAttempt = outcome.definite && again
      return { txId, to, error: hidesEarlierAttempt ? this.#asUnknown(outcome, txId) : outcome }
    }
    this.#lastResultAt = performance.now()
    if (!isRepeat && outcome.detail === 'wrong-clock') this.#stopAfterExpiry()
    const { via = to, ...result } = outcome
    return { txId, to: via, result }
  }

  stopAfterMissingResult(): void {
    this.#stopReason ??= notSent('an earlier transaction got no result')
  }

  #asUnknown(error: MusigError, txId: string): MusigError {
    return withLookupHint(explainUnknownOutcome(error, txId), txId, this.connection.folder)
  }

  /** Returns the result of `attempt`, its last error, or the reason why it was never made. */
  async #retry<T>(attempt: (timeoutMs: number, last: MusigError | undefined) => Promise<T>): Promise<T | MusigError> {
    const timeoutMs = this.#timeoutMs
    let last: MusigError | undefined
    for (let retries = 0; !this.isStopped; retries++) {
      const waitMs = backoffMs({ first: timeoutMs * FIRST_TIMEOUT_FRACTION, max: timeoutMs }, retries)
      const isRetry = last !== undefined
      if (isRetry) await sleep(waitMs * RETRY_PAUSE_FRACTION)
      try {
        return await attempt(waitMs, last)
      } catch (error) {
        last = asClusterError(error)
      }
      // No retry can tell more, and waiting for one would keep the other items from being sent.
      if (isAboutExpiry(last)) break
      if (isRetry && performance.now() - this.#lastResultAt >= timeoutMs)
        this.#stopReason ??= notSent(`no earlier transaction got a result within ${timeoutMs} ms`)
    }
    return last ?? this.#stopReason ?? notSent('the command was interrupted')
  }

  /** With a wrong clock, every further item would be signed, refused, and never settled (CLIENT-9). */
  #stopAfterExpiry(): void {
    this.#stopReason ??= notSent('the signers refuse the expiry of new transactions; check this machine’s clock')
  }

  #signerAt(turn: number): number {
    const { client, manifest } = this.connection
    const { to } = this.settings
    return to === 'any' ? turn % manifest.n : (to ?? client.presentSigner)
  }
}

/** Returns the error if it means that the cluster is unavailable. Rethrows any other error. */
function asClusterError(error: unknown): MusigError {
  if (!(error instanceof MusigError) || error.exitCode !== 3) throw error
  return error
}

function notSent(reason: string): MusigError {
  return new MusigError('UNREACHABLE', `not sent, because ${reason}`)
}
