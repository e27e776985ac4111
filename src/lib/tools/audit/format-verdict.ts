/** Describes the verdict on a history for a terminal. */
import { describeEpochs } from '../../node/replica/history/epoch-file.js'
import type {
  HistoryList,
  HistoryOptions,
  HistoryTransaction,
  HistoryVerdict,
  KeyVersion,
  ValidHistory,
} from './history-verdict.js'

export function verdictLines(verdict: HistoryVerdict, { txId }: HistoryOptions): string[] {
  if (!verdict.valid)
    return [
      `${verdict.inconclusive ? 'INCONCLUSIVE' : 'INVALID'} in epoch ${verdict.epoch}: ${verdict.reason}`,
      ...(verdict.file === null ? [] : [field('file', verdict.file)]),
    ]
  const { anchored, firstEpoch, epoch, transaction } = verdict
  const period = firstEpoch > epoch ? 'an empty period' : describeEpochs(firstEpoch, epoch)
  const since = firstEpoch > 0 ? ' since genesis' : ''
  const lines = [
    anchored
      ? `Valid: executing ${period} again leads to the trusted head.`
      : `Valid, but NOT ANCHORED: the signatures of ${period} are in order.`,
    field('cluster id', verdict.clusterId),
    field('dates', describeDates(verdict)),
    field('batches', verdict.batches + since),
    field('transactions', verdict.transactions + since),
    field('state digest', verdict.stateDigest),
    field('head', verdict.fullHead ?? verdict.head),
    `Later transactions are not included: the audit ends with epoch ${epoch}, and the open epoch has no file yet.`,
    ...verdict.caveats,
  ]
  if (!anchored)
    lines.push(
      'To exclude that, give a head from a source that you trust with --head, or ask the signers with --cluster.',
    )
  if (verdict.export)
    lines.push(`Written: ${verdict.export.file}, the state at the end of epoch ${verdict.export.epoch}.`)
  if (verdict.list) lines.push('', ...listLines(verdict.list))
  if (transaction === null) lines.push('', `No transaction ${txId} was executed in ${period}.`)
  if (transaction)
    lines.push('', `The transaction was executed in epoch ${transaction.epoch}:`, ...transactionLines(transaction))
  return lines
}

function listLines({ file, transactions, sinceMs, untilMs, covered, isCovered }: HistoryList): string[] {
  const count = transactions === 1 ? 'one transaction' : `${transactions} transactions`
  if (sinceMs === null && untilMs === null) return [`Written: ${file}, with ${count}, which is all in these epochs.`]
  const start = sinceMs === null ? 'the start of these epochs' : dateOf(sinceMs)
  const end = untilMs === null ? 'the end of these epochs' : `before ${dateOf(untilMs)}`
  const written = `Written: ${file}, with ${count} from ${start} to ${end}.`
  if (isCovered) return [written, 'The verified history covers this whole period.']
  if (!covered)
    return [
      written,
      'The list MAY BE INCOMPLETE: the verified history does not show that it covers this period. That needs a cluster with a time bound, and transactions with keys in these epochs. With --from, an earlier head may help.',
    ]
  const coveredStart = covered.sinceMs === 0 ? 'genesis' : dateOf(covered.sinceMs)
  const bounds = [sinceMs, untilMs].filter((timeMs) => timeMs !== null)
  return [
    written,
    `The list MAY BE INCOMPLETE: the verified history does not cover this whole period, but only the time from ${coveredStart} to before ${dateOf(covered.untilMs)}.`,
    ...(covered.sinceMs > 0 && Math.min(...bounds) < covered.sinceMs
      ? ['For the time before that, audit with an earlier head as --from, or from genesis.']
      : []),
    ...(Math.max(...bounds) > covered.untilMs ? ['For the time after that, audit up to a later head.'] : []),
  ]
}

function describeDates({ firstTimeMs, lastTimeMs, resumedEpochs }: ValidHistory): string {
  if (firstTimeMs === null || lastTimeMs === null) return 'none, because this run has executed no transaction with keys'
  return `transactions from ${dateOf(firstTimeMs)} to ${dateOf(lastTimeMs)}${resumedEpochs > 0 ? ' in this run' : ''}`
}

function dateOf(timeMs: number): string {
  return new Date(timeMs).toJSON() ?? String(timeMs)
}

export function* keyLines(
  key: string,
  range: ValidHistory['keyRange'],
  versions: Iterable<KeyVersion> & { length: number },
): Iterable<string> {
  const count = versions.length === 1 ? 'one version' : `${versions.length} versions`
  const after = range?.after === undefined ? '' : ` after ${JSON.stringify(range.after)}`
  const subject = range
    ? `The keys with the prefix ${JSON.stringify(range.prefix)}${after} have`
    : `The key ${JSON.stringify(key)} has`
  yield* ['', `${subject} ${count} in these epochs.`]
  if (versions.length === 0)
    yield range
      ? 'No such key had a value at any time in them.'
      : 'Exactly this key had no value at any time in them. To select all keys with a prefix, end it with *.'
  let number = 0
  for (const version of versions)
    yield* versionLines(range ? `The key ${JSON.stringify(version.key)}` : `Version ${++number}`, version)
}

function versionLines(title: string, { cause, epoch, value, transaction }: KeyVersion): string[] {
  const start = cause === 'base' ? `as at the end of epoch ${epoch}` : 'from the genesis state'
  const isReconfiguration = cause === 'migration' || cause === 'cleanup'
  return [
    '',
    `${title}, ${transaction ? `by a ${cause} in epoch ${epoch}` : start}:`,
    field('value', value === undefined ? '(deleted)' : JSON.stringify(value)),
    ...(transaction ? (isReconfiguration ? identityLines : transactionLines)(transaction) : []),
  ]
}

function identityLines({ txId, timeMs, isTimeLowerBound }: HistoryTransaction): string[] {
  return [field('time', dateOf(timeMs) + (isTimeLowerBound ? ' or later' : '')), field('transaction', txId)]
}

function transactionLines(transaction: HistoryTransaction): string[] {
  const { client, json, payload, receipt } = transaction
  return [
    ...identityLines(transaction),
    field('sender', client ?? '(unsigned)'),
    field('payload', json === undefined ? `${payload} (hex)` : JSON.stringify(json)),
    field('receipt', JSON.stringify(receipt)),
  ]
}

function field(name: string, value: string | number): string {
  return `  ${name.padEnd(14)}${value}`
}
