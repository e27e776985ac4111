/**
 * Decides which transactions of a client may go to the protocol core. A signer refuses new
 * transactions while its execution is halted or lags too far, and those that the application's
 * `check` rejects. Reconfigurations always pass, because they may be what ends a halt.
 */

import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CallerSignal } from '../../../system/caller.js'
import type { ExecutionQueue } from '../../execution/execution-queue.js'
import { haltError } from '../../execution/halt.js'
import type { User } from '../admission/user.js'
import { recordRejection } from '../reads/pruned-transactions.js'
import type { NodeState } from '../reads/response-builders.js'
import { chargeTransactions } from '../users/user-transactions.js'

/** How long a client should wait before it retries at a signer that lags, in milliseconds. */
const RETRY_AFTER_MS = 250
/**
 * A longer backlog means that other signers went on accepting transactions, so they are faster. The
 * error then names no delay, which makes a client try another signer.
 */
const MAX_SHARED_BACKLOG = 256

/** Returns the error for all new transactions, or undefined if execution keeps up. */
export function whyClosed(queue: ExecutionQueue): MusigError | undefined {
  if (queue.isHalted) {
    const { halt } = queue
    return haltError(halt.blocked === null ? 'MACHINE_FAILED' : 'BUSY', 'this signer accepts no transactions', halt)
  }
  if (!queue.isFull) return undefined
  return new MusigError(
    'BUSY',
    `this signer cannot accept more transactions at the moment: its state machine is ${queue.lag} batches behind the order; try again later`,
    { afterMs: queue.backlogSize <= MAX_SHARED_BACKLOG ? RETRY_AFTER_MS : undefined },
  )
}

/** Checks that find no room, or whose client is gone, refuse their transactions. */
const refusalIn = (signal: AbortSignal) => (error: unknown) => {
  if (error instanceof MusigError && (error.code === 'BUSY' || error === signal.reason)) return error
  throw error
}

/** A transaction that is queued or in a batch may be executed, so its client needs the result. */
export function isKnown({ executor, journal }: Pick<NodeState, 'executor' | 'journal'>, txId: Id): boolean {
  return journal.hasExecuted(txId) || executor.isExecuted(txId) || executor.waiting.batchOf(txId) !== undefined
}

/** Returns the errors of the refused transactions, by their indexes. */
export async function refusalsOf(
  { executor, journal }: Pick<NodeState, 'executor' | 'journal'>,
  transactions: readonly Transaction[],
  txIds: readonly Id[],
  signal: CallerSignal,
  user?: User,
): Promise<Map<number, MusigError>> {
  const { queue, runtime } = executor
  const refusals = user
    ? chargeTransactions(user, txIds, transactions, (txId) => isKnown({ executor, journal }, txId))
    : new Map<number, MusigError>()
  const indexes = [...transactions.keys()].filter(
    (index) => !refusals.has(index) && !isReconfiguration(transactions[index]?.deps ?? []),
  )
  const refuse = (index: number, errorOf: (txId: Id) => MusigError) => {
    const txId = txIds[index] ?? ''
    if (!isKnown({ executor, journal }, txId)) refusals.set(index, errorOf(txId))
  }
  const checked = indexes.map((index) => transactions[index] as Transaction)
  const reasons = whyClosed(queue) ?? (await runtime.check(checked, signal).catch(refusalIn(signal)))
  if (reasons instanceof MusigError) {
    for (const index of indexes) refuse(index, () => reasons)
    return refusals
  }
  reasons.forEach((reason, at) => {
    const index = indexes[at] ?? 0
    if (reason === undefined) return
    refuse(index, (txId) => recordRejection({ executor, journal }, { txId, reason }, checked[at]?.expiry))
  })
  return refusals
}
