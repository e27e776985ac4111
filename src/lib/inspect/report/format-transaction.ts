/**
 * Describes a transaction as text: its position in the order, how it was decided, its
 * score, and its result. The formats are a detailed view, a table row and a single line.
 */

import { type Painted, plain, reasonLines, reasonOnOneLine, type TextOptions } from '../../base/sanitize-output.js'
import { wrapWhole } from '../../base/terminal-width.js'
import { PHASES } from '../../protocol/diagnostics/phase-durations.js'
import { EPOCH_KEY, FENCE_KEYS } from '../../protocol/model/dependency-keys.js'
import { boundsOf, type Manifest } from '../../protocol/model/manifest.js'
import type { BatchScore } from '../batch/diagram-data.js'
import { decisionText, pathText, percentText, reportedScore } from '../batch/score.js'
import { scoreLines } from '../drawing/score-text.js'
import { count, type Line, milliseconds, printLines, shortId } from '../drawing/terminal-formatting.js'
import { stepSummaryOf } from '../manifest/step-summary.js'

/** A symbol, so that JSON neither prints the field nor can supply it. */
const THRESHOLDS = Symbol('thresholds')

/** A transaction as a signer reports it. */
export interface TransactionData {
  readonly txId: string
  readonly batchId: string | null
  /** The height of the transaction's batch in the log of each of its keys. */
  readonly position: Readonly<Record<string, number>>
  readonly index: number | null
  readonly status: 'executed' | 'committed' | 'pending' | 'rejected'
  readonly path: 'fast' | 'slow' | null
  readonly ballot: number | null
  /** The ordering score as a fraction of all signers, from 0 to 1. */
  readonly score: number | null
  readonly votes: number | null
  /** The number of signers in the batch's epoch. */
  readonly n?: number
  /** The thresholds of that epoch, which `withThresholds` adds. */
  readonly [THRESHOLDS]?: Pick<BatchScore, 'n' | 'fastQuorum' | 'hasLockRound'>
  readonly receipt:
    | { readonly ok: true; readonly result: unknown }
    | { readonly ok: false; readonly reason: string }
    | null
  readonly latencyMs: number | null
  readonly phases: Readonly<Record<string, number | undefined>>
  readonly reason?: string
  /** The signer to which the transaction was submitted. Known only right after submission. */
  readonly via?: number
  /** Whether the client has verified the result. */
  readonly verified?: boolean
  /** Whether a rejection is final. Known only right after submission. */
  readonly definite?: boolean
  /** The sender's public key. This field and the following are known while the batch is stored. */
  readonly client?: string | null
  readonly keys?: readonly string[]
  readonly payload?: string
  readonly json?: unknown
  /** The batch's timestamp in Unix seconds. */
  readonly time?: number
  /** The execution time under a time bound, in Unix milliseconds. */
  readonly timeMs?: number
  readonly onlySetTimerAgain?: boolean
  /** The sender's account in `musig-paxos/app`, which the explorer looks up. */
  readonly account?: string | undefined
}

/** Adds what a transaction's score is compared with. A cluster's tolerance never changes. */
export function withThresholds<T extends Pick<TransactionData, 'n'>>(
  data: T,
  { tolerance }: Pick<Manifest, 'tolerance'>,
): T {
  return typeof data.n === 'number' ? { ...data, [THRESHOLDS]: boundsOf(data.n, tolerance) } : data
}

/** What follows a list that `isCutByPruning`. */
export const PRUNED_NOTE = 'Older transactions were pruned, so this list may be incomplete. An archive node keeps them.'

/** The columns of `transactionRow`. */
export const TRANSACTION_COLUMNS = ['transaction', 'position', 'path', 'score', 'phases', 'ms', 'outcome'] as const

/**
 * The columns that a narrow terminal omits (`spare`), and those that it then truncates (`cut`). `tx
 * show` prints everything.
 */
export const NARROW = { spare: ['phases'], cut: ['outcome', 'position'] } as const

/** The maximum width of a position or outcome cell in a table, in columns. */
const CELL = 44
const LABEL = 10
/** The most characters of a payload or a result that the detailed view prints. */
const PAYLOAD_CHARACTERS = 1_000
/** Explains the two unsuccessful statuses, which are easy to confuse. */
const STATUS_NOTES: Readonly<Record<string, string>> = {
  failed: 'ordered, but the state machine declined it',
  rejected: 'invalid, so it was never ordered',
}

/**
 * Returns a transaction's status in one word. `failed` means that it was ordered and the state
 * machine declined it. `rejected` means that a signer found it invalid.
 */
export function displayStatusOf({ status, receipt }: TransactionData): 'failed' | TransactionData['status'] {
  return status === 'executed' && receipt?.ok === false ? 'failed' : status
}

/** A lookup never settles a rejection (CLIENT-19), and a submission may not (CLIENT-10). */
function statusNoteOf(data: TransactionData): string {
  const isUncertain = data.status === 'rejected' && (data.definite ?? data.verified) === false
  return isUncertain ? 'not definite, so it may still be executed' : (STATUS_NOTES[displayStatusOf(data)] ?? '')
}

/** Returns the known facts about a transaction. Only its `reason` can have several lines. */
export function transactionFacts(data: TransactionData): [name: string, fact: string][] {
  const { status, batchId, receipt } = data
  const facts: [string, string][] = [
    ['status', statusNoteOf(data)],
    ['sender', data.client === null ? 'none (unsigned)' : (data.client ?? '')],
    ['time', timeText(data)],
    ['payload', payloadText(data)],
    ['batch', batchId ?? ''],
    ['position', `${positionText(data)}${withinBatch(data)}`],
    ['decided', decidedText(data)],
    ['latency', data.latencyMs === null ? '' : milliseconds(data.latencyMs)],
    ['via', data.via === undefined ? '' : `signer ${data.via}`],
    ['verified', data.verified === undefined ? '' : data.verified ? 'yes' : 'no, this is the report of one node'],
    receipt?.ok === false || status === 'rejected' ? ['reason', outcomeText(data)] : ['receipt', resultText(data)],
  ]
  return facts.filter(([, fact]) => fact !== '')
}

/** Formats a transaction as a detailed view of several lines. */
export function transactionText(data: TransactionData, options: TextOptions): Painted {
  const displayStatus = displayStatusOf(data)
  const tone =
    displayStatus === 'executed' ? 'good' : displayStatus === 'failed' || displayStatus === 'rejected' ? 'bad' : 'warn'
  const score = transactionScore(data)
  const lines = transactionFacts(data).flatMap(([label, text]) => [
    ...(label === 'reason' ? reasonLines(text) : [text])
      .flatMap((line) => wrapIndented(line, Math.max(20, options.width - LABEL)))
      .map((part, i): Line => [['faint', (i === 0 ? label : '').padEnd(LABEL)], part]),
    ...(label === 'decided' && score ? scoreLines(score, options.width, { indent: LABEL }) : []),
  ])
  return printLines(
    [[[tone, `${displayStatus[0]?.toUpperCase()}${displayStatus.slice(1)}`], ' ', ['strong', data.txId]], ...lines],
    options,
  )
}

function wrapIndented(line: string, width: number): string[] {
  const indent = ' '.repeat(Math.min(line.length - line.trimStart().length, width >> 1))
  return wrapWhole(line.trimStart(), width - indent.length).map((part) => indent + part)
}

/**
 * Formats a transaction as a table row for `TRANSACTION_COLUMNS`. All transactions of a batch have
 * the same position on a key.
 */
export function transactionRow(data: TransactionData): (string | number | undefined)[] {
  const { txId, status, path, phases, latencyMs } = data
  const names = PHASES.filter((phase) => phase in phases)
  return [
    shortId(txId),
    clipped(positionText(data)),
    path === null ? status : pathText(decisionOf(data)),
    transactionPercent(data),
    names.length === 0 ? undefined : names.join(' '),
    latencyMs === null ? undefined : Math.round(latencyMs),
    clipped(`${displayStatusOf(data) === 'failed' ? 'failed: ' : ''}${reasonOnOneLine(outcomeText(data))}`),
  ]
}

/** Returns `transactionRow` for a terminal's table, which says “done” if it has no room for a result. */
export function transactionCells(
  data: TransactionData,
): (string | number | undefined | { text: string; brief: string })[] {
  const row = transactionRow(data)
  return data.receipt?.ok === true ? [...row.slice(0, -1), { text: String(row.at(-1)), brief: 'done' }] : row
}

/** Formats a transaction's height in the log of each of its keys: “acct:alice 3, acct:bob 1”. */
function positionText({ batchId, position, index, status }: TransactionData): string {
  // A table cuts this text, and a long reserved key would hide the application's keys.
  const rank = (key: string) => Number(key.startsWith('musig:'))
  const heights = Object.entries(position)
    .sort(([a], [b]) => rank(a) - rank(b))
    .map(([key, height]) => `${key} ${height}`)
  if (heights.length === 0 && status !== 'executed') return ''
  // After garbage collection, only the receipt remains.
  if (heights.length === 0) return batchId !== null && index === null ? 'garbage-collected' : 'none (no keys)'
  return heights.join(', ')
}

/** Describes how many transactions precede this transaction within its batch. */
function withinBatch({ index, position }: TransactionData): string {
  return index !== null && index > 0 && Object.keys(position).length > 0 ? ` (+${index} in its batch)` : ''
}

/**
 * Returns a transaction's time in Unix milliseconds, if the node still has its batch. The time 0
 * only means that no earlier batch had a time, as for a transaction without keys in the first epoch.
 */
export function timeOf(data: TransactionData): number | undefined {
  return (ownExecutionTimeOf(data) ?? 1000 * (data.time ?? 0)) || undefined
}

/** The execution time of a reconfiguration is that of the latest batch before it, which may be hours old. */
function ownExecutionTimeOf({ timeMs, position }: TransactionData): number | undefined {
  return Object.hasOwn(position, EPOCH_KEY) ? undefined : timeMs
}

/** No proof covers a time, so the text says so beside a verified result. */
function timeText(data: TransactionData): string {
  const [timeMs, { verified }] = [ownExecutionTimeOf(data), data]
  const date = new Date(timeOf(data) ?? Number.NaN)
  if (Number.isNaN(date.getTime())) return ''
  const text = timeMs === undefined ? date.toISOString().replace('.000', '') : date.toISOString()
  return verified ? `${text} (not verified)` : text
}

function payloadText({ keys, payload, json = stepSummaryOf(keys, payload) }: TransactionData): string {
  if (payload === undefined) return ''
  const text = json !== undefined ? JSON.stringify(json) : payload === '' ? 'empty' : `${payload} (hex)`
  if (text.length <= PAYLOAD_CHARACTERS) return text
  return `${text.slice(0, PAYLOAD_CHARACTERS)}… (${count(payload.length / 2, 'byte')}; --json prints all)`
}

/** Whether this is the position of a reconfiguration that no score decides. */
export function isFenceAt(position: TransactionData['position']): boolean {
  return FENCE_KEYS.every((key) => key in position)
}

function decisionOf({ path, ballot, position, phases, [THRESHOLDS]: thresholds }: TransactionData) {
  const hasLockRound = thresholds?.hasLockRound ?? 'lock' in phases
  return {
    path: path ?? 'undecided',
    ballot: ballot ?? 0,
    hasLockRound,
    isFence: isFenceAt(position),
  } as const
}

/** Returns the score of a transaction's batch, if it is known and has been given its thresholds. */
export function transactionScore(data: TransactionData): BatchScore | undefined {
  const thresholds = data[THRESHOLDS]
  return thresholds && reportedScore(data, { ...thresholds, ...decisionOf(data) })
}

/** Returns the percentage of the score, which needs no thresholds. */
function transactionPercent(data: TransactionData): string | undefined {
  const { score, votes, n } = data
  if (typeof score !== 'number' || votes === null) return undefined
  return n === undefined ? percentText(100 * score, 100) : percentText(Math.round(score * n), n)
}

function decidedText(data: TransactionData): string {
  if (data.path === null) return ''
  const [score, percent] = [transactionScore(data), transactionPercent(data)]
  const decision = decisionText(decisionOf(data), score)
  return score || percent === undefined ? decision : `${decision} · score ${percent}`
}

function outcomeText({ receipt, reason, status }: TransactionData): string {
  if (reason !== undefined) return reason
  if (receipt === null) return status === 'pending' || status === 'committed' ? 'not executed yet' : ''
  if (!receipt.ok) return receipt.reason
  return receipt.result === null || receipt.result === undefined ? 'done' : JSON.stringify(receipt.result)
}

function resultText(data: TransactionData): string {
  const text = outcomeText(data)
  return text.length <= PAYLOAD_CHARACTERS ? text : `${text.slice(0, PAYLOAD_CHARACTERS)}… (--json prints all)`
}

function clipped(text: string): string {
  const safe = plain(text)
  return safe.length <= CELL ? safe : `${safe.slice(0, CELL - 1)}…`
}

/** Formats a transaction as a single line. */
export function transactionLine(data: TransactionData): string {
  const [id, position, way, score, , ms, outcome] = transactionRow(data)
  const parts = [
    id,
    position,
    way,
    score === undefined ? '' : `score ${score}`,
    ms === undefined ? '' : `${ms} ms`,
    outcome,
  ]
  return parts.filter((part) => part !== undefined && part !== '').join(' · ')
}
