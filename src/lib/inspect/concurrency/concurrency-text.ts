/** Draws several transactions on one time axis for a terminal, with their times and what follows from them. */
import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, cut, pad, wrapWords } from '../../base/terminal-width.js'
import { type Line, milliseconds, paragraph, printLines, type Tone } from '../drawing/terminal-formatting.js'
import type { BatchTimes, ConcurrencyData } from './concurrency-data.js'
import { concurrencySentences, concurrencyTitle, LEGEND, timesTable } from './concurrency-sentences.js'
import { type TimeScale, timeScaleOf } from './time-scale.js'

const MARKS = { ordering: '▒', waiting: '░', executed: '●', idle: '┊' } as const
const TONES: Readonly<Record<string, Tone>> = { '▒': 'info', '░': 'warn', '●': 'good' }
/** The columns of a break in the axis: the mark of the last execution, and the break between two spaces. */
const BREAK = 4
const MAX_BAR = 100
/** The columns of the longest name, T12. */
const NAME = 3

/** Draws the transactions as text. */
export function drawConcurrencyText(data: ConcurrencyData, options: TextOptions): Painted {
  const { width } = options
  return printLines(
    [
      ...paragraph(concurrencyTitle(data), 'strong', width),
      [],
      ...(data.observer === null ? [] : [...diagram(data, width), []]),
      ...table(timesTable(data)),
      [],
      ...concurrencySentences(data).flatMap((sentence) => paragraph(sentence, 'ink', width)),
    ],
    options,
  )
}

function diagram({ transactions }: ConcurrencyData, width: number): Line[] {
  const timed = transactions.flatMap(({ times }) => times ?? [])
  const lastMs = Math.max(...timed.map(({ endMs }) => endMs))
  const labels = transactions.map(({ name, summary }) => `${name} ${summary}`)
  // The labels give way if the events need their room. Three columns are for a gap and the last mark.
  const needed = timeScaleOf(timed, 0, BREAK).placeOf(lastMs)
  const label = Math.max(NAME, Math.min(Math.max(...labels.map(columns)), width - needed - 3))
  const scale = timeScaleOf(timed, Math.min(MAX_BAR, width - label - 3), BREAK)
  const bars = transactions.map(({ times }) => bar(times, scale))
  const legend = (['ordering', 'waiting', 'executed', 'idle'] as const)
    .filter((kind) => bars.some((cells) => cells.includes(MARKS[kind])))
    .map((kind) => `${MARKS[kind]} ${LEGEND[kind]}  `)
  return [
    [['faint', ' '.repeat(label + 2) + axis(scale)]],
    ...bars.map((cells, i): Line => {
      const runs = cells.match(/(.)\1*/g) ?? []
      const name = label > NAME + 1 ? cut(labels[i] ?? '', label) : (transactions[i]?.name ?? '')
      return [pad(name, label + 2), ...runs.map((run) => [TONES[run.charAt(0)] ?? 'faint', run] as const)]
    }),
    ...wrapWords(legend, width).map((line): Line => [['faint', line]]),
  ]
}

function bar(times: BatchTimes | null, { placeOf, stretches }: TimeScale): string {
  const cells: string[] = []
  for (const { fromMs } of stretches.slice(1)) cells[placeOf(fromMs) - 2] = MARKS.idle
  if (times) {
    const { arrivedMs, decidedMs, executedMs, endMs } = times
    const [decided, end] = [placeOf(decidedMs ?? endMs), placeOf(endMs)]
    for (let at = placeOf(arrivedMs); at < end; at++) cells[at] = at < decided ? MARKS.ordering : MARKS.waiting
    cells[end] = executedMs !== null ? MARKS.executed : decidedMs === null ? MARKS.ordering : MARKS.waiting
  }
  return Array.from(cells, (cell) => cell ?? ' ').join('')
}

/** Labels the start and the end of each stretch of the axis, as far as they fit. */
function axis({ placeOf, stretches }: TimeScale): string {
  let line = ''
  for (const { fromMs, toMs } of stretches) {
    const [from, to] = [milliseconds(fromMs), milliseconds(toMs)]
    const room = placeOf(toMs) + 1 - placeOf(fromMs)
    const both = from.length + to.length + 2 <= room ? from + pad(to, room - from.length, 'right') : from
    if (from.length <= room) line = pad(line, placeOf(fromMs)) + both
  }
  return line
}

function table(rows: readonly (readonly string[])[]): Line[] {
  const widest = (column: number) => Math.max(...rows.map((row) => columns(row[column] ?? '')))
  return rows.map((row, i) => {
    const isTime = (column: number) => column > 1 && column < row.length - 1
    const cells = row.map((cell, column) => pad(cell, widest(column), isTime(column) ? 'right' : 'left'))
    return [[i === 0 ? 'faint' : 'ink', cells.join('  ').trimEnd()]]
  })
}
