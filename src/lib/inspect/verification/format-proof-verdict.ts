/** Says in plain words what a proof file proves, for a terminal and for the explorer. */
import { fromHex, fromUtf8, shorten, utf8Length } from '../../base/bytes.js'
import { type Painted, plain, type TextOptions } from '../../base/sanitize-output.js'
import { wrapWhole } from '../../base/terminal-width.js'
import type { ProvedSealedValue } from '../../protocol/results/disclosed-values.js'
import type {
  ProofSigners,
  ProofVerdict,
  ProvedReceipt,
  ProvedValues,
} from '../../protocol/results/verify-proof-file.js'
import { signerRanges, toNumber } from '../drawing/signer-numbers.js'
import { count, type Line, printLines, shortId } from '../drawing/terminal-formatting.js'

const LABEL = 13
/** The most characters of a payload, receipt or value that are shown. `--json` has all of it. */
const MAX_CHARACTERS = 400

type Row = [label: string, text: string]

/** Describes what a proof file proves, or why it is invalid. */
export function proofVerdictText(verdict: ProofVerdict, options: TextOptions, numbers?: readonly number[]): Painted {
  const width = Math.max(20, options.width - LABEL)
  if (!verdict.valid) return printLines([[['bad', 'INVALID'], `: ${plain(verdict.reason)}`]], options)
  const rows = [
    ...(verdict.type === 'receipt' ? [...receiptRows(verdict), ...timeRows(verdict)] : valueRows(verdict)),
    ...signerRows({ ...verdict, signers: verdict.signers.map(toNumber({ numbers })) }),
  ]
  const lines = rows.flatMap(([label, text]) =>
    wrapWhole(plain(text), width).map((part, i): Line => [['faint', (i === 0 ? label : '').padEnd(LABEL)], part]),
  )
  return printLines([[['good', 'Valid'], `: ${headline(verdict)}`], ...lines], options)
}

function headline(proved: ProvedReceipt | ProvedValues): string {
  if (proved.type === 'values')
    return proved.values.length === 1 ? 'the key had this value at this height' : 'each key had its value at its height'
  if (proved.receipt === null) return 'the transaction was ordered in this batch'
  return `the transaction was executed at this position${hasFailed(proved) ? ', and FAILED with this receipt' : ' with this receipt'}`
}

function hasFailed({ receipt }: ProvedReceipt): boolean {
  return (receipt as { ok?: unknown }).ok === false
}

function receiptRows({ txId, transaction, batchId, batchEpoch, index, position, receipt }: ProvedReceipt): Row[] {
  const heights = Object.entries(position).map(([key, height]) => `${key} ${height}`)
  const outcome: Row[] =
    receipt === null
      ? [['not proved', 'its receipt, because a transaction without keys may be executed in more than one batch']]
      : [
          ['position', heights.join(', ')],
          ['receipt', limited(JSON.stringify(receipt))],
        ]
  return [
    ['transaction', txId],
    ['payload', payloadText(transaction.payload)],
    ['client', transaction.client ?? 'none (unsigned)'],
    ['batch', `${shortId(batchId, 16)} of epoch ${batchEpoch}, at index ${index}`],
    ...outcome,
  ]
}

function timeRows({ timeMs, receipt }: ProvedReceipt): Row[] {
  if (timeMs === undefined) return []
  const repeat = Object(receipt).result?.isRepeat ? ' at the first execution, which this transaction has repeated' : ''
  return [
    ['time', `${new Date(timeMs).toISOString()}, as the application recorded it${repeat}`],
    [
      'not proved',
      'that this time is right, unless the application uses musig-paxos/app; other code can record any time',
    ],
  ]
}

/** Shows a payload as text if it is UTF-8 without unusual control characters, and otherwise in hex. */
function payloadText(hex: string): string {
  if (hex === '') return 'empty'
  const text = fromUtf8(fromHex(hex))
  return limited(text === undefined || /[^\P{Cc}\t\r\n]/u.test(text) ? `0x${hex}` : text, hex.length / 2)
}

function limited(text: string, bytes = utf8Length(text)): string {
  return text.length > MAX_CHARACTERS ? `${shorten(text, MAX_CHARACTERS)} (${bytes} bytes; --json prints all)` : text
}

function valueRows({ values, sealed = [] }: ProvedValues): Row[] {
  return [
    ...values.flatMap(({ key, epoch, height, value }): Row[] => [
      ['key', `${key}, at height ${height} in epoch ${epoch}`],
      ['value', value === null ? 'none' : limited(JSON.stringify(value))],
      ...sealed.filter((one) => one.key === key).map(sealedRow),
    ]),
    [
      'not proved',
      values.length === 1
        ? 'that it is still the latest value'
        : 'that the values are still the latest, or held at the same time',
    ],
  ]
}

function sealedRow({ fields, value, file }: ProvedSealedValue): Row {
  const forms = [
    value !== undefined && limited(JSON.stringify(value)),
    file && `the file ${JSON.stringify(file.name)} (${file.type}, ${count(file.content.length, 'byte')})`,
  ]
  return ['sealed', `${fields.join(' and ')}: ${forms.filter(Boolean).join(', as ')}`]
}

function signerRows({ clusterId, epoch, signers, n, needed, reconfigurations }: ProofSigners): Row[] {
  const chain =
    reconfigurations === 0 ? '' : `, followed through ${count(reconfigurations, 'approved reconfiguration')}`
  return [
    [
      'signed by',
      `${signers.length} of the ${count(n, 'signer')} of epoch ${epoch} (${signerRanges(signers)}); a proof needs ${needed}`,
    ],
    ['trusts', `only the genesis manifest of cluster ${shortId(clusterId, 16)}${chain}`],
  ]
}
