/** Draws a line diagram (`line-diagram.ts`) at the top of an SVG. */

import { DIAGRAM_LIMITS } from './diagram-data.js'
import type { DiagramColumn, DiagramLine, DiagramPoint, LineDiagram } from './line-diagram.js'
import { dashOf, lineColorOf, nameOf, type Part, sample, shapeOf } from './line-styles-for-order-diagrams.js'
import { type Ink, mark, polyline, text, textWidth } from './svg-primitives.js'
import { count } from './terminal-formatting.js'
import { element } from './xml-elements.js'

const LEFT = 64
const HEAD = 70
/** The height of a label. */
export const LABEL = 18
/** The font size of digits in narrow columns, and their line height if they are stacked. */
export const DIGITS = 10
const DIGIT_ROW = 11

/** The coordinates of a diagram's columns and levels. `step` is the width of a column. */
export interface Scales {
  readonly left: number
  readonly right: number
  readonly step: number
  readonly x: (column: number) => number
  readonly y: (level: number) => number
}

/**
 * Draws a diagram whose columns are `step` pixels wide, and whose levels are `rise` pixels high.
 */
export function drawLines(diagram: LineDiagram, step: number, rise: number): Part & { scales: Scales } {
  const { caption, lines, columns, ticks, levels } = diagram
  const left = Math.max(LEFT, ...ticks.map(({ label }) => Math.ceil(textWidth(label, 11)) + 28))
  const bottom = HEAD + 20 + Math.max((levels - 1) * rise, (lines.length - 1) * LABEL)
  const scales: Scales = {
    left,
    right: left + columns.length * step,
    step,
    x: (column) => left + step / 2 + column * step,
    y: (level) => bottom - level * rise,
  }
  const drawn = lines.map((line) => polylineOf(line, columns, scales))
  const labels = endLabels(diagram, scales)
  const numbers = signerNumbers(diagram, scales, bottom + 24)
  return {
    body: [
      text(20, 50, caption, { size: 11, tone: 'faint' }),
      ...rules(diagram, scales),
      ...absences(diagram, scales),
      ...drawn.map(({ path }) => path),
      ...drawn.map(({ marks }) => marks),
      ...labels.body,
      ...numbers.body,
    ],
    width: Math.max(labels.right, 20 + textWidth(caption, 11)),
    bottom: numbers.bottom,
    scales,
  }
}

function pointOf(line: DiagramLine, { points }: DiagramColumn): DiagramPoint | undefined {
  return points.find((point) => point.line === line)
}

const RULE_DASHES = { threshold: '6 4', gap: '1 5' }

function rules({ ticks }: LineDiagram, { left, right, y }: Scales): string[] {
  return ticks.map(({ level, label, type }) => {
    const ends: [number, number][] = [
      [left, y(level)],
      [right, y(level)],
    ]
    const tone = type === 'threshold' ? 'ink' : 'faint'
    return (
      polyline(ends, type ? tone : 'rule', { 'stroke-width': 1, 'stroke-dasharray': type && RULE_DASHES[type] }) +
      text(left - 8, y(level) + 4, label, { size: 11, tone, anchor: 'end' })
    )
  })
}

/** Draws a cross at the foot of each column whose signer has made no statement. */
function absences({ columns }: LineDiagram, { x, y }: Scales): string[] {
  return columns.flatMap(({ signer, isAbsent }, column) =>
    isAbsent ? [mark('cross', x(column), y(0) + 7, 4, 'faint', `signer ${signer}: no report`)] : [],
  )
}

/**
 * Draws the signer numbers under the columns. Digits are stacked vertically in narrow columns. If
 * there are too many signers, only their count is shown.
 */
function signerNumbers({ columns: signers }: LineDiagram, { left, step, x }: Scales, top: number): Part {
  const head = text(left - 8, top, 'signer', { size: 11, tone: 'faint', anchor: 'end' })
  if (signers.length > DIAGRAM_LIMITS.matrixSigners)
    return {
      body: [text(left, top, count(signers.length, 'signer'), { size: 11, tone: 'faint' })],
      width: 0,
      bottom: top,
    }
  const longest = Math.max(...signers.map(({ signer }) => String(signer).length))
  const isFlat = textWidth('0'.repeat(longest), 11) + 3 <= step
  const rows = isFlat ? 1 : longest
  const body = signers.flatMap(({ signer }, column) => {
    const digits = isFlat ? [String(signer)] : [...String(signer).padStart(longest)]
    return digits.map((digit, row) =>
      text(x(column), top + row * DIGIT_ROW, digit.trim(), {
        size: isFlat ? 11 : DIGITS,
        tone: 'faint',
        anchor: 'middle',
      }),
    )
  })
  return { body: [head, ...body], width: 0, bottom: top + (rows - 1) * DIGIT_ROW }
}

/** Draws one line with its markers. A highlighted point gets a ring. */
function polylineOf(
  line: DiagramLine,
  columns: readonly DiagramColumn[],
  { x, y, step }: Scales,
): { path: string; marks: string } {
  const radius = Math.min(5.5, Math.max(2.6, step * 0.34))
  const color = lineColorOf(line)
  const parts: [number, number][][] = [[]]
  let marks = ''
  columns.forEach((one, column) => {
    const point = pointOf(line, one)
    if (!point) {
      parts.push([])
      return
    }
    const at: [number, number] = [x(column), y(point.level)]
    parts.at(-1)?.push(at)
    if (point.isHighlighted) marks += ring(...at, radius + 5, color)
    marks += mark(shapeOf(line), ...at, radius, color, point.tip)
  })
  const strokeStyle = {
    'stroke-width': Math.min(2, radius * 0.45) * (line.isRequested ? 2.5 : 1),
    'stroke-dasharray': dashOf(line),
    'stroke-linejoin': 'round',
  }
  const path = parts
    .filter((part) => part.length > 1)
    .map((part) => polyline(part, color, strokeStyle))
    .join('')
  return { path, marks }
}

/** Draws a circle that, unlike the marker `ring`, does not cover other markers. */
function ring(cx: number, cy: number, r: number, color: Ink): string {
  return element('circle', { cx, cy, r, class: `mp-s-${color}`, fill: 'none', stroke: '#555', 'stroke-width': 2 })
}

/**
 * Draws the labels on the right, each as close to the end of its line as possible without
 * overlapping.
 */
function endLabels({ lines, columns }: LineDiagram, { right, y }: Scales): { body: string[]; right: number } {
  const wanted = lines.map((line) => {
    const seen = columns.findLast((column) => pointOf(line, column))
    const at = y((seen && pointOf(line, seen))?.level ?? 0)
    return { line, at, y: at, ends: seen !== undefined && seen === columns.at(-1) }
  })
  // Place the labels from bottom to top, each at least one line above the previous label. The chart
  // is tall enough for all of them.
  const placed = wanted.sort((a, b) => b.at - a.at || a.line.line - b.line.line)
  placed.forEach((label, i) => {
    const below = placed[i - 1]
    if (below) label.y = Math.min(label.at, below.y - LABEL)
  })
  const highest = Math.max(0, HEAD - 4 - (placed.at(-1)?.y ?? HEAD))
  for (const label of highest > 0 ? [...placed].reverse() : []) {
    const above = placed[placed.indexOf(label) + 1]
    label.y = above ? Math.max(label.y, above.y + LABEL) : label.y + highest
  }
  const start = right + 26
  const body = placed.map(({ line, at, y: level, ends }) => {
    const leader = ends
      ? polyline(
          [
            [right + 2, at],
            [start - 4, level],
          ],
          lineColorOf(line),
          { 'stroke-width': 1, 'stroke-dasharray': '1 2' },
        )
      : ''
    return leader + sample(line, start, level) + nameOf(line, start + 42, level)
  })
  return { body, right: start + 42 + Math.max(0, ...placed.map(({ line }) => textWidth(line.name))) }
}
