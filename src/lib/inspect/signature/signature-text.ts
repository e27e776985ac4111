/**
 * Draws a multi-signature for a terminal: one row per distinct message with a mark for each signer,
 * followed by the missing signers, the quorum and the verification cost.
 */

import { inChunks } from '../../base/collections.js'
import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, pad, wrap } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type SignatureData } from '../batch/diagram-data.js'
import { FINDING_STYLES, findingOn, quotesOf, sentenceLines } from '../batch/verdict.js'
import { signerAxis } from '../drawing/line-diagram-text.js'
import { openingLines } from '../drawing/score-text.js'
import { count, type Line, type Piece, paragraph, printLines, type Tone } from '../drawing/terminal-formatting.js'
import {
  absenceRows,
  absenceTexts,
  faultText,
  type NumberedSignature,
  numberedSignature,
  pairingsText,
  quorumText,
  SIGNATURE_NOTE,
  signatureRows,
  signatureTitle,
  signatureVerdict,
} from './signature-layout.js'

/** Draws the verdict on the aggregate signatures of a batch, and then each signature, as text. */
export function drawSignatureText(indexed: readonly SignatureData[], options: TextOptions): Painted {
  const { width } = options
  const signatures = indexed.map(numberedSignature)
  const rows = signatures.flatMap((one) => [...signatureRows(one).rows, ...absenceRows(one)])
  const labels = Math.max(7, ...rows.map(({ label }) => columns(label))) + 1
  return printLines(
    [
      ...openingLines(signatureVerdict(signatures), signatures[0]?.agreement, width),
      ...sentenceLines(quotesOf(signatures[0] ?? {}), width),
      ...signatures.flatMap((data) => [
        ...paragraph(signatureTitle(data), data.valid ? 'strong' : 'bad', width),
        ...matrix(data, labels, width),
        ...facts(data, width),
        [],
      ]),
      ...paragraph(SIGNATURE_NOTE, 'faint', width),
    ],
    options,
  )
}

/** Signers that do not fit on one line are split into blocks whose size is a multiple of ten. */
function matrix(data: NumberedSignature, labels: number, width: number): Line[] {
  const { rows, hidden, hiddenSigners } = signatureRows(data)
  const drawn = data.columns.length
  // The count (6 columns) and the message (10 columns) come after the marks.
  const room = width - labels - 16
  const cell = Math.max(1, Math.min(3, Math.floor(room / drawn)))
  const markOf = (row: (typeof rows)[number], signer: number): [Tone, string] => {
    if (!row.signers.has(signer)) return ['faint', '·']
    if (row.absence) return [row.absence.tone, row.absence.mark]
    if (data.faulty?.includes(signer)) return ['warn', '▲']
    const { tone, mark } = FINDING_STYLES.proof
    return findingOn(data, signer)?.type === 'proof' ? [tone, mark] : ['good', '●']
  }
  const perBlock = drawn <= room ? drawn : Math.max(10, Math.floor(room / 10) * 10)
  const lines = [...inChunks(data.columns, perBlock)].flatMap((block): Line[] => [
    ...signerAxis(block.map((signer) => ({ signer, finding: findingOn(data, signer)?.type, width: cell }))).map(
      (cells, i): Line => [['faint', pad(i === 0 ? 'signer' : '', labels)], ...cells],
    ),
    ...[...rows, ...absenceRows(data)].map(
      (row): Line => [
        pad(row.label, labels),
        ...block.map((signer) => markOf(row, signer)).map(([tone, mark]): Piece => [tone, pad(mark, cell, 'right')]),
        pad(String(row.signers.size), 6, 'right'),
        ['faint', row.message && `  ${row.message}`],
      ],
    ),
  ])
  if (drawn < data.n) lines.push([['faint', `signers from ${drawn} on are counted, not drawn`]])
  if (hidden > 0) lines.push([['faint', `${count(hidden, 'more message')} of ${count(hiddenSigners, 'signer')}`]])
  return lines
}

function facts(data: SignatureData, width: number): Line[] {
  const lists = [
    // The rows show who is absent, unless some signers are not drawn.
    ...(data.n > DIAGRAM_LIMITS.signatureSigners ? absenceTexts(data) : []),
    ...(faultText(data) === '' ? [] : [`bad share ${faultText(data)}`]),
  ]
  return [
    [`quorum    ${quorumText(data)}`],
    [`pairings  ${pairingsText(data)}`],
    ...lists.flatMap((list) => wrap(list, Math.max(20, width)).map((line): Line => [line])),
  ]
}
