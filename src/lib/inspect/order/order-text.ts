/**
 * Draws the order of conflicting batches for a terminal: the verdict, the line diagram of arrival
 * orders, and each batch's score. If the signers do not fit side by side, their arrival orders are
 * listed instead. `tables-text.ts` formats the full derivation.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, pad } from '../../base/terminal-width.js'
import { slowRoundsText } from '../batch/agreement.js'
import { DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import { FINDING_STYLES, quotesOf, type Sentence, sentenceLines } from '../batch/verdict.js'
import type { DiagramLine } from '../drawing/line-diagram.js'
import { grid, gridWidth, lineColor } from '../drawing/line-diagram-text.js'
import { signersText } from '../drawing/signer-numbers.js'
import { bar, count, type Line, paragraph, printLines, shortId } from '../drawing/terminal-formatting.js'
import { orderVerdict, scoreText, sentencesAbout } from './order-explanations.js'
import {
  type ArrivalColumn,
  arrivalOrders,
  fastQuorumOf,
  groupsText,
  layOutOrder,
  type OrderLayout,
  type OrderLine,
  orderNotes,
  orderTitle,
  positionDiagram,
  scoreVotes,
} from './order-layout.js'

/** The maximum width of a batch name that fits into a cell, in columns. */
const SHORT_NAME = 4
/** The widths of a signer's column, of which the first that fits is used. */
const CELLS = [5, 3, 2]
const BAR = 14
/** The heading of the column with the batches that a batch directly follows. */
const AFTER = 'after'
/** The width of the signers in front of a listed arrival order. */
const WHO = 24

/**
 * Draws a group of batches as text. A batch that is below another at most signers normally goes
 * first, unless the arrival orders form a cycle.
 */
export function drawOrderText(data: OrderData, options: TextOptions): Painted {
  const { width } = options
  const shape = layOutOrder(data)
  const label = (line: DiagramLine) => markOf(shape, line)
  const reasons = data.asked ? sentencesAbout(data, data.asked.batchId, label) : []
  const notes = [
    ...orderNotes(data, shape, { group: '{ }', proof: '✗' }),
    ...(shape.hidden > 0 ? [`${shape.hidden} more batches are not drawn.`] : []),
  ]
  return printLines(
    [
      ...sentenceLines(withLetters(orderVerdict(data, shape), shape, true), width),
      [['strong', orderTitle(data)]],
      ...(shape.columns
        ? diagram(shape, shape.columns, width)
        : [['The arrival orders are not known; only the votes on pairs are available.']]),
      [],
      ...sentenceLines(withLetters(quotesOf(data), shape, false), width),
      ...paragraph(`Decided order: ${groupsText(shape.decided, label) || 'none yet'}`, 'strong', width),
      ...scores(data, shape, width),
      ...(reasons.length + notes.length > 0 ? [[]] : []),
      ...reasons.flatMap((reason) => paragraph(reason, 'ink', width)),
      ...notes.flatMap((note) => paragraph(note, 'faint', width)),
    ],
    options,
  )
}

/**
 * Returns the label of a batch in a narrow cell: its name if all names are short, otherwise its
 * letter.
 */
export function markOf({ lines }: OrderLayout, line: DiagramLine): string {
  return lines.every(({ name }) => columns(name) <= SHORT_NAME) ? line.name : line.letter
}

/** Names the batches of a proof as the diagram does, and optionally keeps their short ids. */
function withLetters(sentences: readonly Sentence[], shape: OrderLayout, keepsIds: boolean): Sentence[] {
  const rename = (prefix: string) => {
    const [line, other] = shape.lines.filter(({ batch }) => batch.id.startsWith(prefix))
    return line && !other ? `${markOf(shape, line)}${keepsIds ? ` ${shortId(prefix)}` : ''}` : prefix
  }
  return sentences.map(({ tone, text }) => ({
    tone,
    text: tone === 'bad' ? text.replace(/\b[0-9a-f]{8,12}\b/g, rename) : text,
  }))
}

function diagram(shape: OrderLayout, signers: readonly ArrivalColumn[], width: number): Line[] {
  const marks = shape.lines.map((line) => markOf(shape, line))
  const label = ({ line }: DiagramLine) => marks[line] ?? ''
  const positions = positionDiagram(shape, signers)
  const cell = CELLS.find(
    (one) => marks.every((mark) => columns(mark) < one) && gridWidth(positions, one, label) < width,
  )
  return cell === undefined ? listOrders(signers, label, width) : grid(positions, cell, label)
}

function listOrders(all: readonly ArrivalColumn[], label: (line: OrderLine) => string, width: number): Line[] {
  const orders = arrivalOrders(all)
  const rest = orders.slice(DIAGRAM_LIMITS.arrivalOrders)
  const listed = orders.slice(0, DIAGRAM_LIMITS.arrivalOrders).flatMap(({ column, signers }) => {
    const { mark = ' ', tone = 'ink' as const } = column.finding ? FINDING_STYLES[column.finding] : {}
    const named = `${mark} ${signersText(signers)}`
    const who = named.length < WHO ? named : `${mark} ${count(signers.length, 'signer')}`
    const order = groupsText(column.groups, (line) => `${column.contradicted.includes(line) ? mark : ''}${label(line)}`)
    return paragraph(order || 'no votes', tone, width - WHO).map(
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

/** Lists each batch with its score, and the batches that it directly follows. */
function scores(data: OrderData, shape: OrderLayout, width: number): Line[] {
  const nameOf = (line: OrderLine) =>
    markOf(shape, line) === line.name ? line.name : `${line.letter} ${line.isRequested ? '' : ' '}${line.name}`
  const wide = Math.max(5, ...shape.lines.map((line) => columns(nameOf(line)))) + 2
  const words = Math.max(0, ...shape.lines.map(({ batch }) => scoreText(data, batch).length)) + 2
  const needed = fastQuorumOf(data)
  // The words say everything that a bar shows, so a narrow terminal does without the bars.
  const hasBars = wide + BAR + 1 + words + AFTER.length <= width
  const rows = shape.lines.map((line): Line => {
    const score = scoreVotes(data, line.batch)
    const { filled, rest } = bar(score, needed, Math.max(needed, line.batch.votes), BAR)
    const earlier = [...(shape.ancestors.get(line) ?? [])].sort((a, b) => a.line - b.line)
    const direct = earlier.filter((one) => !earlier.some((other) => shape.ancestors.get(other)?.has(one)))
    const tone = score >= needed ? 'good' : 'warn'
    const drawn: Line = hasBars ? [[tone, filled], ['faint', rest], ' '] : []
    return [
      [lineColor(line), pad(nameOf(line), wide)],
      ...drawn,
      `${pad(scoreText(data, line.batch), words)}${direct.map((one) => markOf(shape, one)).join(' ')}`,
    ]
  })
  const threshold = `${needed}${hasBars ? ' (the tick in each bar)' : ''}`
  const note = `Score: the signers whose counted votes agree on the batch’s most disputed pair. With ${threshold}, a batch is decided at once; with fewer, it needs ${slowRoundsText(data)}.`
  return [
    [['faint', `${pad('batch', wide)}${pad('score', words + (hasBars ? BAR + 1 : 0))}${AFTER}`]],
    ...rows,
    ...paragraph(note, 'faint', width),
  ]
}
