/**
 * Packs the results of many transactions into one compact response: one row for each transaction,
 * with the fields that a batch's transactions share stored once. This is less than half the size of
 * one JSON object for each transaction, which consists mostly of field names.
 * `response-builders.ts` builds the results.
 */
import type { Proof } from '../results/proof.js'
import type { ProvedBatch } from './proofs.js'
import type { TransactionResult } from './transactions.js'

/**
 * One packed result. `position` alternates keys and their heights. `shared` and `receipt` are
 * indexes into the lists `shared` and `receipts` of `PackedResults`.
 */
type Row = [txId: string, shared: number, position: (string | number)[], index: number | null, receipt: number]
type SharedFields = Pick<
  TransactionResult,
  'batchId' | 'status' | 'path' | 'ballot' | 'score' | 'votes' | 'n' | 'latencyMs' | 'phases'
>

/**
 * Results in the order of the request. Executed transactions are packed as rows; errors and other
 * results are left unchanged.
 */
export interface PackedResults {
  results: (Row | object)[]
  shared: SharedFields[]
  receipts: TransactionResult['receipt'][]
}

export function packResults(results: readonly object[]): PackedResults {
  const shared: SharedFields[] = []
  const receipts: TransactionResult['receipt'][] = []
  const packed = results.map((result) => {
    if (!('status' in result) || result.status !== 'executed') return result
    const { txId, batchId, position, index, status, path, ballot, score, votes, n, receipt, latencyMs, phases } =
      result as TransactionResult
    // Compare only with the previous entry: transactions of one batch are usually adjacent, and a
    // state machine may return the same receipt many times in a row.
    const last = shared.at(-1)
    if (last?.batchId !== batchId || last.latencyMs !== latencyMs)
      shared.push({ batchId, status, path, ballot, score, votes, ...(n !== undefined && { n }), latencyMs, phases })
    if (receipts.length === 0 || receipts.at(-1) !== receipt) receipts.push(receipt)
    const heights: Row[2] = []
    for (const key in position) heights.push(key, position[key] ?? 0)
    const row: Row = [txId, shared.length - 1, heights, index, receipts.length - 1]
    return row
  })
  return { results: packed, shared, receipts }
}

/** One part of a streamed response: the results of some of the request's transactions. */
export interface StreamedResults extends PackedResults {
  /** For each result, the index of its transaction in the request. */
  places: number[]
}

/**
 * With `pages`, a part that has the results of executed transactions of one batch as the text of
 * their pages (protocol/results.md, *Pages*).
 */
export interface PagedResults {
  /** The index of each transaction in the request, in the order of the batch. */
  places: number[]
  /** The fields that no proof covers. `latencyMs` is that of the first transaction. */
  shared: SharedFields
  pages: string[]
  batch: ProvedBatch
  /** Its tree numbers the batch 0, and then the pages. */
  proof: Proof
}

/** Reverses `packResults`, and adds to each result the index `via` of the signer that sent it. */
export function unpackResults({ results, shared, receipts }: PackedResults, via: number): object[] {
  return results.map((result) => {
    if (!Array.isArray(result)) return { ...result, via }
    const [txId, sharedIndex, heights, index, receipt] = result as Row
    const { batchId, status, path, ballot, score, votes, n, latencyMs, phases } = shared[sharedIndex] as SharedFields
    // A dictionary, because V8 would create a hidden class for each new set of names.
    const position: Record<string, number> = Object.create(null)
    if (!Array.isArray(heights)) throw new TypeError('a packed position is not a list')
    for (let i = 0; i < heights.length; i += 2) position[String(heights[i])] = heights[i + 1] as number
    Object.setPrototypeOf(position, Object.prototype)
    const unpacked: TransactionResult & { via: number } = {
      txId,
      batchId,
      position,
      index,
      status,
      path,
      ballot,
      score,
      votes,
      receipt: receipts[receipt] ?? null,
      latencyMs,
      phases,
      via,
    }
    if (n !== undefined) unpacked.n = n
    return unpacked
  })
}
