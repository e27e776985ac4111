/** Draws measurements against the number of signers, in panels with two logarithmic axes. */
import {
  DASHES,
  type Ink,
  mark,
  polyline,
  type Shape,
  svgDocument,
  text,
  textWidth,
} from '../../src/lib/inspect/drawing/svg-primitives.js'

/** One panel of a chart. It has a line for each series that occurs in its points. */
export interface Panel {
  title: string
  /** The values of the grid lines. The first and last value are the ends of the axis. */
  marks: readonly number[]
  points: readonly { series: string; n: number; value: number }[]
}

/** A chart with up to four series. Each element of `panels` is one row. */
export interface LineChart {
  title: string
  description: string
  series: readonly string[]
  panels: readonly (readonly Panel[])[]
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

/** Returns a self-contained SVG. */
export function lineChartSvg({ title, description, series, panels }: LineChart): string {
  const sizes = [...new Set(panels.flat().flatMap(({ points }) => points.map(({ n }) => n)))].sort((a, b) => a - b)
  const lines = LOOKS.slice(0, series.length).map((look, i) => ({ ...look, name: series[i] ?? '' }))
  const legendWidth = Math.max(170, ...series.map((name) => textWidth(name) + 56))
  return svgDocument({
    title,
    description,
    width: LEFT + (panels[0]?.length ?? 0) * (WIDTH + GAP) - GAP + 24,
    height: TOP + panels.length * (HEIGHT + GAP) - GAP + 56,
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
  const [low, high] = [Math.log(marks[0] ?? 1), Math.log(marks.at(-1) ?? 10)]
  const [first, last] = [Math.log(sizes[0] ?? 1), Math.log(sizes.at(-1) ?? 10)]
  const x = (n: number) => left + 12 + ((WIDTH - 24) * (Math.log(n) - first)) / Math.max(1, last - first)
  const y = (value: number) => top + HEIGHT - (HEIGHT * (Math.log(value) - low)) / (high - low)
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
    ...sizes.map((n) => text(x(n), top + HEIGHT + 18, String(n), { anchor: 'middle', size: 11 })),
    text(left + WIDTH / 2, top + HEIGHT + 38, 'signers', { anchor: 'middle', tone: 'faint', size: 11 }),
    ...lines.flatMap(({ name, tone, shape, dash }) => {
      const own = points.filter(({ series }) => series === name)
      const path = own.map(({ n, value }): [number, number] => [x(n), y(value)])
      return [
        polyline(path, tone, { 'stroke-width': 2, 'stroke-dasharray': dash }),
        ...own.map(({ n, value }) => mark(shape, x(n), y(value), 4.5, tone, `${name}, n = ${n}: ${rounded(value)}`)),
      ]
    }),
  ]
}

/** Formats a value with three significant digits. */
function rounded(value: number): string {
  return Number(value.toPrecision(3)).toLocaleString('en-US')
}
