/**
 * Describes a transaction as text: its position in the order, how it was decided, the duration of
 * each phase, and its result. The formats are a detailed view, a table row and a single line.
 */

import { type Painted, plain, reasonLines, reasonOnOneLine, type TextOptions } from '../../base/sanitize-output.js'
import { wrapWhole } from '../../base/terminal-width.js'
import { PHASES } from '../../diagnostics/phase-durations.js'
import { type Agreement, agreementText, slowRoundsText } from '../batch/agreement.js'
import { count, type Line, milliseconds, printLines, shortId } from '../drawing/terminal-formatting.js'
import { stepSummaryOf } from '../manifest/step-summary.js'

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
  /** The number of signers in the batch's epoch. Nodes of 0.3.0 and earlier omit it. */
  readonly n?: number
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
    ['decided', decisionText(data)],
    ['phases', phasesText(data)],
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
  const lines = transactionFacts(data).flatMap(([label, text]) =>
    (label === 'reason' ? reasonLines(text) : [text])
      .flatMap((line) => wrapIndented(line, Math.max(20, options.width - LABEL)))
      .map((part, i): Line => [['faint', (i === 0 ? label : '').padEnd(LABEL)], part]),
  )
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
  const { txId, status, path, ballot, phases, latencyMs } = data
  const agreement = agreementOf(data)
  const way = path === null ? status : `${path}${ballot !== null && ballot > 0 ? `, ballot ${ballot}` : ''}`
  const names = phasesOf(phases).map(([phase]) => phase)
  return [
    shortId(txId),
    clipped(positionText(data)),
    way,
    agreement && `${agreement.agreeing} of ${agreement.counted}`,
    names.length === 0 ? undefined : names.join(' '),
    latencyMs === null ? undefined : Math.round(latencyMs),
    clipped(`${displayStatusOf(data) === 'failed' ? 'failed: ' : ''}${reasonOnOneLine(outcomeText(data))}`),
  ]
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
 * only means that no earlier batch had a time, as at the end of an empty first epoch.
 */
export function timeOf({ time = 0, timeMs }: TransactionData): number | undefined {
  return (timeMs ?? 1000 * time) || undefined
}

/** No proof covers a time, so the text says so beside a verified result. */
function timeText(data: TransactionData): string {
  const { timeMs, verified } = data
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

function agreementOf({ score, votes, n }: TransactionData): Agreement | undefined {
  if (score === null || votes === null) return undefined
  // A score of 1 is the only one that says how many signers there are.
  const signers = n ?? (score === 1 ? votes : undefined)
  return signers === undefined ? undefined : { agreeing: Math.round(score * signers), counted: votes, n: signers }
}

function decisionText(data: TransactionData): string {
  const { path, ballot, votes } = data
  if (path === null) return ''
  const way =
    path === 'fast'
      ? 'fast path, by the votes alone'
      : ballot === 0
        ? `slow path, with ${slowRoundsText({ hasLockRound: 'lock' in data.phases })}`
        : `slow path, in ballot ${ballot}`
  const agreement = agreementOf(data)
  if (agreement) return `${way} · ${agreementText(agreement, path)}`
  return votes === null ? way : `${way} · ${count(votes, 'vote')}`
}

function phasesText({ phases }: TransactionData): string {
  return phasesOf(phases)
    .map(([phase, ms]) => `${phase}: ${milliseconds(ms ?? 0)}`)
    .join(' · ')
}

/** Sorts the phases, because JavaScript objects list integer-like keys first. */
function phasesOf(phases: TransactionData['phases']): [string, number | undefined][] {
  const order: readonly string[] = PHASES
  return Object.entries(phases).sort(([a], [b]) => order.indexOf(a) - order.indexOf(b))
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
  const [id, position, way, agreeing, , ms, outcome] = transactionRow(data)
  const parts = [
    id,
    position,
    way,
    agreeing === undefined ? '' : `${agreeing} votes agree`,
    ms === undefined ? '' : `${ms} ms`,
    outcome,
  ]
  return parts.filter((part) => part !== undefined && part !== '').join(' · ')
}
