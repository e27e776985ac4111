/** Describes the verdict on a history for a terminal. */
import { describeEpochs } from '../../node/replica/history/epoch-file.js'
import type { HistoryOptions, HistoryTransaction, HistoryVerdict, KeyVersion, ValidHistory } from './history-verdict.js'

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
  if (transaction === null) lines.push('', `No transaction ${txId} was executed in ${period}.`)
  if (transaction)
    lines.push('', `The transaction was executed in epoch ${transaction.epoch}:`, ...transactionLines(transaction))
  return lines
}

function describeDates({ firstTimeMs, lastTimeMs, resumedEpochs }: ValidHistory): string {
  if (firstTimeMs === null || lastTimeMs === null) return 'none, because this run has executed no transaction with keys'
  return `transactions from ${dateOf(firstTimeMs)} to ${dateOf(lastTimeMs)}${resumedEpochs > 0 ? ' in this run' : ''}`
}

function dateOf(timeMs: number): string {
  return new Date(timeMs).toJSON() ?? String(timeMs)
}

export function* keyLines(key: string, versions: Iterable<KeyVersion> & { length: number }): Iterable<string> {
  const count = versions.length === 1 ? 'one version' : `${versions.length} versions`
  yield* ['', `The key ${JSON.stringify(key)} has ${count} in these epochs.`]
  let index = 0
  for (const version of versions) yield* versionLines(version, index++)
}

function versionLines({ cause, epoch, value, transaction }: KeyVersion, index: number): string[] {
  const start = cause === 'base' ? `as at the end of epoch ${epoch}` : 'from the genesis state'
  const isReconfiguration = cause === 'migration' || cause === 'cleanup'
  return [
    '',
    `Version ${index + 1}, ${transaction ? `by a ${cause} in epoch ${epoch}` : start}:`,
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
