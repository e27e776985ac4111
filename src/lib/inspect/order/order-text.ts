/**
 * Draws the order of conflicting batches for a terminal: the verdict, the line diagram of arrival
 * orders, and each batch's score. If the signers do not fit side by side, their arrival orders are
 * listed instead. `tables-text.ts` formats the full derivation.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, pad } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import { describeScore } from '../batch/score.js'
import { FINDING_STYLES, sentenceLines } from '../batch/verdict.js'
import type { DiagramLine } from '../drawing/line-diagram.js'
import { grid, gridWidth, lineColor } from '../drawing/line-diagram-text.js'
import { BAR_CELLS, BAR_LEGEND, openingLines, scoreBar } from '../drawing/score-text.js'
import { signersText } from '../drawing/signer-numbers.js'
import { count, type Line, paragraph, printLines, type Tone } from '../drawing/terminal-formatting.js'
import { orderOpening, requestedBatchSentences, scoreNotes } from './order-explanations.js'
import {
  type ArrivalColumn,
  arrivalOrders,
  batchScore,
  columnText,
  groupsText,
  layOutOrder,
  type OrderLayout,
  orderNotes,
  orderTitle,
  positionDiagram,
} from './order-layout.js'

/** The widths of a signer's column, of which the first that fits is used. */
const CELLS = [5, 3, 2]
/** The cells of the bars in the table of scores, of which the first that fits is used. */
const BARS = [BAR_CELLS, 20, 12]
/** The width of the signers in front of a listed arrival order. */
const WHO = 24

/**
 * Draws a group of batches as text. A batch that is below another at most signers normally goes
 * first, unless the arrival orders form a cycle.
 */
export function drawOrderText(data: OrderData, options: TextOptions): Painted {
  const { width } = options
  const shape = layOutOrder(data)
  const { verdict, score, quotes } = orderOpening(data, shape)
  const table = scores(data, shape, width)
  const reasons = requestedBatchSentences(data)
  const drawn = shape.columns
    ? diagram(shape, shape.columns, width)
    : [['The arrival orders are not known; only the votes on pairs are available.']]
  const hasGroups = drawn.flat().some((piece) => piece[1]?.includes('{')) || shape.decided.length < data.order.length
  const notes = [
    ...orderNotes(data, shape, { group: hasGroups ? '{ }' : '', proof: '✗', gap: '·' }),
    ...(shape.hidden > 0 ? [`${shape.hidden} more batches are not drawn.`] : []),
  ]
  return printLines(
    [
      ...openingLines(verdict, score, width, table.cells),
      [['strong', orderTitle(data)]],
      ...drawn,
      ...notes.flatMap((note) => paragraph(note, 'faint', width)),
      [],
      ...sentenceLines(quotes, width),
      ...paragraph(`Decided order: ${groupsText(shape.decided, label) || 'none yet'}`, 'strong', width),
      ...table.lines,
      ...reasons.flatMap((reason) => paragraph(reason, 'ink', width)),
    ],
    options,
  )
}

function label({ letter }: DiagramLine): string {
  return letter
}

function diagram(shape: OrderLayout, signers: readonly ArrivalColumn[], width: number): Line[] {
  for (const isNarrow of [false, true]) {
    const positions = positionDiagram(shape, signers, isNarrow)
    const cell = CELLS.find(
      (one) => shape.lines.every(({ letter }) => columns(letter) < one) && gridWidth(positions, one, label) < width,
    )
    if (cell !== undefined) return grid(positions, cell, label)
  }
  return listOrders(signers, width)
}

function listOrders(all: readonly ArrivalColumn[], width: number): Line[] {
  const orders = arrivalOrders(all)
  const rest = orders.slice(DIAGRAM_LIMITS.arrivalOrders)
  const listed = orders.slice(0, DIAGRAM_LIMITS.arrivalOrders).flatMap(({ column, signers }) => {
    const { mark = ' ', tone = 'ink' as const } = column.finding ? FINDING_STYLES[column.finding] : {}
    const named = `${mark} ${signersText(signers)}`
    const who = named.length < WHO ? named : `${mark} ${count(signers.length, 'signer')}`
    const order = columnText(column, (line) => `${column.contradicted.includes(line) ? mark : ''}${label(line)}`)
    return paragraph(order || 'no counted votes', tone, width - WHO).map(
      (line, i): Line => [[tone, pad(i === 0 ? who : '', WHO)], ...line],
    )
  })
  const others = rest.reduce((sum, { signers }) => sum + signers.length, 0)
  return [
    [['faint', 'arrival orders, first arrival on the left']],
    ...listed,
    ...(rest.length === 0 ? [] : [[`  ${count(others, 'more signer')} in ${count(rest.length, 'other order')}`]]),
  ]
}

/**
 * Lists each batch with its score and its path. If the decided order is only partial, it also lists
 * the batches that each one directly follows. `cells` is the width of the bars, if they fit.
 */
function scores(data: OrderData, shape: OrderLayout, width: number): { lines: Line[]; cells: number | undefined } {
  const isPartial = shape.decided.some(({ length }) => length > 1)
  const rows = shape.lines.map((line) => {
    const score = batchScore(data, line.batch)
    const earlier = [...(shape.ancestors.get(line) ?? [])].sort((a, b) => a.line - b.line)
    const direct = earlier.filter((one) => !earlier.some((other) => shape.ancestors.get(other)?.has(one)))
    return {
      line,
      score,
      name: line.letter === line.name ? line.name : `${line.letter} ${line.isRequested ? '' : ' '}${line.name}`,
      percent: score ? describeScore(score).percent : '?',
      path: line.batch.ballot ? `ballot ${line.batch.ballot}` : line.batch.path,
      after: isPartial ? direct.map(label).join(' ') : '',
    }
  })
  const head = { name: 'batch', percent: 'score', path: 'path', after: isPartial ? 'after' : '' }
  const widest = (column: keyof typeof head) => Math.max(...[head, ...rows].map((row) => columns(row[column])))
  const words = widest('name') + 1 + widest('percent') + 2 + widest('path') + (isPartial ? 2 + widest('after') : 0)
  // The percentage says the most important part of a bar, so a narrow terminal does without bars.
  const cells = BARS.find((one) => words + one + 3 < width)
  const blank = cells === undefined ? '' : ' '.repeat(cells + 1)
  const format = (row: typeof head, tones: readonly [number | 'faint', Tone], bar: Line): Line => [
    [tones[0], pad(row.name, widest('name') + 1)],
    [tones[1], pad(row.percent, widest('percent'), 'right')],
    ...(cells === undefined ? [] : ['  ', ...bar]),
    [tones[1], `  ${pad(row.path, widest('path'))}  ${row.after}`.trimEnd()],
  ]
  const lines = [
    format(head, ['faint', 'faint'], [blank]),
    ...rows.map((row) => format(row, [lineColor(row.line), 'ink'], row.score ? scoreBar(row.score, cells) : [blank])),
    ...scoreNotes(data, cells === undefined ? '' : BAR_LEGEND).flatMap((note) => paragraph(note, 'faint', width)),
  ]
  return { lines, cells }
}
