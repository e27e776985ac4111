/** Draws several transactions on one time axis as SVG, with an arrow for each dependency. */
import { cut, wrap } from '../../base/terminal-width.js'
import { box, mark, polyline, svgDocument, text, textWidth } from '../drawing/svg-primitives.js'
import { keysText, milliseconds } from '../drawing/terminal-formatting.js'
import type { BatchTimes, ConcurrencyData } from './concurrency-data.js'
import { concurrencySentences, concurrencyTitle, LEGEND, timesTable } from './concurrency-sentences.js'
import { type TimeScale, timeScaleOf } from './time-scale.js'

const MARGIN = 20
const HEAD = 70
const AXIS = 680
const BREAK = 40
const ROW = 40
const BAR = 14
const SIZE = 12
const LINE = 18
/** The most columns of an arrow's label. */
const MAX_LABEL = 64

/** Draws the transactions as a self-contained SVG. */
export function drawConcurrencySvg(data: ConcurrencyData): string {
  const { transactions } = data
  const labels = transactions.map(({ name, summary }) => `${name} ${summary}`)
  const left = MARGIN + Math.max(...labels.map((label) => textWidth(label, SIZE))) + 20
  const scale = timeScaleOf(
    transactions.flatMap(({ times }) => times ?? []),
    AXIS,
    BREAK,
  )
  const xOf = (ms: number) => left + scale.placeOf(ms)
  const bottom = HEAD + transactions.length * ROW
  const [title, sentences] = [concurrencyTitle(data), concurrencySentences(data)]
  const times = table(timesTable(data), bottom + 3 * LINE)
  const width = Math.max(left + AXIS, times.right) + MARGIN
  const lines = sentences.flatMap((one) => wrap(one, Math.floor((width - 2 * MARGIN) / textWidth('x', SIZE))))
  return svgDocument({
    title,
    description: sentences.join(' '),
    width,
    height: times.bottom + (lines.length + 1) * LINE,
    body: [
      text(MARGIN, 28, title, { size: 15, strong: true }),
      data.observer === null ? '' : axis(scale, xOf, bottom),
      ...labels.map((label, i) => text(MARGIN, rowY(i) + 4, label, { size: SIZE })),
      ...arrows(data, xOf),
      ...transactions.map((row, i) => (row.times ? bar(row.times, xOf, rowY(i)) : '')),
      legend(bottom + LINE + 4),
      times.body,
      ...lines.map((line, i) => text(MARGIN, times.bottom + (i + 1) * LINE, line, { size: SIZE })),
    ],
  })
}

function rowY(index: number): number {
  return HEAD + index * ROW + ROW / 2
}

/** Draws both ends of each stretch of the axis, with their times as far as they fit, and shades the breaks. */
function axis({ stretches }: TimeScale, xOf: (ms: number) => number, bottom: number): string {
  const parts = stretches.flatMap(({ fromMs, toMs }, i) => {
    const [from, to, previous] = [milliseconds(fromMs), milliseconds(toMs), stretches[i - 1]]
    const room = xOf(toMs) - xOf(fromMs)
    const style = { size: 11, tone: 'faint' } as const
    return [
      previous ? idle(xOf(previous.toMs) + BREAK / 2, HEAD, bottom) : '',
      ...[fromMs, toMs].map((ms) =>
        polyline(
          [
            [xOf(ms), HEAD - 6],
            [xOf(ms), bottom],
          ],
          'rule',
          { 'stroke-width': 1 },
        ),
      ),
      textWidth(from, 11) <= room ? text(xOf(fromMs), HEAD - 12, from, style) : '',
      textWidth(`${from}  ${to}`, 11) <= room ? text(xOf(toMs), HEAD - 12, to, { ...style, anchor: 'end' }) : '',
    ]
  })
  return parts.join('')
}

function idle(x: number, top: number, bottom: number): string {
  return polyline(
    [
      [x, top],
      [x, bottom],
    ],
    'faint',
    { 'stroke-dasharray': '2 3' },
  )
}

function bar({ arrivedMs, decidedMs, executedMs, endMs }: BatchTimes, xOf: (ms: number) => number, y: number): string {
  const [arrived, decided, end] = [xOf(arrivedMs), xOf(decidedMs ?? endMs), xOf(endMs)]
  return [
    ordering(arrived, decided, y),
    end > decided ? waiting(decided, end, y) : '',
    executedMs === null ? '' : mark('disc', end, y, 5, 'good', `executed at ${milliseconds(executedMs)}`),
  ].join('')
}

function ordering(from: number, to: number, y: number): string {
  return box(from, y - BAR / 2, to - from, BAR, { fill: 'info', tip: LEGEND.ordering })
}

function waiting(from: number, to: number, y: number): string {
  return box(from, y - BAR / 2, to - from, BAR, { fill: 'paper', stroke: 'warn', tip: LEGEND.waiting })
}

/**
 * Draws each dependency from the execution of the earlier transaction to that of the later one. The
 * keys stand above the earlier one's bar.
 */
function arrows({ transactions, dependencies }: ConcurrencyData, xOf: (ms: number) => number): string[] {
  const ends = new Map(
    transactions.flatMap(({ name, batchId, times }, i) =>
      times && times.executedMs !== null ? [[name, { batchId, x: xOf(times.executedMs), y: rowY(i) }] as const] : [],
    ),
  )
  const labelled = new Set<string>()
  return dependencies.flatMap(({ earlier, later, keys }) => {
    const [from, to] = [ends.get(earlier), ends.get(later)]
    if (!from || !to || from.batchId === to.batchId) return []
    const side = Math.sign(to.y - from.y)
    const tip = to.y - side * 8
    // A row has room for one label, and the sentences name the keys of the other arrows.
    const label = labelled.has(earlier) ? '' : cut(`${later} follows ${earlier} on ${keysText(keys)}`, MAX_LABEL)
    labelled.add(earlier)
    const anchor = textWidth(label, 11) < from.x - xOf(0) ? 'end' : 'start'
    return [
      polyline(
        [
          [from.x, from.y],
          [to.x, from.y],
          [to.x, tip],
        ],
        'ink',
        { 'stroke-width': 1.2 },
      ),
      polyline(
        [
          [to.x - 4, tip - side * 6],
          [to.x, tip],
          [to.x + 4, tip - side * 6],
        ],
        'ink',
        { 'stroke-width': 1.2 },
      ),
      text(anchor === 'end' ? from.x - 6 : xOf(0) + 6, from.y - BAR / 2 - 4, label, { size: 11, anchor, halo: true }),
    ]
  })
}

function legend(y: number): string {
  const samples: [string, (x: number) => string][] = [
    [LEGEND.ordering, (x) => ordering(x, x + 20, y)],
    [LEGEND.waiting, (x) => waiting(x, x + 20, y)],
    [LEGEND.executed, (x) => mark('disc', x + 14, y, 5, 'good')],
    [LEGEND.idle, (x) => idle(x + 16, y - 8, y + 8)],
  ]
  let x = MARGIN
  let body = ''
  for (const [word, sample] of samples) {
    body += sample(x) + text(x + 26, y + 4, word, { size: 11, tone: 'faint' })
    x += 50 + textWidth(word, 11)
  }
  return body
}

function table(rows: readonly (readonly string[])[], top: number): { body: string; right: number; bottom: number } {
  let x = MARGIN
  let body = ''
  for (const column of rows[0]?.keys() ?? []) {
    const cells = rows.map((row) => row[column] ?? '')
    body += cells
      .map((cell, i) => text(x, top + i * LINE, cell, { size: SIZE, tone: i === 0 ? 'faint' : 'ink' }))
      .join('')
    x += Math.max(...cells.map((cell) => textWidth(cell, SIZE))) + 20
  }
  return { body, right: x - 20, bottom: top + rows.length * LINE }
}
