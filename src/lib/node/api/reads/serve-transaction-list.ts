/** Serves `GET /api/transactions`: pages of the latest transactions, and searches among them. */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt, idPrefix } from '../../../base/normalize-user-input.js'
import { keyFilter } from '../../../protocol/contract/key-filter.js'
import type { TransactionPage, TransactionResult } from '../../../protocol/contract/transactions.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import { createSerialQueue, type SerialQueue } from '../../../system/serial-queue.js'
import { API_LIMITS } from '../request-validation.js'
import { wholeNumber } from '../url-parameters.js'
import { findTransactionId } from './pruned-transactions.js'
import {
  findTransaction,
  latestOnKey,
  type NodeState,
  transactionResponse,
  withContent,
  withTimerEffect,
} from './response-builders.js'

/** How many ids are taken from the history at once. */
const IDS_PER_STEP = 100
/** How long a search runs before it lets the node do other work, in milliseconds. */
const SLICE_MS = 5

/** Each node's queue of searches. One runs at a time, so that many cannot delay votes. */
const searchQueues = new WeakMap<NodeState['executor'], SerialQueue>()

/**
 * Lists the transactions that `limit`, `before`, `key`, `prefix` and `client` select. A search ends
 * early if `isAbandoned` says that its client is gone.
 */
export async function listTransactions(
  state: NodeState,
  url: URL,
  isAbandoned: () => boolean,
): Promise<TransactionPage> {
  const limit = wholeNumber(url, 'limit', 20, Number.POSITIVE_INFINITY)
  if (limit > API_LIMITS.listed)
    throw new MusigError(
      'BAD_INPUT',
      `limit=${limit} is more than ${API_LIMITS.listed}; request further pages with before=ID`,
    )
  const typed = url.searchParams.get('before')
  const prefix = typed === null ? undefined : idPrefix(typed, 'transaction')
  const before = prefix && findTransactionId(state, prefix)
  const key = url.searchParams.get('key')
  const latest = (count: number, end: Id | undefined) => latestIds(state, key, count, end)
  const describe = (txId: Id) => {
    const result = transactionResponse(state, txId)
    if (url.searchParams.has('brief')) return result
    return withContent(state, withTimerEffect(state, result), API_LIMITS.listedPayloadBytes)
  }
  const isWanted = searchOf(url)
  const list = (): TransactionPage => {
    const txIds = latest(limit + 1, before)
    return {
      transactions: txIds.slice(0, limit).map(describe),
      next: (txIds.length > limit && txIds[limit - 1]) || null,
    }
  }
  const page = isWanted
    ? await inTurn(state, () => search(state, { limit, before, latest, isWanted, describe, isAbandoned }))
    : list()
  // A receipt outlives its batch, but only the batch has the keys and the sender.
  const needsBatches = key !== null || isWanted !== undefined
  const hasPruned = state.executor.hasDiscardedOutcomes || (needsBatches && state.journal.pruned > 0)
  return page.next === null && hasPruned ? { ...page, isCutByPruning: true } : page
}

function latestIds(state: NodeState, key: string | null, limit: number, before: Id | undefined): Id[] {
  const { executor } = state
  if (key !== null) return latestOnKey(state, key, limit, before)
  if (before === undefined) return executor.latest(limit)
  const position = executor.positionOf(before)
  if (position === undefined && executor.previousOutcomes?.has(before)) return []
  // If `before` is a pending transaction, all executed transactions come before it.
  return executor.latest(limit, position ?? Number.POSITIVE_INFINITY)
}

/** Returns the test that the parameters `prefix` and `client` ask for, if there are any. */
function searchOf({ searchParams }: URL): ((transaction: Transaction) => boolean) | undefined {
  const hasPrefix = keyFilter([], searchParams.getAll('prefix'))
  const sender = searchParams.get('client')?.toLowerCase()
  if (sender !== undefined && !/^[0-9a-f]{6,64}$/.test(sender))
    throw new MusigError(
      'BAD_INPUT',
      `client=${excerpt(sender)} is not a public key; give its first 6 to 64 hex digits`,
    )
  if (!hasPrefix && sender === undefined) return undefined
  return ({ deps, client }) =>
    (hasPrefix?.(deps) ?? true) && (sender === undefined || (client !== null && toHex(client).startsWith(sender)))
}

interface Search {
  limit: number
  before: Id | undefined
  latest: (count: number, before: Id | undefined) => Id[]
  isWanted: (transaction: Transaction) => boolean
  describe: (txId: Id) => TransactionResult
  isAbandoned: () => boolean
}

/** Runs a search after all earlier ones, and lets the node do other work in between. */
function inTurn({ executor }: NodeState, run: () => Promise<TransactionPage>): Promise<TransactionPage> {
  const enqueue = searchQueues.get(executor) ?? createSerialQueue()
  searchQueues.set(executor, enqueue)
  return enqueue(() => yieldToEventLoop().then(run))
}

/**
 * Reads the history backwards, because no index covers senders or prefixes. Stops when the page is
 * full, at the limit of one request, or at the first transaction whose batch is pruned.
 */
async function search(state: NodeState, { limit, before, latest, isWanted, describe, isAbandoned }: Search) {
  const found = new Map<Id, TransactionResult>()
  const page = (next: Id | undefined): TransactionPage => ({ transactions: [...found.values()], next: next ?? null })
  let [last, examined, sliceStart] = [before, 0, performance.now()]
  for (let txIds = latest(IDS_PER_STEP, last); txIds.length > 0; txIds = latest(IDS_PER_STEP, last))
    for (const txId of txIds) {
      if (found.size >= limit || examined++ >= API_LIMITS.searched || isAbandoned()) return page(last)
      const { transaction } = findTransaction(state, txId) ?? {}
      if (!transaction && state.executor.isExecuted(txId)) return page(undefined)
      if (transaction && isWanted(transaction)) found.set(txId, describe(txId))
      last = txId
      if (performance.now() - sliceStart < SLICE_MS) continue
      await yieldToEventLoop()
      sliceStart = performance.now()
    }
  return page(undefined)
}
