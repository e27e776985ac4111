/**
 * Draws the tables below a line diagram: ordering scores, distinct votes, ranked pairs, and the
 * support for both orders of every pair. Used by `order-svg.ts`.
 */

import { DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import { lineColorOf, nameOf, type Part, sample, shapeOf } from '../drawing/line-styles.js'
import { signersText, toNumber } from '../drawing/signer-numbers.js'
import { box, mark, polyline, quorumBar, text, textWidth } from '../drawing/svg-primitives.js'
import { count } from '../drawing/terminal-formatting.js'
import { scoreText } from './order-explanations.js'
import {
  decisiveText,
  drawnViews,
  fastQuorumOf,
  type OrderLayout,
  type OrderLine,
  orderedPairs,
  rankText,
  scoreVotes,
  supportText,
} from './order-layout.js'

const LEFT = 20
const SAMPLE = 42
const BAR = 160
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

/**
 * Draws one row per batch: its ordering score relative to the fast quorum, and how it was decided.
 */
export function scoreRows(data: OrderData, shape: OrderLayout, top: number): Part {
  const bars = LEFT + SAMPLE + widest(shape) + 16
  const rows = shape.lines.map((line, i): Row => {
    const { batch } = line
    const y = top + 24 + i * ROW
    const reached = scoreVotes(data, batch)
    const words = textRow(scoreText(data, batch), bars + BAR + 14, y)
    const bar = quorumBar(bars, y - 6, BAR, 12, reached, fastQuorumOf(data), Math.max(fastQuorumOf(data), batch.votes))
    return { body: sample(line, LEFT, y) + nameOf(line, LEFT + SAMPLE, y) + bar + words.body, right: words.right }
  })
  // A line of its own keeps the drawing narrow, so that a page need not shrink its text.
  const tick = `The tick marks the ${fastQuorumOf(data)} that decide at once.`
  const head = 'Scores: the signers whose counted votes agree on the most disputed pair'
  return section(head, [...rows, textRow(tick, bars, top + 24 + rows.length * ROW)], top, ROW)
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

/** Draws every pair of conflicting batches, with the support for both orders. */
export function pairRows(data: OrderData, shape: OrderLayout, top: number): Part {
  const { pairs, hidden } = orderedPairs(data, shape)
  if (pairs.length === 0) return emptyPart(top)
  const byId = new Map(shape.lines.map((line) => [line.batch.id, line]))
  const rows = pairs.map((pair, i): Row => {
    const {
      a,
      b,
      support: [first, second],
    } = pair
    const y = top + 24 + i * LOW
    const names = twoNames(byId.get(a), byId.get(b), shape, y, 'before')
    const total = Math.max(1, first + second)
    const bar = quorumBar(names.right + 20, y - 5, NARROW, 10, first, total / 2, total)
    const words = textRow(`${supportText(pair)} · ${decisiveText(pair)}`, names.right + NARROW + 34, y)
    return { body: names.body + bar + words.body, right: words.right }
  })
  const head = `Pairs: support for this order : for the opposite order; decisive if ${fastQuorumOf(data)} agree`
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
