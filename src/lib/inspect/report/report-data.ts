/**
 * The data of a report: transactions, the diagrams of their batches, faults and the cluster's
 * state. These types have no fields for sensitive data such as keys, tokens, addresses, folders or
 * processes.
 */

import { toHex } from '../../base/bytes.js'
import { fromJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { cut } from '../../base/terminal-width.js'
import { transactionCodec } from '../../protocol/model/transaction.js'
import type { ArrivalTimes } from '../arrivals/arrival-times.js'
import { DIAGRAM_LIMITS } from '../batch/diagram-data.js'
import type { BatchDiagrams } from '../batch/fetch-diagrams.js'
import type { FaultsData } from '../faults/merge-fault-reports.js'
import { stepSummaryOf } from '../manifest/step-summary.js'
import type { TransactionData } from './format-transaction.js'
import type { Explanation } from './transaction-explanation.js'

/** One transaction in a report. `content` is undefined if no node returned the payload. */
export interface ReportTransaction {
  readonly data: TransactionData
  readonly why: Pick<Explanation, 'sentence' | 'details'>
  readonly content: TransactionContent | undefined
  /** With fair order, the arrival times. */
  readonly arrivals?: ArrivalTimes
}

/**
 * The dependency keys and payload of a transaction. `payload` is UTF-8 text, or hex if the payload
 * is not text.
 */
export interface TransactionContent {
  readonly deps: readonly string[]
  readonly payload: string
  readonly payloadBytes: number
}

/**
 * One batch in a report. `pictures` holds the diagram data, or the reason why it is unavailable.
 */
export interface ReportBatch {
  readonly batchId: string
  readonly pictures: BatchDiagrams | string
}

/** The state of a cluster in a report. */
export interface ReportStatus {
  readonly cluster: string
  readonly id: string
  readonly n: number
  readonly quorum: number
  readonly crashBound: number
  readonly asyncByzantineBound: number
  readonly syncByzantineBound: number
  readonly deltaMs: number
  readonly signers: readonly ReportSigner[]
  readonly peers: readonly ReportPeer[]
}

/** The state of one signer in a report. */
export interface ReportSigner {
  readonly index: number
  readonly name: string
  readonly state: string
  readonly lie: string | null
  readonly executed: number | null
  readonly orderDigest: string | null
  readonly machineDigest: string | null
}

/** The state of one peer in a report. */
export interface ReportPeer {
  readonly index: number
  readonly state: string
  readonly executed: number | null
  readonly behind: number | null
  readonly orderDigest: string | null
  readonly machineDigest: string | null
}

/**
 * A complete report. `madeAt` is an ISO 8601 time, and `version` is the version of musig that wrote
 * the report.
 */
export interface ReportData {
  readonly madeAt: string
  readonly version: string
  readonly transactions: readonly ReportTransaction[]
  /** Whether older transactions were asked for, but the node has pruned them. */
  readonly isCutByPruning?: boolean | undefined
  readonly batches: readonly ReportBatch[]
  readonly faults: FaultsData
  readonly status: ReportStatus
  /** The verdict of `cluster status`, and the nodes that cause it. */
  readonly health: { readonly verdict: string; readonly tone: 'good' | 'warn' | 'bad'; readonly causes: string }
}

/**
 * Decodes a transaction's keys and payload from JSON. Returns undefined if the JSON is malformed.
 */
export function contentOf(json: unknown): TransactionContent | undefined {
  try {
    const { deps, payload } = fromJson(transactionCodec, json, 'transaction')
    return { deps, payload: payloadText(toHex(payload)), payloadBytes: payload.length }
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return undefined
    throw error
  }
}

/**
 * Summarizes a payload in a few words, such as `transfer alice bob 5`. Uses the string and number
 * values of a JSON payload, or else the payload's text. Returns undefined if the summary is empty.
 */
export function summarizePayload({ deps, payload }: TransactionContent): string | undefined {
  const words = stepSummaryOf(deps, payload)?.op ?? valuesIn(payload).join(' ').replace(/\s+/g, ' ').trim()
  return words === '' ? undefined : cut(words, DIAGRAM_LIMITS.sayingColumns)
}

function valuesIn(payload: string): unknown[] {
  try {
    const json: unknown = parseExactly(payload)
    if (typeof json === 'object' && json !== null)
      return Object.values(json).filter((value) => typeof value === 'string' || typeof value === 'number')
  } catch {
    // The payload is not JSON, so it is used as plain text.
  }
  return [payload]
}

/** Decodes a payload in hex as UTF-8 text, or returns the hex if it is not valid UTF-8. */
export function payloadText(hex: string): string {
  try {
    return decodeURIComponent(hex.replace(/../g, '%$&'))
  } catch {
    return hex
  }
}
