/**
 * Draws the tables below a line diagram: ordering scores, distinct votes, ranked pairs, and the
 * votes for both orders of every pair. Used by `order-svg.ts`.
 */

import { DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import { describeScore, pathText } from '../batch/score.js'
import { lineColorOf, nameOf, type Part, sample, shapeOf } from '../drawing/line-styles.js'
import { signersText, toNumber } from '../drawing/signer-numbers.js'
import { box, mark, polyline, SCORE_BAR, scoreBar, text, textWidth } from '../drawing/svg-primitives.js'
import { count } from '../drawing/terminal-formatting.js'
import {
  batchScore,
  decisiveText,
  drawnViews,
  fastQuorumOf,
  type OrderLayout,
  type OrderLine,
  orderedPairs,
  rankText,
  splitTexts,
} from './order-layout.js'

const LEFT = 20
const SAMPLE = 42
const NARROW = 120
const ROW = 24
const LOW = 18
const CELL = 16

interface Row {
  readonly body: string
  readonly right: number
}

/** Draws a heading with rows of equal height below it. */
function section(head: string, rows: readonly Row[], top: number, height: number): Part {
  return {
    body: [text(LEFT, top, head, { strong: true }), ...rows.map(({ body }) => body)],
    width: Math.max(LEFT + textWidth(head), ...rows.map(({ right }) => right)),
    bottom: top + 24 + Math.max(0, rows.length - 1) * height,
  }
}

const emptyPart = (top: number): Part => ({ body: [], width: 0, bottom: top })

function widest({ lines }: OrderLayout): number {
  return Math.max(0, ...lines.map(({ name }) => textWidth(name)))
}

function textRow(words: string, x: number, y: number): Row {
  return { body: text(x, y + 4, words), right: x + textWidth(words) }
}

/** Draws one row per batch: its ordering score, its path, and the votes behind the score. */
export function scoreRows(data: OrderData, shape: OrderLayout, top: number): Part {
  const percents = LEFT + SAMPLE + widest(shape) + 16 + textWidth('99.9 %')
  const paths = percents + 12 + SCORE_BAR.width + 14
  const votes = paths + Math.max(0, ...shape.lines.map(({ batch }) => textWidth(pathText(batch)))) + 16
  const rows = shape.lines.map((line, i): Row => {
    const y = top + 24 + i * ROW
    const score = batchScore(data, line.batch)
    const words = score ? describeScore(score) : { percent: '?', votes: 'its votes are not known' }
    const body = [
      sample(line, LEFT, y),
      nameOf(line, LEFT + SAMPLE, y),
      text(percents, y + 4, words.percent, { anchor: 'end', strong: true }),
      score ? scoreBar(score, percents + 12, y) : '',
      text(paths, y + 4, pathText(line.batch)),
      text(votes, y + 4, words.votes, { size: 11, tone: 'faint' }),
    ]
    return { body: body.join(''), right: votes + textWidth(words.votes, 11) }
  })
  return section('Scores and paths', rows, top, ROW)
}

/**
 * Draws the distinct votes on each batch: a bar for the number of signers, and a marker for each
 * batch that the vote lists as earlier.
 */
export function viewRows(data: OrderData, shape: OrderLayout, top: number): Part {
  const bars = LEFT + SAMPLE + widest(shape) + 16
  const cells = bars + NARROW + 50
  let y = top + 24 - LOW
  const rows = shape.lines.flatMap((line): Row[] => {
    const { views, hidden, hiddenSigners } = drawnViews(line.batch)
    if (views.length === 0) return []
    const listed = views.map(({ before, signers }, i): Row => {
      y += LOW
      const number = signers.length
      const marks = shape.lines.map((other, at) =>
        cell(other, other === line, before.includes(other.batch.id), cells + at * CELL, y),
      )
      return {
        body: [
          ...(i === 0 ? [sample(line, LEFT, y), nameOf(line, LEFT + SAMPLE, y)] : []),
          box(bars, y - 5, (NARROW * number) / data.n, 10, {
            fill: 'info',
            tip: signersText(signers.map(toNumber(data))),
          }),
          text(bars + NARROW + 36, y + 4, String(number), { anchor: 'end' }),
          ...marks,
        ].join(''),
        right: cells + shape.lines.length * CELL,
      }
    })
    if (hidden === 0) return listed
    y += LOW
    const words = `${count(hidden, 'more vote')} of ${count(hiddenSigners, 'signer')}`
    return [...listed, { body: text(bars, y + 4, words, { tone: 'faint' }), right: bars + textWidth(words) }]
  })
  if (rows.length === 0) return emptyPart(top)
  return section('Distinct votes: number of signers, and the batches they received earlier', rows, top, LOW)
}

function cell(line: OrderLine, isSelf: boolean, isBefore: boolean, x: number, y: number): string {
  const middle = x + CELL / 2
  if (isBefore) return mark(shapeOf(line), middle, y, 4.5, lineColorOf(line), `${line.name} arrived earlier`)
  const half = isSelf ? 5 : 1
  const stroke: [number, number][] = [
    [middle - half, y],
    [middle + half, y],
  ]
  return polyline(stroke, 'faint', { 'stroke-width': isSelf ? 1 : 2 })
}

/** Draws the ranked pairs of each component, and whether each pair was locked or skipped. */
export function rankRows({ ranked = [], components, batches }: OrderData, shape: OrderLayout, top: number): Part {
  if (ranked.length === 0) return emptyPart(top)
  const byId = new Map(shape.lines.map((line) => [line.batch.id, line]))
  const rows = ranked.slice(0, DIAGRAM_LIMITS.pairs).map((pair, i): Row => {
    const y = top + 24 + i * LOW
    const names = twoNames(byId.get(pair.winner), byId.get(pair.loser), shape, y, '→')
    const words = textRow(rankText(pair, { batches }), names.right + 20, y)
    return { body: names.body + words.body, right: words.right }
  })
  const large = components.filter(({ length }) => length > 1)
  const head = `Ranked pairs of ${count(large.length, 'component')} of ${large.map(({ length }) => length).join(', ')} batches, strongest first`
  return section(head, withOmittedCount(rows, ranked.length - rows.length, top + 24 + rows.length * LOW), top, LOW)
}

/** Draws every pair of conflicting batches, with the votes for both orders. */
export function pairRows(data: OrderData, shape: OrderLayout, top: number): Part {
  const { pairs, hidden } = orderedPairs(data, shape)
  if (pairs.length === 0) return emptyPart(top)
  const byId = new Map(shape.lines.map((line) => [line.batch.id, line]))
  const rows = pairs.map((pair, i): Row => {
    const y = top + 24 + i * LOW
    const names = twoNames(byId.get(pair.a), byId.get(pair.b), shape, y, 'before')
    const words = textRow(`${splitTexts(data, pair).join(' and ')} · ${decisiveText(pair)}`, names.right + 20, y)
    return { body: names.body + words.body, right: words.right }
  })
  const head = `Pairs: the votes on each batch, for : against; decisive if ${fastQuorumOf(data)} agree on each`
  return section(head, withOmittedCount(rows, hidden, top + 24 + rows.length * LOW), top, LOW)
}

function twoNames(
  first: OrderLine | undefined,
  second: OrderLine | undefined,
  shape: OrderLayout,
  y: number,
  between: string,
): Row {
  const wide = widest(shape)
  const middle = LEFT + 18 + wide + 10
  const right = middle + textWidth(between) + 10
  const named = (line: OrderLine | undefined, x: number) =>
    line ? mark(shapeOf(line), x + 6, y, 4.5, lineColorOf(line)) + nameOf(line, x + 18, y) : text(x + 18, y + 4, '…')
  return {
    body: named(first, LEFT) + text(middle, y + 4, between, { tone: 'faint' }) + named(second, right),
    right: right + 18 + wide,
  }
}

function withOmittedCount(rows: readonly Row[], more: number, y: number): Row[] {
  return more > 0 ? [...rows, textRow(count(more, 'more pair'), LEFT, y)] : [...rows]
}
