/**
 * Draws a line diagram (`line-diagram.ts`) for a terminal, as a grid with one row for each level.
 * The levels must be whole numbers. Points of a column that share a level are put in braces.
 */

import { columns, pad } from '../../base/terminal-width.js'
import { FINDING_STYLES } from '../batch/verdict.js'
import type { DiagramColumn, DiagramLine, LineDiagram } from './line-diagram.js'
import type { Line, Piece } from './terminal-formatting.js'

const AXIS_NAME = 'signer'

/** Returns the ANSI colour code of a line. Red is reserved for proofs. */
export function lineColor({ line }: DiagramLine): number {
  return 32 + (line % 5)
}

type Label = (line: DiagramLine) => string
type Cell = (readonly [number | 'bad' | 'ink', string])[]

/** Returns the width of the grid if each signer gets at least `cell` columns. */
export function gridWidth(diagram: LineDiagram, cell: number, label: Label = ({ letter }) => letter): number {
  return diagram.columns.reduce((sum, column) => sum + columnWidth(column, cell, label), labelWidth(diagram) + 2)
}

function columnWidth(column: DiagramColumn, cell: number, label: Label): number {
  const cells = column.points.map(({ level }) => cellAt(column, level, label))
  return Math.max(cell, ...cells.map((one) => widthOf(one) + (one.length > 1 ? 1 : 0)))
}

function widthOf(cell: Cell): number {
  return columns(cell.map(([, text]) => text).join(''))
}

function cellAt({ points, contradictedLevels }: DiagramColumn, level: number, label: Label): Cell {
  if (contradictedLevels?.includes(level)) return [['bad', FINDING_STYLES.proof.mark]]
  const here = points.filter((point) => point.level === level)
  const pieces = here.flatMap(
    ({ line, isHighlighted, isContradicted }, i): Cell => [
      ...(i > 0 ? [['ink', ' '] as const] : []),
      ...(isContradicted ? [['bad', FINDING_STYLES.proof.mark] as const] : []),
      [lineColor(line), `${isHighlighted ? '*' : ''}${label(line)}`],
    ],
  )
  return here.length > 1 ? [['ink', '{'], ...pieces, ['ink', '}']] : pieces
}

function labelWidth({ ticks }: LineDiagram): number {
  return Math.max(4, ...ticks.map(({ label }) => columns(label)))
}

/**
 * Draws the grid. A highlighted point has a `*` before it, and an absent signer's cells are `×`.
 */
export function grid(diagram: LineDiagram, cell: number, label: Label): Line[] {
  const gutter = labelWidth(diagram)
  const sized = diagram.columns.map((column) => ({ ...column, width: columnWidth(column, cell, label) }))
  const rows = Array.from({ length: diagram.levels }, (_, i): Line => {
    const level = diagram.levels - 1 - i
    const tick = diagram.ticks.find((one) => one.level === level)
    const cells = sized.flatMap((column): Piece[] => {
      const { width, isAbsent } = column
      const content = cellAt(column, level, label)
      if (content.length > 0) return aligned(content, widthOf(content), width)
      if (tick?.type === 'threshold') return ['┄'.repeat(width)]
      return aligned([['faint', tick?.type === 'gap' ? ' ' : isAbsent ? '×' : '·']], 1, width)
    })
    const name = pad(tick?.label ?? '', gutter, 'right')
    return [[tick?.type === 'threshold' ? 'ink' : 'faint', `${name} ${tick?.type === 'gap' ? '┊' : '│'}`], ...cells]
  })
  return [
    [['faint', diagram.caption]],
    ...rows,
    [['faint', `${' '.repeat(gutter)} └${'─'.repeat(gridWidth(diagram, cell, label) - gutter - 1)}`]],
    ...signerAxis(sized).map((cells, i, { length }): Line => {
      const name = i === length - 1 ? AXIS_NAME : ''
      return [['faint', pad(pad(name, gutter, 'right'), gutter + 2)], ...cells]
    }),
  ]
}

/** The widest column whose content is aligned to the right. A wider one holds a group. */
const NARROW = 5

function aligned(pieces: readonly Piece[], used: number, width: number): Piece[] {
  const spare = Math.max(0, width - used)
  const after = width > NARROW ? Math.floor(spare / 2) : 0
  return [' '.repeat(spare - after), ...pieces, ' '.repeat(after)]
}

/**
 * Draws the numbers of signers, each after the mark of its finding. In narrow columns the marks
 * get their own row, and in the narrowest the digits are stacked too.
 */
export function signerAxis(
  signers: readonly (Pick<DiagramColumn, 'signer' | 'finding'> & { width: number })[],
): Line[] {
  const labels = signers.map(({ signer, finding, width }) => {
    const { mark = '', tone = 'faint' as const } = finding ? FINDING_STYLES[finding] : {}
    return { mark, number: String(signer), tone, width }
  })
  const rowOf = (textOf: (label: (typeof labels)[number]) => string): Line =>
    labels.flatMap((label) => {
      const text = textOf(label).trim()
      return aligned(text === '' ? [] : [[label.tone, text]], text.length, label.width)
    })
  if (labels.every(({ mark, number, width }) => mark.length + number.length < width))
    return [rowOf(({ mark, number }) => mark + number)]
  const marks = labels.some(({ mark }) => mark !== '') ? [rowOf(({ mark }) => mark)] : []
  if (labels.every(({ number, width }) => number.length < width)) return [...marks, rowOf(({ number }) => number)]
  const length = Math.max(...labels.map(({ number }) => number.length))
  return [...marks, ...Array.from({ length }, (_, row) => rowOf(({ number }) => number.padStart(length).charAt(row)))]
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
