/**
 * Reads the transaction results in a node's response without trusting their form, and verifies the
 * proof that comes with them (api.md, *Proofs of receipts*).
 */
import type { Id } from '../../base/bytes.js'
import type { ProvedBatch, ReceiptProofFields } from '../../protocol/contract/proofs.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import { type Fact, isHashedExactly, type ReceiptFact } from '../../protocol/results/facts.js'
import { FalseResponse, Unproved } from '../connections/culprits.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import type { ResultVerifier } from './result-verifier.js'
import { verifyContent } from './verify-content.js'

/**
 * A transaction's result as a client returns it. If `verified` is true, more signers than may be
 * Byzantine vouch for `txId`, `status`, `receipt`, `batchId`, `index` and `position`, and the
 * client has checked `keys`, `client`, `nonce`, `expiry` and the payload against `txId`. All other
 * fields, including `time`, are always the report of one node.
 */
export type ClientResult = TransactionResult & { verified: boolean }

/** What verifying results needs. */
export interface Verification {
  nodes: NodeConnections
  verifier: ResultVerifier
}

const ID = /^[0-9a-f]{64}$/
const STATUSES: readonly unknown[] = ['executed', 'pending', 'committed', 'rejected']

/**
 * Returns an unverified result with only the documented fields. `prefix` is the id that was asked
 * about, or its beginning. Throws `FalseResponse` if no honest node sends this result.
 */
export function readResult(
  { nodes, verifier }: Verification,
  sender: Endpoint,
  json: object,
  prefix: string,
): ClientResult {
  const claimed = json as TransactionResult
  const problem = validateResult(claimed, prefix)
  if (problem !== undefined) throw nodes.culprits.report(sender, problem)
  const { txId, batchId, position, index, status, receipt } = claimed
  const { path, ballot, score, votes, n, latencyMs, phases } = readReportedFields(claimed)
  const result: ClientResult = {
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
    verified: false,
  }
  if (n !== undefined) result.n = n
  if (status === 'rejected') result.reason = typeof claimed.reason === 'string' ? claimed.reason : ''
  // A rejected transaction may name a sender who never signed it.
  if (claimed.payload === undefined || status === 'rejected') return result
  const content = verifyContent(verifier.manifest.clusterId, claimed)
  if (!content) throw nodes.culprits.report(sender, `a sender, keys or payload that transaction ${txId} does not have`)
  const { time, timeMs, onlySetTimerAgain } = claimed
  if (typeof onlySetTimerAgain === 'boolean') result.onlySetTimerAgain = onlySetTimerAgain
  return { ...result, ...content, ...(isCount(time) && { time }), ...(isCount(timeMs) && { timeMs }) }
}

type ReportedFields = Pick<TransactionResult, 'path' | 'ballot' | 'score' | 'votes' | 'n' | 'latencyMs' | 'phases'>

/** Returns the fields of a result that no proof covers. A field of the wrong type is left empty. */
export function readReportedFields({ path, ballot, score, votes, n, latencyMs, phases }: ReportedFields) {
  return {
    path: path === 'fast' || path === 'slow' ? path : null,
    ballot: numberOrNull(ballot),
    score: numberOrNull(score),
    votes: numberOrNull(votes),
    n: typeof n === 'number' ? n : undefined,
    latencyMs: numberOrNull(latencyMs),
    phases: hasOnly(phases, Number.isFinite) ? phases : {},
  }
}

/** Whether an entry of an unverified list has the types that code which shows it relies on. */
export function isWellFormedEntry(entry: TransactionResult | null): boolean {
  const isOptionalText = (field: unknown) => typeof (field ?? '') === 'string'
  return (
    entry !== null &&
    isId(entry.txId) &&
    validateResult(entry, '') === undefined &&
    [entry.client, entry.payload].every(isOptionalText) &&
    [entry.time, entry.timeMs].every((time) => isCount(time ?? 0))
  )
}

function validateResult({ txId, batchId, position, index, status, receipt }: TransactionResult, prefix: string) {
  if (txId !== prefix && !(isId(txId) && txId.startsWith(prefix))) return 'a result of another transaction'
  const isWellFormed =
    STATUSES.includes(status) &&
    (batchId === null || isId(batchId)) &&
    (index === null || isCount(index)) &&
    hasOnly(position, isCount) &&
    (receipt === null || isReceipt(receipt))
  if (!isWellFormed) return 'a malformed result'
  if (status !== 'executed' && (receipt !== null || index !== null || hasKeys(position)))
    return `a receipt or position of a transaction that is ${status}`
  return undefined
}

/**
 * Sets `verified` in those results that the proof of their response covers, and makes later
 * reads include them. The others need matching replies. Throws `FalseResponse` for a forged proof.
 */
export async function verifyResults(
  { nodes, verifier }: Verification,
  sender: Endpoint,
  results: readonly ClientResult[],
  { proof, batches }: Partial<ReceiptProofFields>,
  timeoutMs: number,
): Promise<void> {
  const executed = results.filter(({ status }) => status === 'executed')
  if (executed.length > 0 && proof !== undefined && proof !== null) {
    // Without its batch, a result would be missing from the session.
    if (!areBatchesOf(executed, batches)) throw nodes.culprits.report(sender, 'its proof omits a batch')
    const receipts = executed.map(receiptFactOf)
    if (await isProved(verifier, sender, [...batches.map(batchFactOf), ...receipts], proof, timeoutMs)) {
      for (const batch of batches) nodes.session.recordProved(batch)
      const epochs = new Map(batches.map(({ batchId, epoch }) => [batchId, epoch]))
      for (const { batchId, position } of receipts) verifier.heights.recordPosition(position, epochs.get(batchId))
      // The fact of a transaction without keys does not include its receipt.
      for (const [i, result] of executed.entries()) result.verified = receipts[i]?.position !== NO_POSITION
    }
  }
  checkUnverifiedReceipts(nodes, sender, executed)
}

/**
 * Whether a proof covers these facts. It does not if its signers are not known to be the current
 * ones. Throws `FalseResponse` for a forged proof.
 */
export async function isProved(
  verifier: ResultVerifier,
  sender: Endpoint,
  facts: readonly Fact[],
  proof: unknown,
  timeoutMs: number,
): Promise<boolean> {
  try {
    await verifier.verify(sender, facts, proof, timeoutMs)
    return true
  } catch (error) {
    if (error instanceof FalseResponse || !(error instanceof Unproved)) throw error
    return false
  }
}

/** Replies are compared as JSON text, which must show everything that their reader sees. */
export function checkUnverifiedReceipts(
  nodes: NodeConnections,
  sender: Endpoint,
  executed: readonly ClientResult[],
): void {
  if (!executed.every(({ verified, receipt }) => verified || isHashedExactly({ ...NO_FACT, receipt })))
    throw nodes.culprits.report(sender, 'a receipt that is not plain JSON')
}

const NO_POSITION = {}
const NO_FACT: ReceiptFact = { type: 'receipt', batchId: '', index: 0, txId: '', position: NO_POSITION, receipt: null }

/** Returns the fact that a proof of an executed result must cover. */
export function receiptFactOf({ batchId, index, txId, position, receipt }: ClientResult): ReceiptFact {
  const isKeyed = hasKeys(position)
  return {
    type: 'receipt',
    batchId: batchId as Id,
    index: index as number,
    txId,
    position: isKeyed ? position : NO_POSITION,
    receipt: isKeyed ? receipt : null,
  }
}

/** Returns the fact that a proof of a batch must cover. */
export function batchFactOf({ batchId, epoch, initiator, sequence, receipts }: ProvedBatch): Fact {
  return { type: 'batch', batchId, epoch, rootSigner: initiator, sequence, receipts }
}

function areBatchesOf(results: readonly ClientResult[], batches: unknown): batches is ProvedBatch[] {
  if (!Array.isArray(batches) || batches.length > results.length) return false
  const ids = new Set(batches.map((batch: ProvedBatch | null) => batch?.batchId))
  return ids.size === batches.length && !ids.has(undefined) && results.every(({ batchId }) => ids.has(batchId ?? ''))
}

/** Whether a position names any key. */
export function hasKeys(position: object): boolean {
  for (const _ in position) return true
  return false
}

function hasOnly(table: unknown, isValid: (value: unknown) => boolean): boolean {
  if (typeof table !== 'object' || table === null || Array.isArray(table)) return false
  for (const key in table) if (!isValid((table as Record<string, unknown>)[key])) return false
  return true
}

export function isId(value: unknown): boolean {
  return typeof value === 'string' && ID.test(value)
}

export function isReceipt(value: unknown): value is NonNullable<TransactionResult['receipt']> {
  const { ok, reason } = (value ?? {}) as { ok?: unknown; reason?: unknown }
  return ok === true || (ok === false && typeof reason === 'string')
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function numberOrNull(value: unknown): number | null {
  return Number.isFinite(value) ? (value as number) : null
}
