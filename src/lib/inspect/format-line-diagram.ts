/**
 * Draws a line diagram (`line-diagram.ts`) for a terminal, as a grid with one row for each level.
 * The levels must be whole numbers, and no two points of a column may share one.
 */

import { columns, pad } from '../base/terminal-width.js'
import type { DiagramLine, LineDiagram } from './line-diagram.js'
import type { Line, Piece } from './terminal-formatting.js'

const AXIS_NAME = 'signer'

/** Returns the ANSI colour code of a line. */
export function lineColor({ line }: DiagramLine): number {
  return 31 + (line % 6)
}

/** Returns the width of the grid if each signer gets `cell` columns. */
export function gridWidth(diagram: LineDiagram, cell: number): number {
  return labelWidth(diagram) + 2 + diagram.columns.length * cell
}

function labelWidth({ ticks }: LineDiagram): number {
  return Math.max(4, ...ticks.map(({ label }) => columns(label)))
}

/**
 * Draws the grid. A highlighted point has a `*` before it, and an absent signer's cells are `×`.
 */
export function grid(diagram: LineDiagram, cell: number, label: (line: DiagramLine) => string): Line[] {
  const gutter = labelWidth(diagram)
  const rows = Array.from({ length: diagram.levels }, (_, i): Line => {
    const level = diagram.levels - 1 - i
    const tick = diagram.ticks.find((one) => one.level === level)
    const cells = diagram.columns.map(({ points, isAbsent }): Piece => {
      const point = points.find((one) => one.level === level)
      if (point)
        return [lineColor(point.line), pad(`${point.isHighlighted ? '*' : ''}${label(point.line)}`, cell, 'right')]
      if (tick?.type === 'threshold') return '┄'.repeat(cell)
      return ['faint', pad(tick?.type === 'gap' ? '' : isAbsent ? '×' : '·', cell, 'right')]
    })
    const name = pad(tick?.label ?? '', gutter, 'right')
    return [[tick?.type === 'threshold' ? 'ink' : 'faint', `${name} ${tick?.type === 'gap' ? '┊' : '│'}`], ...cells]
  })
  return [
    [['faint', diagram.caption]],
    ...rows,
    [['faint', `${' '.repeat(gutter)} └${'─'.repeat(diagram.columns.length * cell + 1)}`]],
    ...axis(diagram, cell),
  ]
}

/**
 * Draws the signer numbers under the grid. Digits are stacked vertically if the cells are too
 * narrow. The name of the axis is on the left if it fits there.
 */
function axis(diagram: LineDiagram, cell: number): Line[] {
  const gutter = labelWidth(diagram)
  const numbers = diagram.columns.map(({ signer }) => String(signer))
  const digits = String(numbers.length - 1).length
  const rows =
    digits < cell
      ? [numbers]
      : Array.from({ length: digits }, (_, row) => numbers.map((number) => number.padStart(digits)[row] ?? ''))
  return rows.map((row, i): Line => {
    const name = i === rows.length - 1 ? AXIS_NAME : ''
    const cells = row.map((text) => pad(text, cell, 'right')).join('')
    const [left, right] = gutter >= AXIS_NAME.length ? [name, ''] : ['', name && `  ${name}`]
    return [['faint', `${pad(left, gutter, 'right')}  ${cells}${right}`]]
  })
}

/** Draws the legend that maps letters to names, with several entries per line. */
export function legend(lines: readonly DiagramLine[], width: number): Line[] {
  const widest = Math.max(...lines.map(({ name }) => columns(name))) + 5
  const perLine = Math.max(1, Math.floor(width / widest))
  const rows: Line[] = []
  for (let i = 0; i < lines.length; i += perLine)
    rows.push(
      lines
        .slice(i, i + perLine)
        .flatMap((line): Piece[] => [[lineColor(line), line.letter], pad(` ${line.name}`, widest - 1)]),
    )
  return rows
}
