/**
 * Draws a multi-signature as SVG: one row per distinct message with a marker for each signer,
 * followed by the missing signers, the quorum and the verification cost.
 */

import { wrap } from '../../base/terminal-width.js'
import type { SignatureData } from '../batch/diagram-data.js'
import { FINDING_STYLES, findingOn, quotesOf } from '../batch/verdict.js'
import {
  type DrawingParts,
  findingFrame,
  mark,
  polyline,
  svgDocument,
  text,
  textWidth,
} from '../drawing/svg-primitives.js'
import { count } from '../drawing/terminal-formatting.js'
import {
  absenceRows,
  absenceTexts,
  faultText,
  type NumberedSignature,
  numberedSignature,
  pairingsText,
  quorumText,
  SIGNATURE_NOTE,
  type SignatureRow,
  signatureRows,
  signatureTitle,
  signatureVerdict,
} from './signature-layout.js'

const MARGIN = 20
const ROW = 20
const SIZE = 11
const PER_BLOCK = 40
/** The vertical gap between two signatures, in pixels. */
const GAP = 24

/**
 * Draws one or more aggregate signatures of a batch, stacked vertically, as a self-contained SVG.
 */
export function drawSignatureSvg(signatures: readonly SignatureData[]): string {
  return svgDocument(signatureDrawing(signatures))
}

/** Returns the verdict and the picture of a batch's signatures. */
export function signatureDrawing(indexed: readonly SignatureData[]): DrawingParts {
  const signatures = indexed.map(numberedSignature)
  const parts: { body: readonly string[]; right: number; bottom: number }[] = []
  for (const data of signatures) parts.push(signaturePart(data, (parts.at(-1)?.bottom ?? -GAP) + GAP))
  return {
    verdict: signatureVerdict(signatures),
    score: signatures[0]?.agreement,
    quotes: quotesOf(signatures[0] ?? {}),
    notes: [SIGNATURE_NOTE],
    title: signatures.map(signatureTitle).join('; '),
    description: signatures
      .map(
        (data) =>
          `${[quorumText(data), ...absenceTexts(data)].join('; ')}. ${pairingsText(data)}. Bad share: ${faultText(data) || 'none'}.`,
      )
      .join(' '),
    width: Math.max(...parts.map(({ right }) => right)) + MARGIN,
    height: (parts.at(-1)?.bottom ?? 0) + 18,
    body: parts.flatMap(({ body }) => body),
  }
}

function signaturePart(
  data: NumberedSignature,
  top: number,
): { body: readonly string[]; right: number; bottom: number } {
  const { rows: signed, hidden, hiddenSigners } = signatureRows(data)
  const rows = [...signed, ...absenceRows(data)]
  const title = signatureTitle(data)
  const across = Math.min(data.n, PER_BLOCK)
  const left = MARGIN + Math.max(textWidth('signer'), ...rows.map(({ label }) => textWidth(label))) + 14
  const cell = Math.max(22, Math.ceil(textWidth(String(data.columns.at(-1)), SIZE)) + 4)
  const right = left + across * cell + 12
  const body: string[] = [text(MARGIN, top + 28, title, { size: 15, strong: true, tone: data.valid ? 'ink' : 'bad' })]
  let y = top + 64
  const drawn = data.columns.length
  for (let from = 0; from < drawn; from += across) {
    body.push(...block(data, rows, data.columns.slice(from, from + across), { cell, left, right, top: y }))
    y += ROW * (rows.length + 1) + 14
  }
  const notes = [
    ...(drawn < data.n ? [`signers from ${drawn} on are counted, not drawn`] : []),
    ...(hidden > 0 ? [`${count(hidden, 'more message')} of ${count(hiddenSigners, 'signer')}`] : []),
  ]
  for (const note of notes) {
    body.push(text(MARGIN, y, note, { tone: 'faint' }))
    y += ROW
  }
  const end = facts(data, y + 6, Math.max(right + 110, 640))
  return {
    body: [...body, ...end.body],
    right: Math.max(right + 110, MARGIN + textWidth(title, 15), end.right),
    bottom: end.bottom,
  }
}

interface BlockBounds {
  readonly cell: number
  readonly left: number
  readonly right: number
  readonly top: number
}

function block(
  data: SignatureData,
  rows: readonly SignatureRow[],
  signers: readonly number[],
  { cell, left, right, top }: BlockBounds,
): string[] {
  const x = (column: number) => left + (column + 0.5) * cell
  const heads = signers.flatMap((signer, column) => {
    const { type } = findingOn(data, signer) ?? {}
    const style = { size: SIZE, tone: type ? FINDING_STYLES[type].tone : 'faint', anchor: 'middle' } as const
    return [
      type ? findingFrame(type, x(column) - cell / 2, top - 22, cell, ROW * rows.length + 32) : '',
      type ? text(x(column), top - 9, FINDING_STYLES[type].mark, style) : '',
      text(x(column), top + 4, String(signer), style),
    ]
  })
  const markOf = (row: SignatureRow, signer: number, at: number, y: number) => {
    const tip = `signer ${signer}: ${row.label}`
    if (row.absence) return mark(row.absence.shape, at, y, 5, row.absence.tone, tip)
    if (data.faulty?.includes(signer)) return mark('up', at, y, 5, 'warn', `${tip}, bad share`)
    const isFaulty = findingOn(data, signer)?.type === 'proof'
    return isFaulty ? mark('cross', at, y, 5, 'bad', `${tip}, provably faulty`) : mark('disc', at, y, 5, 'good', tip)
  }
  const lines = rows.map((row, i) => {
    const y = top + ROW * (i + 1)
    const ends = [left, left + signers.length * cell].map((end) => [end, y] as const)
    return [
      text(MARGIN, y + 4, row.label),
      polyline(ends, 'rule', { 'stroke-width': 1, 'stroke-dasharray': row.absence ? '2 3' : undefined }),
      ...signers.map((signer, column) => (row.signers.has(signer) ? markOf(row, signer, x(column), y) : '')),
      text(right + 24, y + 4, String(row.signers.size), { anchor: 'end' }),
      text(right + 34, y + 4, row.message, { tone: 'faint' }),
    ].join('')
  })
  return [
    text(MARGIN, top + 4, 'signer', { tone: 'faint' }),
    text(right + 34, top + 4, 'message', { tone: 'faint' }),
    ...heads,
    ...lines,
  ]
}

function facts(data: SignatureData, top: number, width: number): { body: string[]; bottom: number; right: number } {
  const lists = [
    quorumText(data),
    pairingsText(data),
    ...absenceTexts(data),
    ...(faultText(data) === '' ? [] : [`Bad share: ${faultText(data)}`]),
  ].flatMap((list) => wrap(list, Math.floor((width - 40) / textWidth('x'))))
  return {
    body: lists.map((list, i) => text(MARGIN, top + i * ROW, list)),
    bottom: top + (lists.length - 1) * ROW,
    right: Math.max(...lists.map((list) => MARGIN + textWidth(list))),
  }
}
