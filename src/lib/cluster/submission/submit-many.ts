/**
 * Submits many transactions to a cluster concurrently. Each transaction is retried, unchanged, for
 * as long as any transaction gets a result, so that a slow or restarting cluster executes them all.
 * Once results stop arriving, nothing more is sent, and each transaction without a result is
 * reported with its last error.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import { explainUnknownOutcome } from '../../client/submitting/unknown-outcome.js'
import { rejectionIn } from '../../contract/rejection.js'
import { type Transaction, transactionId } from '../../core/model/transaction.js'
import { type ClusterConnection, withCluster } from '../open-cluster-client.js'
import { findCurrentMachine } from './find-current-machine.js'
import {
  createTransactionSigner,
  isAccepted,
  type SubmitResult,
  type SubmitSettings,
  submitSigned,
  type TransactionInput,
  withLookupHint,
} from './submit-one.js'
import { type RetryFile, toRetryLine } from './unfinished-transactions-file.js'

/** One item of the input to submit. */
interface InputItem {
  /** The item's line number in the input. */
  line: number
  /** The keys and payload of a new transaction, or a complete signed transaction. */
  content: TransactionInput | Transaction
  /** The JSON from which a new transaction with the same content can be made. */
  json: unknown
}

/** The outcome for one transaction: a result, or the reason why there is none. */
export interface SubmitOutcome {
  line: number
  txId: string
  /** The signer that responded or, without a response, the first signer that was tried. */
  to: number
  result?: SubmitResult
  /**
   * If the error is definite, the transaction will never be executed. Otherwise it may be.
   */
  error?: MusigError
}

export interface SubmitManyOptions {
  /** Parses the input items for a cluster that runs the given state machine. */
  contentsOf: (machine: string) => readonly InputItem[]
  /** Called when an item is finished. `total` is the number of items in the input. */
  done: (sent: SubmitOutcome, total: number) => void
  /** The file for items that must be submitted again. */
  rest?: RetryFile | undefined
}

/** The maximum number of transactions in flight. */
const MAX_IN_FLIGHT = 256
/**
 * The timeout of the first attempt, as a fraction of the overall timeout. It doubles with each
 * retry, up to the overall timeout.
 */
const FIRST_TIMEOUT_FRACTION = 1 / 4
/** The pause before a retry, as a fraction of that attempt's timeout. */
const RETRY_PAUSE_FRACTION = 1 / 50

/**
 * Submits many items concurrently to the signer that default clients currently use, unless `to`
 * names another signer. Sending stops when no result has arrived for `timeoutMs`. Returns the
 * outcomes in input order, without the items that were never sent because the signal aborted.
 */
export function submitMany(
  sending: SubmitSettings,
  { contentsOf, done, rest }: SubmitManyOptions,
): Promise<SubmitOutcome[]> {
  return withCluster(sending, async (connection) => {
    const items = contentsOf(await findCurrentMachine(connection))
    const make = await createTransactionSigner(connection, sending)
    const transactions: Transaction[] = []
    const transactionOf = (index: number): Transaction => {
      const { content } = items[index] ?? { content: { deps: [], payload: new Uint8Array() } }
      transactions[index] ??= 'nonce' in content ? content : make(content)
      return transactions[index]
    }
    await rest?.write(items.map((_, index) => toRetryLine(transactionOf(index))))
    const submitter = new RetryingSubmitter(connection, sending)
    await submitter.checkReachable()
    const all: SubmitOutcome[] = []
    let next = 0
    const work = async () => {
      while (next < items.length && !sending.signal?.aborted) {
        const index = next++
        const transaction = transactionOf(index)
        const isRepeat = transaction === items[index]?.content
        const sent = { line: items[index]?.line ?? 0, ...(await submitter.submit(transaction, index, isRepeat)) }
        all.push(sent)
        done(sent, items.length)
      }
    }
    await Promise.all(Array.from({ length: Math.min(MAX_IN_FLIGHT, items.length) }, work))
    const ends = new Map(all.map((sent) => [sent.line, sent]))
    // If nothing was sent, the user can submit the whole input again.
    const isUntouched = !rest?.isSource && all.every(({ error }) => error?.definite)
    await rest?.write(
      isUntouched
        ? []
        : items.flatMap(({ line, json }, i) =>
            retryLinesFor(ends.get(line), json, () => toRetryLine(transactionOf(i))),
          ),
    )
    return all.sort((a, b) => a.line - b.line)
  })
}

/**
 * Returns an item's lines in the retry file: none if the transaction succeeded, the input for a new
 * transaction if it was rejected or failed, and the identical transaction if its outcome is
 * unknown. That includes a rejection that is not definite (CLIENT-10).
 */
function retryLinesFor(sent: SubmitOutcome | undefined, json: unknown, same: () => object): unknown[] {
  if (!sent?.result || sent.result.definite === false) return [same()]
  return isAccepted(sent.result) ? [] : [json]
}

/**
 * Submits and retries transactions until each has a result, or until the cluster stops producing
 * results.
 */
class RetryingSubmitter {
  readonly #connection: ClusterConnection
  readonly #options: SubmitSettings
  /** The time at which the last result arrived. */
  #lastResultAt = performance.now()
  /** The reason why sending has stopped. Items that were never sent get this error. */
  #stopReason: MusigError | undefined

  constructor(connection: ClusterConnection, sending: SubmitSettings) {
    this.#connection = connection
    this.#options = sending
  }

  /** Checks that the cluster responds, and stops all sending if it does not. */
  async checkReachable(): Promise<void> {
    await this.#connection.client.manifest().catch((error: unknown) => {
      this.#stopReason = asClusterError(error)
    })
    this.#lastResultAt = performance.now()
  }

  /**
   * Submits one transaction, with retries. `turn` is the transaction's index in the input.
   * `isRepeat` means that an earlier command may have sent it (CLIENT-10).
   */
  async submit(transaction: Transaction, turn: number, isRepeat: boolean): Promise<Omit<SubmitOutcome, 'line'>> {
    const { wait, timeoutMs, signal } = this.#options
    const to = this.#signerAt(turn)
    const { manifest, folder } = this.#connection
    const txId = transactionId(manifest.clusterId, transaction)
    let last: MusigError | undefined
    for (
      let waitMs = timeoutMs * FIRST_TIMEOUT_FRACTION;
      !this.#stopReason && !signal?.aborted;
      waitMs = Math.min(timeoutMs, 2 * waitMs)
    ) {
      if (last) await sleep(waitMs * RETRY_PAUSE_FRACTION)
      const isLast = last !== undefined
      try {
        const again = isRepeat || (last !== undefined && !last.definite)
        const result = await submitSigned(this.#connection, transaction, {
          // With fair order, naming a signer would keep the client from sending to all.
          to: manifest.order === 'fair' ? this.#options.to : last ? this.#signerAt(turn) : to,
          wait,
          timeoutMs: waitMs,
          again,
        })
        this.#lastResultAt = performance.now()
        const { via = to, ...known } = result
        return { txId, to: via, result: known }
      } catch (error) {
        last = asClusterError(error)
      }
      // No retry can tell more, and waiting for one would keep the other items from being sent.
      if (rejectionIn(last)?.kind === 'pruned') break
      if (isLast && performance.now() - this.#lastResultAt >= timeoutMs)
        this.#stopReason ??= new MusigError(
          'UNREACHABLE',
          `not sent, because no earlier transaction got a result within ${timeoutMs} ms`,
        )
    }
    const error = last ?? this.#stopReason
    if (error?.definite && isRepeat)
      return { txId, to, error: withLookupHint(explainUnknownOutcome(error, txId), txId, folder) }
    return error ? { txId, to, error } : { txId, to }
  }

  #signerAt(turn: number): number {
    const { client, manifest } = this.#connection
    const { to } = this.#options
    return to === 'any' ? turn % manifest.n : (to ?? client.presentSigner)
  }
}

/** Returns the error if it means that the cluster is unavailable. Rethrows any other error. */
function asClusterError(error: unknown): MusigError {
  if (!(error instanceof MusigError) || error.exitCode !== 3) throw error
  return error
}
