/** Draws measurements against the number of signers, which is on a logarithmic axis, in several panels. */
import { roundUpToNiceNumber } from './axis-svg.js'
import { DASHES, type Ink, mark, polyline, type Shape, svgDocument, text, textWidth } from './svg-primitives.js'

/** A measurement, and optionally the range in which it varied. */
interface Point {
  series: string
  n: number
  value: number
  range?: { min: number; max: number }
}

/** One panel of a chart. It has a line for each series that occurs in its points. */
export interface Panel {
  title: string
  /**
   * The values of the grid lines. The first and last value are the ends of the vertical axis, which is
   * linear if it starts at 0, and otherwise logarithmic.
   */
  marks: readonly number[]
  points: readonly Point[]
}

/** A chart with up to four series. Each element of `panels` is one row. */
export interface LineChart {
  title: string
  description: string
  series: readonly string[]
  panels: readonly (readonly Panel[])[]
  /** Sentences below the panels. */
  notes?: readonly string[]
}

interface Line {
  name: string
  tone: Ink
  shape: Shape
  dash: string | undefined
}

const LOOKS: readonly Omit<Line, 'name'>[] = [
  { tone: 'line0', shape: 'disc', dash: DASHES[0] },
  { tone: 'line2', shape: 'square', dash: DASHES[1] },
  { tone: 'line1', shape: 'up', dash: DASHES[2] },
  { tone: 'line3', shape: 'diamond', dash: DASHES[3] },
]
const [LEFT, TOP, WIDTH, HEIGHT, GAP] = [78, 96, 230, 220, 88]
/** The series of one size stand up to this far apart, because their ranges would otherwise hide each other. */
const MAX_SERIES_GAP = 7
const MAX_MARKS = 7

/** Returns the marks of a linear axis from 0 that holds the values. */
export function linearMarks(values: readonly number[]): number[] {
  const highest = Math.max(0, ...values) || 1
  const step = roundUpToNiceNumber(highest / (MAX_MARKS - 1))
  return Array.from({ length: Math.ceil(highest / step) + 1 }, (_, i) => i * step)
}

/** Returns the marks of a logarithmic axis that holds the values, or of a linear one if they include 0. */
export function logarithmicMarks(values: readonly number[]): number[] {
  const [lowest, highest] = [Math.min(...values), Math.max(...values)]
  if (values.length === 0 || lowest <= 0) return linearMarks(values)
  const first = Math.floor(Math.log10(lowest))
  const powers = Array.from({ length: Math.floor(Math.log10(highest)) - first + 2 }, (_, i) => 10 ** (first + i))
  const fine = powers
    .flatMap((power) => [power, 2 * power, 5 * power])
    .filter((value, i, all) => value <= highest || (all[i - 1] ?? 0) <= highest)
    .filter((_, i, all) => (all[i + 1] ?? Number.POSITIVE_INFINITY) > lowest)
  return fine.length <= MAX_MARKS ? fine : powers
}

/** Returns a self-contained SVG. */
export function lineChartSvg({ title, description, series, panels, notes = [] }: LineChart): string {
  const sizes = [...new Set(panels.flat().flatMap(({ points }) => points.map(({ n }) => n)))].sort((a, b) => a - b)
  const lines = LOOKS.slice(0, series.length).map((look, i) => ({ ...look, name: series[i] ?? '' }))
  const legendWidth = Math.max(170, ...series.map((name) => textWidth(name) + 56))
  return svgDocument({
    title,
    description,
    notes,
    width: LEFT + (panels[0]?.length ?? 0) * (WIDTH + GAP) - GAP + 24,
    height: TOP + panels.length * (HEIGHT + GAP) - GAP + (notes.length > 0 ? 64 : 56),
    body: [
      text(LEFT - 58, 30, title, { size: 16, strong: true }),
      ...lines.flatMap((line, i) => drawLegend(line, LEFT - 58 + i * legendWidth)),
      ...panels.flatMap((row, r) =>
        row.flatMap((panel, i) => drawPanel(panel, LEFT + i * (WIDTH + GAP), TOP + r * (HEIGHT + GAP), lines, sizes)),
      ),
    ],
  })
}

function drawLegend({ name, tone, shape, dash }: Line, x: number): string[] {
  const line: [number, number][] = [
    [x, 52],
    [x + 32, 52],
  ]
  return [
    polyline(line, tone, { 'stroke-width': 2, 'stroke-dasharray': dash }),
    mark(shape, x + 16, 52, 4, tone),
    text(x + 40, 56, name),
  ]
}

function drawPanel(
  { title, marks, points }: Panel,
  left: number,
  top: number,
  lines: readonly Line[],
  sizes: readonly number[],
): string[] {
  const scaled = marks[0] === 0 ? (value: number) => value : Math.log
  const [low, high] = [scaled(marks[0] ?? 1), scaled(marks.at(-1) ?? 10)]
  const [first, last] = [Math.log(sizes[0] ?? 1), Math.log(sizes.at(-1) ?? 10)]
  const x = (n: number) => left + 12 + (WIDTH - 24) * (last > first ? (Math.log(n) - first) / (last - first) : 0.5)
  const y = (value: number) => top + HEIGHT - (HEIGHT * (scaled(value) - low)) / (high - low)
  const distances = sizes.slice(1).map((n, i) => x(n) - x(sizes[i] ?? n))
  const seriesGap = Math.min(MAX_SERIES_GAP, Math.min(...distances) / lines.length)
  const across = (value: number): [number, number][] => [
    [left, y(value)],
    [left + WIDTH, y(value)],
  ]
  return [
    text(left, top - 12, title, { strong: true }),
    ...marks.flatMap((value) => [
      polyline(across(value), 'rule', { 'stroke-width': 1 }),
      text(left - 8, y(value) + 4, value.toLocaleString('en-US'), { anchor: 'end', tone: 'faint', size: 11 }),
    ]),
    ...labelledSizes(sizes, x).map((n) => text(x(n), top + HEIGHT + 18, String(n), { anchor: 'middle', size: 11 })),
    text(left + WIDTH / 2, top + HEIGHT + 38, 'signers', { anchor: 'middle', tone: 'faint', size: 11 }),
    ...lines.flatMap((line, i) => {
      const own = points.filter(({ series }) => series === line.name)
      const shift = own.some(({ range }) => range) ? seriesGap * (i - (lines.length - 1) / 2) : 0
      return drawSeries(line, own, (n) => x(n) + shift, y)
    }),
  ]
}

/** Leaves out the sizes whose label would touch that of a larger size. */
function labelledSizes(sizes: readonly number[], x: (n: number) => number): number[] {
  const labelled: number[] = []
  for (const n of [...sizes].reverse()) {
    const [next] = labelled
    if (next === undefined || x(next) - x(n) >= textWidth(`${n}  ${next}`, 11) / 2) labelled.unshift(n)
  }
  return labelled
}

function drawSeries(
  { name, tone, shape, dash }: Line,
  points: readonly Point[],
  x: (n: number) => number,
  y: (value: number) => number,
): string[] {
  if (points.length === 0) return []
  const path = points.map(({ n, value }): [number, number] => [x(n), y(value)])
  return [
    polyline(path, tone, { 'stroke-width': 2, 'stroke-dasharray': dash }),
    ...points.flatMap(({ n, value, range }) => {
      const tip = `${name}, n = ${n}: ${rounded(value)}`
      if (!range || range.min === range.max) return [mark(shape, x(n), y(value), 4.5, tone, tip)]
      return [
        drawRange(x(n), y(range.min), y(range.max), tone),
        mark(shape, x(n), y(value), 4.5, tone, `${tip} (${rounded(range.min)} to ${rounded(range.max)})`),
      ]
    }),
  ]
}

/** Draws a vertical bar with a short horizontal line at each end. */
function drawRange(x: number, bottom: number, top: number, tone: Ink): string {
  const end = (y: number) => [-3, 3, 0].map((dx): [number, number] => [x + dx, y])
  return polyline([...end(bottom), [x, top], ...end(top)], tone, { 'stroke-width': 1.2 })
}

/** Formats a value with three significant digits. */
function rounded(value: number): string {
  return Number(value.toPrecision(3)).toLocaleString('en-US')
}
