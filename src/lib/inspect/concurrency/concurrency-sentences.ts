/** Says which transactions ran concurrently and which waited, in the words that the text and the SVG share. */
import { getOrAdd } from '../../base/collections.js'
import { count, keysText, listText, milliseconds, shortId } from '../drawing/terminal-formatting.js'
import type { ConcurrencyData, ConcurrencyRow, Dependency, Overlap } from './concurrency-data.js'

/** What the marks of a bar mean. */
export const LEGEND = {
  ordering: 'being ordered',
  waiting: 'decided, but waiting',
  executed: 'executed',
  idle: 'idle time, left out',
} as const

/** Returns the title of the text and SVG diagrams. */
export function concurrencyTitle({ transactions, observer }: ConcurrencyData): string {
  const clock = observer === null ? 'no signer has their times' : `on the clock of signer ${observer}`
  return `Timeline of ${count(transactions.length, 'transaction')} · ${clock}`
}

/** Returns the table of ids, times and keys, with its head as the first row. */
export function timesTable({ transactions }: ConcurrencyData): string[][] {
  const timeText = (ms: number | null | undefined) => (typeof ms === 'number' ? milliseconds(ms) : '–')
  return [
    ['', 'id', 'arrived', 'decided', 'executed', 'keys'],
    ...transactions.map(({ name, txId, batchId, times, keys }) => [
      name,
      shortId(txId ?? batchId),
      ...[times?.arrivedMs, times?.decidedMs, times?.executedMs].map(timeText),
      keysText(keys) || 'none',
    ]),
  ]
}

/** Returns one paragraph for each finding: common batches, overlaps, dependencies, and what is not known. */
export function concurrencySentences(data: ConcurrencyData): string[] {
  return [
    ...commonBatchSentences(data),
    ...overlapSentences(data),
    ...data.dependencies.map((dependency) => `${orderText(dependency)} ${waitText(data, dependency)}`),
    ...data.transactions.flatMap((row) => openQuestions(data, row)),
    ...fewWitnessesSentences(data),
  ]
}

function commonBatchSentences({ transactions }: ConcurrencyData): string[] {
  const batches = new Map<string, string[]>()
  for (const { batchId, name } of transactions) getOrAdd(batches, batchId, () => []).push(name)
  return [...batches.values()]
    .filter(({ length }) => length > 1)
    .map((names) => `${listText(names)} are in one batch, so they are decided together.`)
}

function overlapSentences({ transactions, overlaps, observer, n, witnessesNeeded }: ConcurrencyData): string[] {
  const timed = new Set(transactions.flatMap(({ batchId, times }) => (times ? batchId : [])))
  if (overlaps.length === 0 && timed.size > 1)
    return [`The times of signer ${observer} show no two of these batches in progress at once.`]
  const kindOf = ({ seenBy, isIndependent }: Overlap) =>
    seenBy < witnessesNeeded ? 'unconfirmed' : isIndependent ? 'independent' : 'conflicting'
  return transactions.flatMap(({ name }) =>
    (['independent', 'conflicting', 'unconfirmed'] as const).flatMap((kind) => {
      const own = overlaps.filter((one) => one.first === name && kindOf(one) === kind)
      if (own.length === 0) return []
      const others = listText(own.map(({ second }) => second))
      const counts = own.map(({ seenBy }) => seenBy)
      const [fewest, most] = [Math.min(...counts), Math.max(...counts)]
      const seenBy = `${fewest < most ? `${fewest} to ` : ''}${most} of ${n} signers`
      if (kind === 'unconfirmed')
        return `It is not confirmed that ${name} overlapped with ${others}: only ${seenBy} saw it.`
      const durations = listText(own.map(({ durationMs }) => milliseconds(durationMs)))
      const how = `with ${others}, as ${seenBy} saw (for ${durations} at signer ${observer})`
      return kind === 'independent'
        ? `${name} ran concurrently ${how}. ${own.length > 1 ? `None of them shares a key with ${name}` : 'They share no key, so they do not conflict'}.`
        : `${name} overlapped ${how}. Their batches conflict, so the signers had to order them.`
    }),
  )
}

function orderText({ earlier, later, keys, sharedBy }: Dependency): string {
  const users = sharedBy === 'transactions' ? 'both use' : 'their batches both use'
  return `${later} depends on ${earlier}, because ${users} ${keysText(keys)}.`
}

function waitText({ transactions, observer, n, witnessesNeeded }: ConcurrencyData, dependency: Dependency): string {
  const { earlier, later, waitedMs, waitSeenBy } = dependency
  const [first, second] = [earlier, later].map((name) => transactions.find((row) => row.name === name))
  if (first?.batchId === second?.batchId) return `${earlier} comes first in their batch.`
  if (waitedMs === null) return `Whether ${later} had to wait is not known.`
  const seenBy = `${waitSeenBy} of ${n} signers saw`
  if (waitedMs > 0)
    return waitSeenBy < witnessesNeeded
      ? `It is not confirmed that ${later} waited for ${earlier}: only ${seenBy} it wait.`
      : `After its decision, ${later} waited for ${earlier} to be executed, as ${seenBy} (for ${milliseconds(waitedMs)} at signer ${observer}).`
  const elsewhere = waitSeenBy > 0 ? `, except at ${count(waitSeenBy, 'other signer')}` : ''
  const isLongDone = (first?.times?.endMs ?? 0) < (second?.times?.arrivedMs ?? 0)
  return isLongDone
    ? `${earlier} was executed before ${later} arrived, so ${later} did not have to wait for it${elsewhere}.`
    : `${earlier} was executed by the time that ${later} was decided, so it did not delay the execution of ${later}${elsewhere}.`
}

function fewWitnessesSentences({ transactions, witnessesNeeded }: ConcurrencyData): string[] {
  const names = transactions.flatMap(({ name, times, timedBy }) => (times && timedBy < witnessesNeeded ? name : []))
  if (names.length === 0) return []
  return [`The times of ${listText(names)} are not confirmed, because fewer than ${witnessesNeeded} signers have any.`]
}

/** Says what the diagram cannot explain about one row. */
function openQuestions({ dependencies, observer }: ConcurrencyData, row: ConcurrencyRow): string[] {
  const { name, txId, batchId, times, isExecuted } = row
  const command = txId === null ? `musig inspect order ${shortId(batchId)}` : `musig tx why ${shortId(txId)}`
  if (!isExecuted) return [`${name} is not executed yet, so it has no place in the order; see ${command}`]
  if (!times) {
    const who = observer === null ? 'No signer has' : `Signer ${observer} lacks`
    return [`${who} the times of ${name}. A signer keeps only those of its latest batches, until it restarts.`]
  }
  if (times.executedMs === null) return [`Signer ${observer} has not executed ${name} yet.`]
  const explainedMs = Math.max(0, ...dependencies.map((one) => (one.later === name ? (one.waitedMs ?? 0) : 0)))
  const restMs = times.executedMs - (times.decidedMs ?? times.executedMs) - explainedMs
  // Times are rounded to microseconds.
  return restMs > 0.01
    ? [`At signer ${observer}, ${name} waited ${milliseconds(restMs)} for something that is not drawn; see ${command}`]
    : []
}
