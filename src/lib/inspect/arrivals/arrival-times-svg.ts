/** Draws the arrival times of a transaction and its neighbours as SVG. */

import { type Sentence, verdictOf } from '../batch/verdict.js'
import { drawLines } from '../drawing/line-diagram-svg.js'
import { svgDocument, text, textWidth } from '../drawing/svg-primitives.js'
import type { ArrivalTimes } from './arrival-times.js'
import { ARRIVALS_CHECKED, arrivalsDiagram, arrivalsFacts, arrivalsTitle } from './arrival-times-layout.js'

const MARGIN = 20
/** The height of a level in pixels. Labels may be half a level apart. */
const RISE = 26

/** Draws the line diagram with its explanations and `notes`, as a self-contained SVG. */
export function drawArrivalsSvg(data: ArrivalTimes, notes: readonly string[] = []): string {
  return drawArrivalLinesSvg(
    data,
    [...arrivalsFacts(data), ...notes, ARRIVALS_CHECKED],
    verdictOf(data, ...data.sentences),
  )
}

/** Draws only the line diagram and `notes`, for pages that show the explanations as text. */
export function drawArrivalLinesSvg(
  data: ArrivalTimes,
  notes: readonly string[] = [],
  verdict: readonly Sentence[] = [],
): string {
  const title = arrivalsTitle(data)
  const step = Math.max(8, Math.min(28, Math.floor(900 / data.n)))
  const { body, width, bottom } = drawLines(arrivalsDiagram(data, 'continuous'), step, RISE)
  return svgDocument({
    title,
    verdict,
    description: [...data.sentences, ...arrivalsFacts(data)].join(' '),
    notes: [
      ...notes,
      'A ring marks the arrival that completed a majority. A grey dotted line stands for omitted time.',
    ],
    width: Math.max(width, MARGIN + textWidth(title, 15)) + MARGIN,
    height: bottom + MARGIN,
    body: [text(MARGIN, 28, title, { size: 15, strong: true }), ...body],
  })
}
