/**
 * Defines the line diagram: signers from left to right, and one line for each batch or transaction,
 * which is lower where a signer received it earlier. `line-diagram-svg.ts` and
 * `line-diagram-text.ts` draw it.
 */
import type { Finding } from '../batch/diagram-data.js'

/**
 * One batch or transaction in a diagram. `line` is its index in the final order. `name` is its
 * label, and `letter` replaces the label where space is short.
 */
export interface DiagramLine {
  readonly line: number
  readonly name: string
  readonly letter: string
  /** Whether the user requested this batch or transaction. */
  readonly isRequested: boolean
}

/** The point at which a line crosses a signer's column. Level 0 is the bottom of the diagram. */
export interface DiagramPoint {
  readonly line: DiagramLine
  readonly level: number
  /** The tooltip. */
  readonly tip: string
  readonly isHighlighted?: boolean
  /** Whether the signer's statement on this batch is part of a proof against it. */
  readonly isContradicted?: boolean
}

/** One signer's column. A line has a gap where a column has no point for it. */
export interface DiagramColumn {
  readonly signer: number
  readonly finding?: Finding['type'] | undefined
  readonly points: readonly DiagramPoint[]
  /** Whether the signer has made no statement, as opposed to one that omits the lines. */
  readonly isAbsent?: boolean
  /** The levels at which the signer's contradictory votes are marked instead of drawn. */
  readonly contradictedLevels?: readonly number[]
}

/**
 * A labelled level. A `threshold` is a dashed line across the diagram, and a `gap` stands for an
 * omitted part of the axis.
 */
export interface DiagramTick {
  readonly level: number
  readonly label: string
  readonly type?: 'threshold' | 'gap'
}

/** The contents of a line diagram. `levels` is its height. */
export interface LineDiagram {
  readonly caption: string
  readonly lines: readonly DiagramLine[]
  readonly columns: readonly DiagramColumn[]
  readonly ticks: readonly DiagramTick[]
  readonly levels: number
  /**
   * Each line's position in the decided order, or null if it has none. If this field is set,
   * the levels are positions too, and the points that share one are drawn as an unordered group.
   */
  readonly decided?: readonly (number | null)[]
}
