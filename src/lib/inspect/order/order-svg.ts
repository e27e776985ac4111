/**
 * Draws the order of conflicting batches as SVG: the line diagram and the scores. The detailed form
 * adds the vote matrix, an explanation for each pair of neighbours, the distinct votes, the ranked
 * pairs and all pairs. Each batch has the same dash pattern, marker, colour and letter throughout.
 */

import { wrap } from '../../base/terminal-width.js'
import type { OrderData } from '../batch/diagram-data.js'
import type { Part } from '../drawing/line-styles.js'
import { type DrawingParts, svgDocument, text, textWidth } from '../drawing/svg-primitives.js'
import { lineDiagram } from './arrival-order-svg.js'
import { orderOpening, orderSentences, requestedBatchSentences, scoreNotes } from './order-explanations.js'
import { decidedText, layOutOrder, type OrderLayout, orderNotes, orderTitle } from './order-layout.js'
import { pairRows, rankRows, scoreRows, viewRows } from './tables-svg.js'

const LEFT = 20
const HEAD = 50
const LINE = 18
const GAP = 40
/** The width in pixels at which explanations are wrapped. */
const READABLE = 560

/**
 * Draws the order of a group of batches as a self-contained SVG. A batch whose line is below
 * another's at most signers normally goes first, unless the arrival orders form a cycle. `notes`
 * are printed below the diagram.
 */
export function drawOrderSvg(data: OrderData, notes: readonly string[] = []): string {
  const drawing = orderDrawing(data)
  return svgDocument({ ...drawing, notes: [...(drawing.notes ?? []), ...notes] })
}

/** Draws the order with all tables from which it is derived. */
export function drawDetailedOrderSvg(data: OrderData): string {
  const drawing = drawParts(data, [diagram(true), scoreRows, sentences, ...COUNTS])
  // The tables are long, so the quotes stand at the top.
  return svgDocument({ ...drawing, verdict: [...drawing.verdict, ...drawing.quotes], quotes: [] })
}

/** Returns the verdict, the line diagram and the scores. */
export function orderDrawing(data: OrderData): DrawingParts {
  return drawParts(data, [diagram(false), scoreRows])
}

/** Draws only the votes and pairs from which the order is derived. */
export function drawOrderCountsSvg(data: OrderData): string {
  return svgDocument({ ...drawParts(data, COUNTS), verdict: [], score: undefined, quotes: [], notes: [] })
}

/** A function that draws one part of the diagram, starting at the y coordinate `top`. */
type MakePart = (data: OrderData, shape: OrderLayout, top: number) => Part

const COUNTS: readonly MakePart[] = [viewRows, rankRows, pairRows]

function drawParts(data: OrderData, makers: readonly MakePart[]): Required<DrawingParts> {
  const shape = layOutOrder(data, true)
  const title = orderTitle(data)
  const parts: Part[] = []
  for (const make of makers) {
    const part = make(data, shape, (parts.at(-1)?.bottom ?? HEAD - GAP / 2) + GAP)
    if (part.body.length > 0) parts.push(part)
  }
  return {
    ...orderOpening(data, shape),
    notes: [
      ...requestedBatchSentences(data),
      ...scoreNotes(data, 'Bars: agree (blue or green), disagree (brown), not counted (grey); tick:'),
      ...orderNotes(data, shape, { group: 'boxed:', proof: 'ringed:', gap: 'gap:' }),
    ],
    title,
    description: `Final order: ${decidedText(data, shape)}. ${orderSentences(data).join(' ')}`,
    width: Math.max(...parts.map(({ width }) => width), LEFT + textWidth(title, 15)) + LEFT,
    height: (parts.at(-1)?.bottom ?? HEAD) + 32,
    body: [text(LEFT, 28, title, { size: 15, strong: true }), ...parts.flatMap(({ body }) => body)],
  }
}

/** Draws the line diagram, which always starts at the top of the SVG. */
function diagram(withMatrix: boolean): MakePart {
  return (_, shape) =>
    shape.columns && shape.lines.length > 0 ? lineDiagram(shape, shape.columns, withMatrix) : withoutArrivals()
}

function withoutArrivals(): Part {
  return {
    body: [
      text(LEFT, HEAD, 'The arrival orders are not known; only the votes on pairs are available.', {
        size: 11,
        tone: 'faint',
      }),
    ],
    width: READABLE,
    bottom: HEAD,
  }
}

function sentences(data: OrderData, shape: OrderLayout, top: number): Part {
  const orderText = `Order: ${decidedText(data, shape)}`
  const perLine = Math.floor(READABLE / textWidth('x'))
  const order = wrap(orderText, perLine)
  const lines = [...order, ...orderSentences(data).flatMap((sentence) => wrap(sentence, perLine))]
  return {
    body: lines.map((line, i) => text(LEFT, top + i * LINE, line, { strong: i < order.length })),
    width: LEFT + Math.max(...lines.map((line) => textWidth(line))),
    bottom: top + (lines.length - 1) * LINE,
  }
}
