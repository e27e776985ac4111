/** Draws the vertical axis of a chart as horizontal grid lines, from 0 to a round value. */
import { polyline, text } from './svg-primitives.js'

/** The bounding box of a chart, and the maximum value and unit of its vertical axis. */
export interface Axis {
  left: number
  top: number
  width: number
  height: number
  max: number
  unit: string
}

/** Draws five horizontal grid lines, each labelled with its value on the left. */
export function axisLines({ left, top, width, height, max, unit }: Axis): string[] {
  return Array.from({ length: 5 }, (_, i) => i / 4).flatMap((share) => {
    const y = top + height - height * share
    return [
      polyline(
        [
          [left, y],
          [left + width, y],
        ],
        'rule',
        { 'stroke-width': 1 },
      ),
      text(left - 8, y + 4, `${Number((max * share).toPrecision(3))} ${unit}`.trim(), {
        anchor: 'end',
        tone: 'faint',
        size: 11,
      }),
    ]
  })
}

/** Rounds up to the next number in the sequence 1, 2, 5, 10, 20, 50, … */
export function roundUpToNiceNumber(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 0.001)))
  return ([1, 2, 5, 10].find((factor) => factor * power >= value) ?? 10) * power
}
