/** Describes the verdict on a history for a terminal. */
import { describeEpochs } from '../replica/history/epoch-file.js'
import type { HistoryOptions, HistoryTransaction, HistoryVerdict, KeyVersion } from './history-verdict.js'

export function verdictLines(verdict: HistoryVerdict, { key, txId }: HistoryOptions): string[] {
  if (!verdict.valid)
    return [
      `INVALID in epoch ${verdict.epoch}: ${verdict.reason}`,
      ...(verdict.file === null ? [] : [field('file', verdict.file)]),
    ]
  const { anchored, epoch, versions, transaction } = verdict
  const lines = [
    anchored
      ? `Valid: executing ${describeEpochs(0, epoch)} again leads to the trusted head.`
      : `Valid, but NOT ANCHORED: the signatures of ${describeEpochs(0, epoch)} are in order.`,
    field('cluster id', verdict.clusterId),
    field('batches', verdict.batches),
    field('transactions', verdict.transactions),
    field('state digest', verdict.stateDigest),
    field('head', verdict.head),
    ...verdict.caveats,
  ]
  if (!anchored)
    lines.push(
      'To exclude that, give a head from a source that you trust with --head, or ask the signers with --cluster.',
    )
  if (verdict.export)
    lines.push(`Written: ${verdict.export.file}, the state at the end of epoch ${verdict.export.epoch}.`)
  if (transaction === null) lines.push('', `No transaction ${txId} was executed in ${describeEpochs(0, epoch)}.`)
  if (transaction)
    lines.push('', `The transaction was executed in epoch ${transaction.epoch}:`, ...transactionLines(transaction))
  if (!versions) return lines
  const count = versions.length === 1 ? 'one version' : `${versions.length} versions`
  return [...lines, '', `The key ${JSON.stringify(key)} has ${count}.`, ...versions.flatMap(versionLines)]
}

function versionLines({ cause, epoch, value, transaction }: KeyVersion, index: number): string[] {
  const isReconfiguration = cause === 'migration' || cause === 'cleanup'
  return [
    '',
    `Version ${index + 1}, ${cause === 'genesis' ? 'from the genesis state' : `by a ${cause} in epoch ${epoch}`}:`,
    field('value', value === undefined ? '(deleted)' : JSON.stringify(value)),
    ...(transaction ? (isReconfiguration ? identityLines : transactionLines)(transaction) : []),
  ]
}

function identityLines({ txId, timeMs }: HistoryTransaction): string[] {
  return [field('time', new Date(timeMs).toJSON() ?? timeMs), field('transaction', txId)]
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
