/** Fetches the batches of several transactions from one node, and their times from all signers. */
import { MusigError } from '../../base/errors.js'
import type { BatchStatus } from '../../protocol/diagnostics/batch-description.js'
import type { BatchSource } from '../batch/fetch-diagrams.js'
import { numbersIn } from '../drawing/signer-numbers.js'
import { count } from '../drawing/terminal-formatting.js'
import { contentOf, summarizePayload } from '../report/report-data.js'
import type { TimelineReport } from '../timeline/build-timeline.js'
import { buildConcurrency, type Subject } from './build-concurrency.js'
import type { ConcurrencyData } from './concurrency-data.js'

/** The fields that this file uses from a node's response about a batch. */
interface BatchResponse {
  readonly batchId: string
  readonly keys: readonly string[]
  readonly status: BatchStatus
  readonly position: Readonly<Record<string, number>>
  readonly transactions: readonly { readonly txId: string; readonly transaction: unknown }[]
}

/** The interface for querying nodes. */
export interface ConcurrencySource extends Omit<BatchSource, 'client'> {
  readonly client: Pick<BatchSource['client'], 'timeline'> & { batch(id: string): Promise<BatchResponse> }
}

/** `ids` are prefixes of the ids of transactions or batches. Throws `NOT_FOUND` if one is in no known batch. */
export async function fetchConcurrency(source: ConcurrencySource, ids: readonly string[]): Promise<ConcurrencyData> {
  const { client, everyone, manifestOf } = source
  const found = await Promise.all(ids.map(async (id) => subjectOf(id, await client.batch(id))))
  const subjects = [...new Map(found.map((subject) => [subject.txId ?? subject.batchId, subject])).values()]
  const batchIds = [...new Set(subjects.map(({ batchId }) => batchId))]
  const timelines = new Map<string, (TimelineReport | null | undefined)[]>()
  await Promise.all(
    batchIds.map(async (id) => timelines.set(id, await everyone(manifestOf(), (from) => client.timeline(id, from)))),
  )
  const reports = numbersIn(source, undefined).map((signer, index) => ({
    signer,
    events: new Map(batchIds.map((id) => [id, timelines.get(id)?.[index]?.moments])),
  }))
  return buildConcurrency(subjects, reports, manifestOf().syncByzantineBound)
}

function subjectOf(id: string, { batchId, keys, status, position, transactions }: BatchResponse): Subject {
  const batch = { batchId, batchKeys: keys, position: status === 'executed' ? new Map(Object.entries(position)) : null }
  if (batchId.startsWith(id))
    return { ...batch, txId: null, index: 0, keys, summary: `batch of ${count(transactions.length, 'transaction')}` }
  const index = transactions.findIndex(({ txId }) => txId.startsWith(id))
  const { txId, transaction } = transactions[index] ?? {}
  const content = contentOf(transaction)
  if (txId === undefined || !content)
    throw new MusigError(
      'NOT_FOUND',
      `a node returned batch ${batchId} for ${id}, but that batch lacks the transaction`,
    )
  return { ...batch, txId, index, keys: content.deps, summary: summarizePayload(content) ?? 'empty transaction' }
}
