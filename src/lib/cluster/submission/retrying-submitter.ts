/**
 * Retries the requests of a bulk submission for as long as any transaction gets a result, so that a
 * slow or restarting cluster executes them all. Once results stop arriving, nothing more is sent.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import { isAboutExpiry } from '../../client/connections/retry-policy.js'
import type { Submission } from '../../client/submitting/submit-new.js'
import { explainUnknownOutcome, rejectionReason } from '../../client/submitting/unknown-outcome.js'
import { CLOCK_ADVICE } from '../../client/submitting/wrong-clock.js'
import { type Transaction, transactionId } from '../../core/model/transaction.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { rejectedResult, type SubmitResult, type SubmitSettings, submitSigned, withLookupHint } from './submit-one.js'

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

export class RetryingSubmitter {
  #lastResultAt = performance.now()
  /** The reason why sending has stopped. Items that were never sent get this error. */
  #stopReason: MusigError | undefined

  constructor(
    private readonly connection: ClusterConnection,
    private readonly settings: SubmitSettings,
  ) {}

  get isStopped(): boolean {
    return this.#stopReason !== undefined || this.settings.signal?.aborted === true
  }

  /** Checks that the cluster responds, and stops all sending if it does not. */
  async checkReachable(): Promise<void> {
    await this.connection.client.manifest().catch((error: unknown) => {
      this.#stopReason = asClusterError(error)
    })
    this.#lastResultAt = performance.now()
  }

  /** Lets a signer find the keys. Returns the signed transaction, or why there is none. */
  async prepare(content: Submission, turn: number): Promise<Transaction | Outcome> {
    const { client } = this.connection
    const unsent = { txId: null, to: this.#signerAt(turn) }
    try {
      const prepared = await this.#retry(() => client.prepare(content, { timeoutMs: this.settings.timeoutMs }))
      return prepared instanceof MusigError ? { ...unsent, error: prepared } : prepared
    } catch (error) {
      if (!(error instanceof MusigError) || (error.code !== 'REJECTED' && error.code !== 'BAD_INPUT')) throw error
      const result = { ...rejectedResult('', rejectionReason(error), false), definite: true }
      this.#lastResultAt = performance.now()
      if (isAboutExpiry(error)) this.#stopAfterExpiry()
      return { ...unsent, result }
    }
  }

  /**
   * Submits one transaction, with retries. `turn` is the transaction's index in the input.
   * `isRepeat` means that an earlier command may have sent it (CLIENT-10).
   */
  async submit(transaction: Transaction, turn: number, isRepeat: boolean): Promise<Outcome> {
    const { connection, settings } = this
    const { manifest, folder } = connection
    const [txId, to] = [transactionId(manifest.clusterId, transaction), this.#signerAt(turn)]
    let again = isRepeat
    const outcome = await this.#retry((timeoutMs, last) => {
      again ||= last?.definite === false
      // With fair order, naming a signer would keep the client from sending to all.
      const signer = manifest.order === 'fair' ? settings.to : last ? this.#signerAt(turn) : to
      return submitSigned(connection, transaction, { to: signer, wait: settings.wait, timeoutMs, again })
    })
    if (outcome instanceof MusigError) {
      const hidesEarlierAttempt = outcome.definite && again
      return {
        txId,
        to,
        error: hidesEarlierAttempt ? withLookupHint(explainUnknownOutcome(outcome, txId), txId, folder) : outcome,
      }
    }
    this.#lastResultAt = performance.now()
    if (!isRepeat && outcome.status === 'rejected' && outcome.reason?.includes(CLOCK_ADVICE)) this.#stopAfterExpiry()
    const { via = to, ...result } = outcome
    return { txId, to: via, result }
  }

  /** Returns the result of `attempt`, its last error, or the reason why it was never made. */
  async #retry<T>(attempt: (timeoutMs: number, last: MusigError | undefined) => Promise<T>): Promise<T | MusigError> {
    const { timeoutMs } = this.settings
    let last: MusigError | undefined
    for (let waitMs = timeoutMs * FIRST_TIMEOUT_FRACTION; !this.isStopped; waitMs = Math.min(timeoutMs, 2 * waitMs)) {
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
