/**
 * Verifies the pages in a part of a streamed response, and reads the results of the request's
 * transactions from them (protocol/results.md, *Pages*).
 */
import type { Id } from '../../base/bytes.js'
import { parseJson } from '../../base/json-depth.js'
import type { PagedResults } from '../../protocol/contract/packed-results.js'
import type { Fact } from '../../protocol/results/facts.js'
import { PAGE_LIMITS, SAME_RECEIPT } from '../../protocol/results/receipt-pages.js'
import type { Endpoint } from '../connections/endpoints.js'
import {
  batchFactOf,
  checkUnverifiedReceipts,
  isCount,
  isId,
  isProved,
  isReceipt,
  readReportedFields,
  type Verification,
} from '../verifying/verify-results.js'
import type { PendingTransaction, SubmittedTransaction } from './pending-transaction.js'

/** The request to which a part responds. `via` is the index of the signer that received it. */
export interface SentRequest {
  sender: Endpoint
  via: number
  transactions: readonly PendingTransaction[]
  txIds: readonly Id[]
}

/** Where a row has each of its fields. The heights fill the rest of the row. */
const [INDEX, TX_ID, RECEIPT, HEIGHTS] = [0, 1, 2, 3]

/** Returns the result for each place of an untrusted part. Throws `FalseResponse`. */
export async function readPages(
  verification: Verification,
  { sender, via, transactions, txIds }: SentRequest,
  part: PagedResults,
  timeoutMs: number,
): Promise<[PendingTransaction, SubmittedTransaction][]> {
  const { nodes, verifier } = verification
  const report = (problem: string) => nodes.culprits.report(sender, problem)
  if (!isWellFormed(part, transactions.length)) throw report('malformed pages')
  const { places, shared, pages, batch, proof } = part
  const { batchId, epoch } = batch
  const facts = pages.map((text): Fact => ({ type: 'page', batchId, text }))
  const verified = await isProved(verifier, sender, [batchFactOf(batch), ...facts], proof, timeoutMs)
  const rows = rowsIn(pages)
  if (!rows) throw report('malformed pages')
  if (verified) nodes.session.recordProved(batch)
  const { path, ballot, score, votes, n, latencyMs, phases } = readReportedFields(shared)
  let at = 0
  const outcomes = places.map((place): [PendingTransaction, SubmittedTransaction] => {
    const [pending, txId] = isCount(place) ? [transactions[place], txIds[place]] : []
    if (!pending || !txId) throw report('a result that was not asked for')
    while (at < rows.length && rows[at]?.[TX_ID] !== txId) at++
    const row = rows[at]
    if (!row) throw report(`pages without the transaction ${txId}`)
    const keys = pending.transaction.deps
    const [index, receipt, position] = [row[INDEX], row[RECEIPT], positionIn(row, keys)]
    if (!isCount(index) || !isReceipt(receipt) || !position) throw report('a malformed result')
    if (verified) for (const key of keys) verifier.heights.record(key, { epoch, height: position[key] as number })
    const status = 'executed'
    const result: SubmittedTransaction = {
      txId,
      batchId,
      position,
      index,
      status,
      path,
      ballot,
      score,
      votes,
      receipt,
      latencyMs,
      phases,
      verified,
      via,
    }
    if (n !== undefined) result.n = n
    return [pending, result]
  })
  const unverified = verified ? [] : outcomes.map(([, result]) => result)
  checkUnverifiedReceipts(nodes, sender, unverified)
  return outcomes
}

/** Bounds the work for a part: each page is short, and has at least one of the places. */
function isWellFormed({ places, shared, pages, batch }: PagedResults, requested: number): boolean {
  return (
    Array.isArray(places) &&
    places.length <= requested &&
    Array.isArray(pages) &&
    pages.length <= places.length &&
    pages.every((text) => typeof text === 'string' && text.length <= PAGE_LIMITS.characters) &&
    isId(batch?.batchId) &&
    typeof shared === 'object' &&
    shared !== null
  )
}

/** Returns the rows of all pages, each with its own receipt, or undefined for a malformed page. */
function rowsIn(pages: readonly string[]): unknown[][] | undefined {
  const rows: unknown[][] = []
  for (const text of pages) {
    const page = parseOrUndefined(text)
    if (!Array.isArray(page)) return undefined
    let receipt: unknown
    for (const row of page) {
      if (!Array.isArray(row)) return undefined
      if (row[RECEIPT] === SAME_RECEIPT) row[RECEIPT] = receipt
      receipt = row[RECEIPT]
      rows.push(row)
    }
  }
  return rows
}

function parseOrUndefined(text: string): unknown {
  try {
    return parseJson(text)
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}

/**
 * Pairs the keys of a transaction with the heights in its row. A transaction without keys has no
 * position, because no page proves its receipt.
 */
function positionIn(row: readonly unknown[], keys: readonly string[]): Record<string, number> | undefined {
  if (keys.length === 0 || row.length !== HEIGHTS + keys.length) return undefined
  // A dictionary, because V8 would create a hidden class for each new set of names.
  const position: Record<string, number> = Object.create(null)
  for (let i = 0; i < keys.length; i++) {
    const height = row[HEIGHTS + i]
    if (!isCount(height)) return undefined
    position[keys[i] as string] = height
  }
  return Object.setPrototypeOf(position, Object.prototype)
}
