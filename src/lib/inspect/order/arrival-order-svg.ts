/**
 * Draws the line diagram of arrival orders, and below it the vote matrix, which gives the arrival
 * position of each batch at each signer. Used by `order-svg.ts`.
 */

import { DIAGRAM_LIMITS } from '../batch/diagram-data.js'
import { DIGITS, drawLines, LABEL, type Scales } from '../drawing/line-diagram-svg.js'
import { lineColorOf, nameOf, type Part, sample, shapeOf } from '../drawing/line-styles.js'
import { mark, text, textWidth } from '../drawing/svg-primitives.js'
import { type ArrivalColumn, arrivalPosition, type OrderLayout, positionDiagram } from './order-layout.js'

/** The font size of a position in the vote matrix, unless the columns are too narrow for it. */
const POSITION_SIZE = 11
/** The two heights of the diagram. Many narrow columns use the larger height. */
const LOW = 240
const TALL = 420

/** Draws the line diagram and, if wanted, the vote matrix below it. */
export function lineDiagram(shape: OrderLayout, all: readonly ArrivalColumn[], withMatrix: boolean): Part {
  const sorted = all.length > DIAGRAM_LIMITS.unsortedSigners
  const order = sorted ? [...all].sort(byArrival) : all
  const signers = order.slice(0, DIAGRAM_LIMITS.orderSigners)
  const diagram = positionDiagram(shape, signers)
  const hasMatrix = withMatrix && signers.length <= DIAGRAM_LIMITS.matrixSigners
  const cellWidth = (size: number): number => Math.ceil(textWidth(String(shape.lines.length), size)) + 4
  const step = Math.max(
    8,
    Math.min(64, Math.floor((sorted ? 1000 : 750) / signers.length)),
    hasMatrix ? cellWidth(DIGITS) : 0,
  )
  const rise = Math.max(22, Math.min(48, Math.floor((sorted ? TALL : LOW) / diagram.levels)))
  const caption = [
    diagram.caption,
    ...(sorted ? ['signers sorted by arrival order'] : []),
    ...(signers.length < all.length ? [`${all.length - signers.length} more signers not drawn`] : []),
    ...(shape.hidden > 0 ? [`${shape.hidden} more batches not drawn`] : []),
  ].join(' · ')
  const chart = drawLines({ ...diagram, caption }, step, rise)
  if (!hasMatrix) return chart
  const size = cellWidth(POSITION_SIZE) <= step ? POSITION_SIZE : DIGITS
  const below = matrix(shape, signers, chart.scales, chart.bottom + 34, size)
  return { body: [...chart.body, ...below.body], width: Math.max(chart.width, below.width), bottom: below.bottom }
}

function byArrival(a: ArrivalColumn, b: ArrivalColumn): number {
  const [first, second] = [a.groups.flat(), b.groups.flat()]
  for (let i = 0; i < Math.max(first.length, second.length); i++) {
    const difference = (first[i]?.line ?? -1) - (second[i]?.line ?? -1)
    if (difference !== 0) return difference
  }
  return a.signer - b.signer
}

/** Draws the vote matrix: one row per batch, with its arrival position at each signer. */
function matrix(
  { lines }: OrderLayout,
  signers: readonly ArrivalColumn[],
  { left, right, x }: Scales,
  top: number,
  size: number,
): Part {
  const start = right + 26
  const head = 'Votes: arrival position at each signer (equal if unordered; · means not known)'
  const rows = lines.map((line, i) => {
    const y = top + 22 + i * LABEL
    const cells = signers.map((column, at) => {
      const position = arrivalPosition(column, line) ?? 0
      const style = { size, anchor: 'middle', tone: position === 0 ? 'faint' : 'ink' } as const
      return text(x(at), y + 4, position === 0 ? '·' : String(position), style)
    })
    return [
      mark(shapeOf(line), left - 16, y, 4.5, lineColorOf(line)),
      ...cells,
      sample(line, start, y),
      nameOf(line, start + 42, y),
    ].join('')
  })
  return {
    body: [text(20, top, head, { strong: true }), ...rows],
    width: Math.max(20 + textWidth(head), start + 42 + Math.max(0, ...lines.map(({ name }) => textWidth(name)))),
    bottom: top + 22 + (lines.length - 1) * LABEL,
  }
}
