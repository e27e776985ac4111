/**
 * Fetches the data for a report from a running cluster: each transaction's payload, an explanation
 * of its position, and the diagrams of its batch. Nodes are queried as in
 * `fetch-diagrams.ts`.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import { ArrivalTimesFetcher } from '../arrivals/fetch-arrival-times.js'
import { type AskedBatch, DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import {
  type BatchFacts,
  type BatchInEpoch,
  type BatchSource,
  explainTransaction,
  fetchBatchFacts,
  fetchDiagrams,
  signerFindings,
} from '../batch/fetch-diagrams.js'
import type { VerificationContext } from '../verification/verify-batch-signatures.js'
import { type TransactionData, withThresholds } from './format-transaction.js'
import {
  contentOf,
  type ReportBatch,
  type ReportData,
  type ReportTransaction,
  summarizePayload,
  type TransactionContent,
} from './report-data.js'

/** A neighbouring batch is fetched for its label only if it has at most this many transactions. */
const MAX_TRANSACTIONS_FOR_LABEL = 64

/** The node to query. Undefined means any signer. */
type From = Parameters<typeof fetchBatchFacts>[2]

/** The interface for querying nodes, extended by a query to a batch's root signer. */
export interface ReportSource extends BatchSource {
  rootView(batchId: string): Promise<BatchInEpoch>
}

/**
 * Fetches transactions and their batches, each batch once. Batches are fetched sequentially, to
 * limit the load on the cluster. If a batch is unavailable, the report shows the reason in its
 * place.
 */
export async function fetchReport(
  source: ReportSource,
  verifier: Omit<VerificationContext, 'manifest'> & { readonly ed25519: Ed25519 },
  results: readonly TransactionData[],
  from: From,
): Promise<Pick<ReportData, 'transactions' | 'batches'>> {
  const batches: ReportBatch[] = []
  const contents = new Map<string, TransactionContent | undefined>()
  for (const batchId of new Set(results.flatMap(({ batchId }) => batchId ?? []))) {
    const [requested, ...others] = results.filter((result) => result.batchId === batchId)
    const txId = others.length === 0 ? requested?.txId : undefined
    const pictures = await orReason(async () => fetchDiagrams(source, verifier, await source.rootView(batchId), from))
    const read = async (id: string) => {
      const response = await orReason(() => source.client.batch(id, { from }))
      for (const one of typeof response === 'string' ? [] : response.transactions)
        contents.set(one.txId, contentOf(one.transaction))
    }
    await read(batchId)
    if (typeof pictures === 'string') {
      batches.push({ batchId, pictures })
      continue
    }
    const { order } = pictures
    for (const { id, transactions } of order.batches.slice(0, DIAGRAM_LIMITS.batches))
      if (transactions && transactions.count <= MAX_TRANSACTIONS_FOR_LABEL && !contents.has(transactions.first ?? ''))
        await read(id)
    batches.push({ batchId, pictures: { ...pictures, order: withPayloadLabels(order, contents, { batchId, txId }) } })
  }
  const transactions: ReportTransaction[] = []
  const batchFacts = new Map<string | null, BatchFacts | string>()
  const arrivalTimes = new ArrivalTimesFetcher(source, verifier.ed25519, from)
  for (const data of results) {
    const { batchId } = data
    const pictures = batches.find((batch) => batch.batchId === batchId)?.pictures
    const order = typeof pictures === 'string' ? undefined : pictures?.order
    const known = batchFacts.get(batchId) ?? (await orReason(() => fetchBatchFacts(source, data, from, order)))
    batchFacts.set(batchId, known)
    const times = await orReason(() => arrivalTimes.fetch(data))
    const why =
      typeof times === 'string' ? times : typeof known === 'string' ? known : explainTransaction(known, data, times)
    transactions.push({
      data: withThresholds(data, source.manifestOf()),
      why: typeof why === 'string' ? { sentence: why, details: [] } : why,
      content: contents.get(data.txId),
      ...(times &&
        typeof times !== 'string' && {
          arrivals: { ...times, ...signerFindings(source, { ...times.transaction, epoch: times.epoch }) },
        }),
    })
  }
  return { transactions, batches }
}

/**
 * Labels each batch of an order with a summary of its first transaction. The requested batch is
 * labelled with the requested transaction.
 */
function withPayloadLabels(
  order: OrderData,
  contents: ReadonlyMap<string, TransactionContent | undefined>,
  requested: AskedBatch,
): OrderData {
  const batches = order.batches.map((batch) => {
    const { transactions } = batch
    const content = contents.get(
      (batch.id === requested.batchId ? requested.txId : undefined) ?? transactions?.first ?? '',
    )
    return transactions && content
      ? { ...batch, transactions: { ...transactions, says: summarizePayload(content) } }
      : batch
  })
  return { ...order, batches, asked: requested }
}

/**
 * Returns the response, or the reason why the request failed. A batch that was pruned, or that the
 * queried node lacks, therefore does not abort the report.
 */
async function orReason<T>(query: () => Promise<T>): Promise<T | string> {
  try {
    return await query()
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return `Not available: ${error.message}.`
    throw error
  }
}
