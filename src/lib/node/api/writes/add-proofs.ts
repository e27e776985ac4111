/** Adds proofs to the responses about executed transactions (api.md, *Proofs*). */
import type { Id } from '../../../base/bytes.js'
import type { PagedResults } from '../../../protocol/contract/packed-results.js'
import type { ProvedBatch, ReceiptProofFields } from '../../../protocol/contract/proofs.js'
import type { TransactionResult } from '../../../protocol/contract/transactions.js'
import type { BatchFact } from '../../../protocol/results/facts.js'
import type { OwnPage } from '../../../protocol/results/receipt-pages.js'
import type { FactAddress, ResultCertificate } from '../../../protocol/results/result-certificate.js'
import type { NodeResults } from '../../replica/results/node-results.js'

/** The part of a node that obtains result certificates. */
export type Certifier = Pick<NodeResults, 'certify'>

/** Whether a request asks for proofs. */
export function wantsProof({ searchParams }: URL): boolean {
  return searchParams.has('prove')
}

/** Whether a result or error is that of an executed transaction. */
export function isExecuted(document: object): document is TransactionResult {
  return 'status' in document && document.status === 'executed'
}

/** Returns the fields that prove the executed ones among these results, if there are any. */
export async function proveResults(
  certifier: Certifier,
  documents: readonly object[],
): Promise<ReceiptProofFields | undefined> {
  const receipts: FactAddress[] = []
  const batchIds = new Set<Id>()
  for (const { batchId, index, ballot } of documents.filter(isExecuted)) {
    // The result from a pruned batch has no ballot. Its position covers all keys of the batch, so a
    // certificate that is still cached would not prove it.
    if (batchId === null || index === null || ballot === null)
      return unproved('this node no longer has the batch of a transaction')
    receipts.push({ type: 'receipt', batchId, index })
    batchIds.add(batchId)
  }
  if (receipts.length === 0) return undefined
  const subjects = [...batchIds].map((batchId) => ({ type: 'receipts' as const, batchId }))
  const certificate = await certifier.certify(subjects)
  if (typeof certificate === 'string') return unproved(certificate)
  const batches = subjects.map((subject) => certificate.factsOf(subject)?.[0] as BatchFact)
  return { batches: batches.map(provedBatch), proof: certificate.prove([...batches, ...receipts]) }
}

/**
 * Returns the pages that contain these indexes of a batch, with their proof. Returns
 * undefined unless the certificate covers the pages of the batch.
 */
export function provePages(
  certificate: ResultCertificate,
  batchId: Id,
  indexes: readonly number[],
): Pick<PagedResults, 'pages' | 'batch' | 'proof'> | undefined {
  const facts = certificate.factsOf({ type: 'pages', batchId })
  if (!facts) return undefined
  const [batch, ...all] = facts as [BatchFact, ...OwnPage[]]
  const pages = all.filter(({ first, last }) => indexes.some((index) => index >= first && index <= last))
  return {
    pages: pages.map(({ text }) => text),
    batch: provedBatch(batch),
    proof: certificate.prove([batch, ...pages]),
  }
}

function unproved(reason: string): ReceiptProofFields {
  return { batches: [], proof: null, unproved: reason }
}

function provedBatch({ batchId, epoch, rootSigner, sequence, receipts }: BatchFact): ProvedBatch {
  return { batchId, epoch, initiator: rootSigner, sequence, receipts }
}
