/** Prints the order that an order file proves, and says in plain words what it leaves open. */

import { type Painted, plain, type TextOptions } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import { timeText } from '../../base/time.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { DecodedOrderFile } from '../../protocol/model/order-file.js'
import { signerWithKey } from '../drawing/signer-keys.js'
import { numbersAfter, signerRanges, toNumber } from '../drawing/signer-numbers.js'
import { count, type Line, printLines, shortId, type Tone } from '../drawing/terminal-formatting.js'
import type { OrderedBatch, OrderVerdict, ProvedOrder } from './verify-order.js'

const LABEL = 12
const ID_DIGITS = 12

type Row = [tone: Tone, label: string, text: string]

/** Lists the transactions of a valid file with their majority times, or names its violation. */
export function orderVerdictText(verdict: OrderVerdict, options: TextOptions): Painted {
  const linesOf = ([tone, label, text]: Row) =>
    wrap(plain(text), Math.max(20, options.width - LABEL)).map(
      (part, i): Line => [[tone, (i === 0 ? label : '').padEnd(LABEL)], part],
    )
  if (verdict.valid)
    return printLines([...verdict.batches.flatMap(batchLines), [], ...summaryRows(verdict).flatMap(linesOf)], options)
  const { batchId, reason } = verdict
  return printLines(linesOf(['bad', 'INVALID', batchId === null ? reason : `batch ${batchId}: ${reason}`]), options)
}

/** Replaces the signer indexes in the verdict on a file with the signers' numbers. */
export function withSignerNumbers(
  verdict: OrderVerdict,
  genesis: Manifest,
  { epochs }: DecodedOrderFile,
): OrderVerdict {
  if (!verdict.valid) return verdict
  const chainTo = (last: number) => epochs.flatMap((one) => (one.epoch <= last ? one.reconfigurations : []))
  const numbers = new Map(epochs.map(({ epoch }) => [epoch, numbersAfter(genesis, chainTo(epoch))]))
  const numberIn = ({ epoch }: { epoch: number }) => toNumber({ numbers: numbers.get(epoch) })
  return {
    ...verdict,
    batches: verdict.batches.map((batch) => ({
      ...batch,
      rootSigner: numberIn(batch)(batch.rootSigner),
      reporters: batch.reporters.map(numberIn(batch)),
    })),
    evidence: verdict.evidence.map((one) => ({ ...one, signer: numberIn(one)(one.signer) })),
  }
}

function batchLines({ batchId, epoch, rootSigner, reporters, transactions }: OrderedBatch): Line[] {
  return [
    [
      ['strong', `batch ${shortId(batchId, ID_DIGITS)}`],
      ['faint', ` · epoch ${epoch} · root ${rootSigner} · reports of ${signerRanges(reporters)}`],
    ],
    ...transactions.map(
      ({ txId, majorityTimeUs, duplicateOf }): Line => [
        `  ${microsecondsText(majorityTimeUs)}  ${shortId(txId, ID_DIGITS)}`,
        ['warn', duplicateOf === null ? '' : `  duplicate, first in ${shortId(duplicateOf, ID_DIGITS)}`],
      ],
    ),
  ]
}

function microsecondsText(timeUs: number): string {
  return timeText(Math.floor(timeUs / 1000), 'ms').replace('Z', `${String(timeUs % 1000).padStart(3, '0')}Z`)
}

function summaryRows({ clusterId, batches, doubts, evidence }: ProvedOrder): Row[] {
  const transactions = batches.flatMap((batch) => batch.transactions).filter(({ duplicateOf }) => duplicateOf === null)
  const noted = batches.filter(({ note }) => note !== undefined).length
  const size = `${count(transactions.length, 'transaction')} in ${batches.length} ${batches.length === 1 ? 'batch' : 'batches'}`
  const unchecked: Row[] =
    noted === 0
      ? []
      : [
          [
            'faint',
            'not checked',
            `for ${count(noted, 'certificate')}, that a quorum agrees on every pair of batches, because that needs the history`,
          ],
        ]
  return [
    ['good', 'Valid', `${size}, each shown with the time at which a majority had it`],
    [
      'faint',
      'proved',
      'each batch has the certificate of a quorum, and its transactions are the first in the order of its signed reports',
    ],
    ['faint', 'checked', 'no certificate contradicts the listed order of consecutive batches on a key'],
    ...doubts.map(
      ({ type, batchIds, reason }): Row => [
        'warn',
        type === 'gap' ? 'gap' : 'open order',
        `between ${batchIds.map((id) => shortId(id, ID_DIGITS)).join(' and ')}: ${reason}`,
      ],
    ),
    ...evidence.map(
      (one): Row => [
        'bad',
        'EVIDENCE',
        `${signerWithKey(one.signer, [one])} gave two reports one sequence number in epoch ${one.epoch}; --json has the proof, for musig verify evidence`,
      ],
    ),
    ...unchecked,
    [
      'faint',
      'not proved',
      'that the file omits no batch, or that a transaction was applied: it may be a duplicate of one outside the file, have expired, or be in a batch that a reconfiguration overtook. musig tx show ID --proof FILE proves its position and receipt',
    ],
    ['faint', 'trusts', `only the genesis manifest of cluster ${shortId(clusterId, 16)}`],
  ]
}
