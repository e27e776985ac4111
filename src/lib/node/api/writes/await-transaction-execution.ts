/**
 * Tracks the requests that wait for transactions to be executed. A wait ends with the results, when
 * the client disconnects, or with an error that says whether the transaction may still be executed.
 */

import { setMaxListeners } from 'node:events'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { ReceiptText } from '../../../base/receipt-text.js'
import type { TransactionResult } from '../../../protocol/contract/transactions.js'
import type { Lease } from '../../../system/byte-budget.js'
import { rejectionFor } from '../reads/pruned-transactions.js'
import { type Executed, executedResults, type NodeState } from '../reads/response-builders.js'
import { type OpenResponse, unsentError } from '../send-json.js'
import { answerClientsOfHeldTransactions, heldError } from './answer-clients-of-held-transactions.js'

export interface WaitOptions {
  state: NodeState
  /**
   * Returns the error for a transaction that was not executed in time. `isDropped` means that this
   * node has dropped the transaction and will not propose it.
   */
  timeoutError: (txId: Id, timeoutMs: number, isDropped: boolean) => Promise<MusigError>
  /**
   * Drops the transactions that no client waits for any more, if that is still possible, and
   * returns their ids. Absent on a node that accepts no transactions.
   */
  drop?: (txIds: readonly Id[]) => ReadonlySet<Id>
  /**
   * Returns why this node has stopped executing, or undefined if it has not. Clients that need
   * current state must then use another signer.
   */
  staleReason?: () => string | undefined
  /** Returns the error of a node that has diverged, or undefined if it has not. */
  divergenceError?: () => MusigError | undefined
}

/** The result or the error of each transaction, by transaction id. */
export type Results = ReadonlyMap<Id, TransactionResult | MusigError>

/**
 * Waits for transactions to be executed, and resolves with their results. Transactions that were
 * already passed to `onExecuted` during the wait are not included.
 */
export type AwaitExecution = (
  txIds: readonly Id[],
  timeoutMs: number,
  onExecuted?: (executed: readonly Executed[]) => void,
) => Promise<Results>

export class ExecutionWaits {
  /** For each waiting request, the controller that ends its wait. */
  readonly #waits = new Map<OpenResponse, AbortController>()
  readonly #stopAnsweringHeld: () => void
  #isClosed = false

  constructor(private readonly options: WaitOptions) {
    this.#stopAnsweringHeld = answerClientsOfHeldTransactions(options.state.executor)
  }

  /** Ends all current waits. */
  end(): void {
    for (const wait of this.#waits.values()) wait.abort()
  }

  /** Ends the wait of one request. Its unexecuted transactions get an error with this reason. */
  revoke(response: OpenResponse, reason: string): void {
    this.#waits.get(response)?.abort(reason)
  }

  /** Ends all current waits, and makes future waits end immediately. */
  close(): void {
    this.#isClosed = true
    this.#stopAnsweringHeld()
    this.end()
  }

  /** Returns a function that waits for executions for as long as the client stays connected. */
  waiterFor(response: OpenResponse, lease: Lease): AwaitExecution {
    // Each request has its own signal, because Node.js would never free combined signals.
    const controller = new AbortController()
    const { signal } = controller
    // Each slice of a submission waits by itself.
    setMaxListeners(0, signal)
    // A response that has already closed would never end its wait.
    if (this.#isClosed || response.destroyed) controller.abort()
    else this.#waits.set(response, controller)
    response.once('close', () => {
      this.#waits.delete(response)
      // A finished response has no wait to end, and aborting would needlessly build a stack trace.
      if (!response.writableFinished) controller.abort()
    })
    return async (txIds, timeoutMs, onExecuted) => {
      const { state } = this.options
      const { executor } = state
      let reported = 0
      const onProgress = (finished: readonly Id[]) => {
        try {
          const executed = this.#executedAmong(finished, lease)
          reported += executed.length
          onExecuted?.(executed)
        } catch (error) {
          if (!(error instanceof MusigError) || error.code !== 'BUSY') throw error
          // A streamed response has begun, so it cannot report an error.
          response.destroy()
        }
      }
      await executor.waiting.wait(txIds, timeoutMs, signal, onExecuted && onProgress)
      if (reported === txIds.length) return new Map()
      const unexecuted = txIds.filter((txId) => !executor.isExecuted(txId))
      const dropped = this.options.drop?.(unexecuted)
      const errors = await Promise.all(
        unexecuted.map(
          async (txId) =>
            [txId, await this.#notExecutedError(txId, timeoutMs, dropped?.has(txId) === true, signal)] as const,
        ),
      )
      try {
        const executed = onExecuted ? [] : this.#executedAmong(txIds, lease)
        return new Map<Id, TransactionResult | MusigError>([...executedResults(state, executed), ...errors])
      } catch (error) {
        throw unsentError(response.req, error)
      }
    }
  }

  /** Returns the executed ones of these transactions, and counts their long receipts. */
  #executedAmong(txIds: readonly Id[], lease: Lease): Executed[] {
    const executed: Executed[] = []
    for (const txId of txIds) {
      const outcome = this.options.state.executor.outcome(txId)
      if (!outcome) continue
      const length = ReceiptText.packedLengthOf(outcome.receipt)
      if (length > 0) lease.reserve(length)
      executed.push({ txId, outcome })
    }
    return executed
  }

  /**
   * Returns the error for a transaction whose wait ended before execution: `REJECTED` if it is
   * invalid; `UNREACHABLE` if this node is stopping, has stopped executing or has revoked the
   * client's access; `MACHINE_FAILED` if it is held; and otherwise the timeout error.
   */
  async #notExecutedError(txId: Id, timeoutMs: number, isDropped: boolean, signal: AbortSignal): Promise<MusigError> {
    const rejection = this.options.state.executor.waiting.rejectionOf(txId)
    if (rejection) return rejectionFor(rejection)
    const stale = this.options.staleReason?.()
    const revoked = typeof signal.reason === 'string' ? signal.reason : undefined
    const cause = (revoked ?? stale) === undefined ? this.options.divergenceError?.() : undefined
    const ending = revoked ?? stale ?? cause?.message ?? (this.#isClosed ? 'the node is stopping' : undefined)
    if (ending === undefined)
      return heldError(this.options.state.executor, txId) ?? this.options.timeoutError(txId, timeoutMs, isDropped)
    return new MusigError('UNREACHABLE', isDropped ? ending : `${ending}; ${unknownOutcomeAdvice(txId)}`, {
      cause,
      isMaybe: !isDropped,
    })
  }
}

/**
 * Returns the advice for a transaction whose outcome is unknown. Clients search this text
 * (`parsed-messages.ts`), so it must not be reworded.
 */
export function unknownOutcomeAdvice(txId: Id): string {
  return `it may have happened: ask again with tx show ${txId}`
}
