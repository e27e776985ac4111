/**
 * Draws the line diagram of arrival orders for a terminal: signers from left to right, arrival
 * positions from bottom to top, and one mark per batch. If the signers do not fit, it prints a
 * summary of their arrival orders instead. `format-order-tables.ts` formats the tables below the
 * diagram.
 */

import type { Painted, TextOptions } from '../base/sanitize-output.js'
import { columns, pad, wrap } from '../base/terminal-width.js'
import {
  type ArrivalColumn,
  arrivalOrders,
  layOutOrder,
  type OrderLayout,
  type OrderLine,
  orderNotes,
  orderTitle,
  positionDiagram,
} from './batch-order-diagram-layout.js'
import { DIAGRAM_LIMITS, type OrderData } from './diagram-data.js'
import { grid, gridWidth, legend, lineColor } from './format-line-diagram.js'
import type { DiagramLine } from './line-diagram.js'
import { count, type Line, type Piece, printLines } from './terminal-formatting.js'

/** The maximum width of a batch name that fits into a cell, in columns. */
const SHORT_NAME = 4

/**
 * Draws the line diagram of a group of batches as text. A batch that is below another at most
 * signers normally goes first, unless the arrival orders form a cycle.
 */
export function drawOrderText(data: OrderData, options: TextOptions): Painted {
  const shape = layOutOrder(data)
  const body = shape.columns
    ? diagram(shape, shape.columns, options.width)
    : [['The arrival orders are not known; only the votes on pairs are available.']]
  const hidden: Line[] = shape.hidden > 0 ? [[['faint', `${shape.hidden} more batches are not drawn.`]]] : []
  const notes = orderNotes(data).flatMap((note) => wrap(note, options.width).map((line): Line => [['faint', line]]))
  return printLines([[['strong', orderTitle(data)]], ...notes, [], ...body, ...hidden], options)
}

/**
 * Returns the label of a batch in a narrow cell: its name if all names are short, otherwise its
 * letter.
 */
export function markOf({ lines }: OrderLayout, line: OrderLine): string {
  return lines.every(({ name }) => columns(name) <= SHORT_NAME) ? line.name : line.letter
}

function diagram(shape: OrderLayout, signers: readonly ArrivalColumn[], width: number): Line[] {
  const widest = Math.max(0, ...shape.lines.map(({ name }) => columns(name)))
  const positions = positionDiagram(shape, signers)
  const fits = (cell: number) => gridWidth(positions, cell) <= width
  const named = widest <= SHORT_NAME && fits(widest + 1)
  const cell = named ? Math.max(widest + 1, 3) : fits(3) ? 3 : 2
  if (!fits(cell)) return summary(shape, signers, width)
  const label = named ? (line: DiagramLine) => line.name : (line: DiagramLine) => line.letter
  return [...grid(positions, cell, label), ...(named ? [] : [[], ...legend(shape.lines, width)])]
}

function summary(shape: OrderLayout, signers: readonly ArrivalColumn[], width: number): Line[] {
  const orders = arrivalOrders(signers)
  const shown = orders.slice(0, DIAGRAM_LIMITS.arrivalOrders)
  const rest = orders.slice(shown.length)
  const listed = shown.map(({ lines, signers: signerIndexes }): Line => {
    const who = signerIndexes.length === 1 ? `signer ${signerIndexes[0]}` : `${signerIndexes.length} signers`
    return [
      `  ${pad(who, 13)}`,
      ...(lines.length === 0 ? ['saw none'] : lines.map((line): Piece => [lineColor(line), `${line.letter} `])),
    ]
  })
  const others = rest.reduce((sum, { signers: signerIndexes }) => sum + signerIndexes.length, 0)
  return [
    [`${count(signers.length, 'signer')} do not fit into ${width} columns.`],
    ['Their arrival orders, first arrival on the left, most frequent first:'],
    ...listed,
    ...(rest.length === 0 ? [] : [[`  ${count(others, 'more signer')} in ${count(rest.length, 'other order')}`]]),
    [],
    ...positionCounts(shape, signers),
    [],
    ...legend(shape.lines, width),
  ]
}

/** Draws a table of how many signers received each batch at each arrival position. */
function positionCounts(shape: OrderLayout, signers: readonly ArrivalColumn[]): Line[] {
  const cell = String(signers.length).length + 1
  const rows = shape.lines.map((_, i): Line => {
    const position = shape.lines.length - i
    const cells = shape.lines.map((line): Piece => {
      const seen = signers.filter(({ lines }) => lines[position - 1] === line).length
      return seen === 0 ? ['faint', pad('·', cell, 'right')] : [lineColor(line), pad(String(seen), cell, 'right')]
    })
    return [['faint', `${pad(String(position), 4, 'right')} │`], ...cells]
  })
  const letters = shape.lines.map((line): Piece => [lineColor(line), pad(line.letter, cell, 'right')])
  return [
    ['Number of signers per batch and arrival position, first at the bottom:'],
    ...rows,
    [['faint', '      '], ...letters],
  ]
}
