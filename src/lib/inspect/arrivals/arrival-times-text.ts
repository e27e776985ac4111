/** Draws the arrival times of a transaction and its neighbours for a terminal. */
import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, pad, wrap } from '../../base/terminal-width.js'
import { grid, gridWidth, legend } from '../drawing/line-diagram-text.js'
import { type Line, printLines } from '../drawing/terminal-formatting.js'
import type { ArrivalTimes } from './arrival-times.js'
import {
  ARRIVALS_CHECKED,
  arrivalsDiagram,
  arrivalsFacts,
  arrivalsTable,
  arrivalsTitle,
} from './arrival-times-layout.js'

/** The widths of a signer's column, of which the first that fits is used. */
const CELLS = [5, 3, 2]

/**
 * Draws the line diagram and the table of exact times. If the signers do not fit into the width,
 * only the table is drawn. `notes` are printed at the end.
 */
export function drawArrivalsText(data: ArrivalTimes, notes: readonly string[], options: TextOptions): Painted {
  const { width } = options
  const diagram = arrivalsDiagram(data, 'rows')
  const cell = CELLS.find((one) => gridWidth(diagram, one) < width)
  const chart =
    cell === undefined ? [] : [...grid(diagram, cell, ({ letter }) => letter), [], ...legend(diagram.lines, width), []]
  const wrapped = (sentences: readonly string[]) => sentences.flatMap((sentence) => wrap(sentence, width))
  const faint = [
    '* marks the arrival that completed a majority, and ┊ stands for omitted time.',
    ...notes,
    ARRIVALS_CHECKED,
  ]
  return printLines(
    [
      [['strong', arrivalsTitle(data)]],
      [],
      ...chart,
      ...table(data),
      [],
      ...wrapped(arrivalsFacts(data)).map((line): Line => [line]),
      ...wrapped(faint).map((line): Line => [['faint', line]]),
    ],
    options,
  )
}

function table(data: ArrivalTimes): Line[] {
  const { head, rows } = arrivalsTable(data)
  const widths = head.map((_, i) => Math.max(...[head, ...rows].map((cells) => columns(cells[i] ?? ''))))
  const textOf = (cells: readonly string[]) => cells.map((text, i) => pad(text, widths[i] ?? 0, 'right')).join('  ')
  return [
    [['faint', textOf(head)]],
    ...rows.map((cells, i): Line => [[i === rows.length - 1 ? 'strong' : 'ink', textOf(cells)]]),
  ]
}
