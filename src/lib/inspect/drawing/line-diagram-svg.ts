/** Draws a line diagram (`line-diagram.ts`) at the top of an SVG. */

import { DIAGRAM_LIMITS } from '../batch/diagram-data.js'
import { FINDING_STYLES } from '../batch/verdict.js'
import type { DiagramColumn, DiagramLine, DiagramPoint, LineDiagram } from './line-diagram.js'
import { dashOf, lineColorOf, nameOf, type Part, sample, shapeOf } from './line-styles.js'
import { box, findingFrame, type Ink, mark, polyline, text, textWidth } from './svg-primitives.js'
import { count } from './terminal-formatting.js'
import { element } from './xml-elements.js'

const LEFT = 64
const HEAD = 70
/** The height of a label. */
export const LABEL = 18
/** The font size of digits in narrow columns, and their line height if they are stacked. */
export const DIGITS = 10
const DIGIT_ROW = 11
/** The distance between the points of an unordered group, and the most that groups add in all. */
const GROUP = { spread: 19, total: 600 }

/** The coordinates of a diagram's columns and levels. `step` is the least width of a column. */
export interface Scales {
  readonly left: number
  readonly right: number
  readonly step: number
  readonly x: (column: number) => number
  readonly widthOf: (column: number) => number
  /** The distance between the points of an unordered group; 0 if the diagram has no groups. */
  readonly spread: number
  readonly y: (level: number) => number
}

/**
 * Draws a diagram whose columns are `step` pixels wide, and whose levels are `rise` pixels high.
 */
export function drawLines(diagram: LineDiagram, step: number, rise: number): Part & { scales: Scales } {
  const { caption, lines, columns, ticks, levels } = diagram
  const left = Math.max(LEFT, ...ticks.map(({ label }) => Math.ceil(textWidth(label, 11)) + 28))
  const bottom = HEAD + 20 + Math.max((levels - 1) * rise, (lines.length - 1) * LABEL)
  const extras = columns.map(
    (column) => Math.max(1, ...column.points.map((point) => groupOf(point, column).length)) - 1,
  )
  const spread = diagram.decided
    ? Math.min(GROUP.spread, GROUP.total / extras.reduce((sum, extra) => sum + extra, 1))
    : 0
  const widthOf = (column: number) => Math.max(step, (extras[column] ?? 0) * spread + Math.min(step, 34))
  const edges = [left]
  for (const column of columns.keys()) edges.push((edges[column] ?? left) + widthOf(column))
  const scales: Scales = {
    left,
    right: edges.at(-1) ?? left,
    step,
    spread,
    widthOf,
    x: (column) => (edges[column] ?? left) + widthOf(column) / 2,
    y: (level) => bottom - level * rise,
  }
  const drawn = lines.map((line) => polylineOf(line, columns, scales))
  const labels = (diagram.decided ? decidedLabels : endLabels)(diagram, scales)
  const numbers = signerNumbers(diagram, scales, bottom + (diagram.decided ? 28 : 24))
  return {
    body: [
      text(20, 50, caption, { size: 11, tone: 'faint' }),
      ...rules(diagram, scales),
      ...absences(diagram, scales),
      ...findings(diagram, scales, numbers.bottom),
      ...groupBoxes(diagram, scales),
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

function groupOf({ level }: DiagramPoint, { points }: DiagramColumn): DiagramPoint[] {
  return points.filter((point) => point.level === level)
}

/** Frames the column of each signer with a finding, and puts the finding's mark at its top. */
function findings({ columns, levels }: LineDiagram, { x, y, widthOf }: Scales, bottom: number): string[] {
  const top = y(levels - 1) - 32
  return columns.flatMap(({ finding }, column) => {
    if (!finding) return []
    const { mark: sign, tone, word } = FINDING_STYLES[finding]
    const width = widthOf(column)
    const label = textWidth(`${sign} ${word} `, 11) < width ? `${sign} ${word}` : sign
    return [
      findingFrame(finding, x(column) - width / 2, top, width, bottom + 7 - top),
      text(x(column), top + 14, label, { size: 11, tone, strong: true, anchor: 'middle' }),
    ]
  })
}

/** Draws a box around each unordered group. */
function groupBoxes({ columns }: LineDiagram, { x, y, spread, step }: Scales): string[] {
  return columns.flatMap((one, column) =>
    one.points.flatMap((point) => {
      const group = groupOf(point, one)
      if (spread === 0 || group[1] !== point) return []
      const width = (group.length - 1) * spread + Math.min(step - 2, 26)
      const tip = `the votes of signer ${one.signer} give these batches no single order`
      return box(x(column) - width / 2, y(point.level) - 11, width, 22, { fill: 'paper', stroke: 'faint', tip })
    }),
  )
}

/** Lists the lines on the right in the decided order, first at the bottom, with their positions. */
function decidedLabels(
  { lines, levels, decided = [] }: LineDiagram,
  { right, y }: Scales,
): { body: string[]; right: number } {
  const start = right + 50
  const rise = Math.max(LABEL, (y(0) - y(levels - 1)) / Math.max(1, lines.length - 1))
  const isShared = (position: number | null) => decided.indexOf(position) !== decided.lastIndexOf(position)
  const head = `decided order${decided.some((one) => one !== null && isShared(one)) ? ' (= unordered)' : ''}`
  const rows = lines.map((line, i) => {
    const [at, position = null] = [y(0) - i * rise, decided[i]]
    const rank = position === null ? '–' : `${isShared(position) ? '=' : ''}${position}`
    return (
      text(start - 8, at + 4, rank, { size: 11, anchor: 'end' }) +
      sample(line, start, at) +
      nameOf(line, start + 42, at)
    )
  })
  return {
    body: [...rows, text(start, y(0) + 28, head, { size: 11, tone: 'faint' })],
    right: start + Math.max(textWidth(head, 11), ...lines.map(({ name }) => 42 + textWidth(name))),
  }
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
  const body = signers.flatMap(({ signer, finding }, column) => {
    const digits = isFlat ? [String(signer)] : [...String(signer).padStart(longest)]
    return digits.map((digit, row) =>
      text(x(column), top + row * DIGIT_ROW, digit.trim(), {
        size: isFlat ? 11 : DIGITS,
        tone: finding ? FINDING_STYLES[finding].tone : 'faint',
        strong: finding !== undefined,
        anchor: 'middle',
      }),
    )
  })
  return { body: [head, ...body], width: 0, bottom: top + (rows - 1) * DIGIT_ROW }
}

/** Draws one line with its markers. A highlighted or contradicted point gets a ring. */
function polylineOf(
  line: DiagramLine,
  columns: readonly DiagramColumn[],
  { x, y, step, spread }: Scales,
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
    const group = groupOf(point, one)
    const at: [number, number] = [x(column) + (group.indexOf(point) - (group.length - 1) / 2) * spread, y(point.level)]
    // A line through a group would suggest a position within it.
    if (spread > 0 && group.length > 1) parts.push([])
    else parts.at(-1)?.push(at)
    if (point.isHighlighted) marks += ring(...at, radius + 5, color)
    if (point.isContradicted) marks += ring(...at, radius + 3.5, 'bad')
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
