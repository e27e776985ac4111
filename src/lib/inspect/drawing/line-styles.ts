/**
 * Assigns a colour, dash pattern and marker to each line, consistently across all parts of an
 * order diagram.
 */
import type { DiagramLine } from './line-diagram.js'
import { DASHES, type Ink, mark, polyline, SHAPES, type Shape, text } from './svg-primitives.js'

/** One part of a diagram: its SVG elements, its width and its bottom edge. */
export interface Part {
  readonly body: readonly string[]
  readonly width: number
  readonly bottom: number
}

/** The colour of a line. */
export function lineColorOf({ line }: DiagramLine): Ink {
  return `line${line % 7}`
}

/** The cross is reserved for provably faulty signers. */
const LINE_SHAPES = SHAPES.filter((shape) => shape !== 'cross')

/** The marker shape of a line. */
export function shapeOf({ line }: DiagramLine): Shape {
  return LINE_SHAPES[line % LINE_SHAPES.length] ?? 'disc'
}

/** The dash pattern of a line. */
export function dashOf({ line }: DiagramLine): string | undefined {
  return DASHES[line % DASHES.length]
}

/** Draws a legend sample: a short segment of a line with its marker. */
export function sample(line: DiagramLine, x: number, y: number): string {
  const dash = { 'stroke-width': 2, 'stroke-dasharray': dashOf(line) }
  return (
    polyline(
      [
        [x, y],
        [x + 34, y],
      ],
      lineColorOf(line),
      dash,
    ) + mark(shapeOf(line), x + 17, y, 5, lineColorOf(line))
  )
}

/** Draws a line's name next to its marker, vertically centred on `y`. */
export function nameOf(line: DiagramLine, x: number, y: number): string {
  return text(x, y + 4, line.name, { strong: true, tone: lineColorOf(line) })
}
