/** Draws an ordering score for a terminal. The whole bar always stands for all signers. */
import type { BatchScore } from '../batch/diagram-data.js'
import { describeScore } from '../batch/score.js'
import { type Sentence, sentenceLines } from '../batch/verdict.js'
import { type Line, type Piece, paragraph } from './terminal-formatting.js'

/** The cells of a bar, without its tick. With 31 signers, each has one cell. */
export const BAR_CELLS = 31

/** Explains the characters of a bar. */
export const BAR_LEGEND = '█ agree  ▒ disagree  · not counted  ┃'

const LABEL = 'score'

/** Draws a bar, with a tick after the cells that are enough for the fast path. */
export function scoreBar(score: BatchScore, cells = BAR_CELLS): Line {
  const { agreeing, counted, n, fastQuorum } = score
  const { isEnough } = describeScore(score)
  const cellsOf = (signers: number) => Math.round((signers * cells) / n)
  const tick = cellsOf(fastQuorum)
  // Rounding must not carry a score that is too low up to the tick.
  const agreed = isEnough ? cellsOf(agreeing) : Math.min(cellsOf(agreeing), tick - 1)
  const voted = counted === agreeing ? agreed : Math.max(cellsOf(counted), agreed + 1)
  const between = (from: number, to: number): Piece[] => {
    const run = (character: string, start: number, end: number) =>
      character.repeat(Math.max(0, Math.min(end, to) - Math.max(start, from)))
    const runs = [
      [isEnough ? 'good' : 'info', run('█', 0, agreed)],
      ['warn', run('▒', agreed, voted)],
      ['faint', run('·', voted, cells)],
    ] as const
    return runs.filter(([, text]) => text !== '')
  }
  return [...between(0, tick), '┃', ...between(tick, cells)]
}

/** Draws a score with its bar and its explanation, after a label of `indent` columns. */
export function scoreLines(
  score: BatchScore,
  width: number,
  { indent = LABEL.length + 2, cells = BAR_CELLS } = {},
): Line[] {
  const { percent, votes, threshold } = describeScore(score)
  const hasBar = indent + percent.length + 2 + cells + 1 <= width
  return [
    [['faint', LABEL.padEnd(indent)], ['strong', percent], ...(hasBar ? ['  ', ...scoreBar(score, cells)] : [])],
    ...[votes, threshold]
      .flatMap((text) => paragraph(text, 'ink', width - indent))
      .map((line): Line => [' '.repeat(indent), ...line]),
  ]
}

/** Returns the lines with which a view of a batch begins: its verdict, and its score if known. */
export function openingLines(
  verdict: readonly Sentence[],
  score: BatchScore | undefined,
  width: number,
  cells = BAR_CELLS,
): Line[] {
  const lines = sentenceLines(verdict, width)
  return score ? [...lines.slice(0, -1), ...scoreLines(score, width, { cells }), []] : lines
}
