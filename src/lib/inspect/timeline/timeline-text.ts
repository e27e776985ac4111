/**
 * Draws a batch's timeline for a terminal: one bar per signer with a different character for each
 * phase, followed by the critical path.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, cut, pad, wrap } from '../../base/terminal-width.js'
import type { Span, TimelineData, TimelineSigner } from '../batch/diagram-data.js'
import { type Line, milliseconds, type Piece, printLines } from '../drawing/terminal-formatting.js'
import {
  drawnSigners,
  hasReportedTimes,
  kindsIn,
  labelOf,
  numberedTimeline,
  pathPhrases,
  remarks,
  rowSuffix,
  SPANS,
  timelineTitle,
} from './timeline-layout.js'

const LABEL = 20
const MIN_BAR = 10

/** Draws the timeline of a batch as text. */
export function drawTimelineText(indexed: TimelineData, options: TextOptions): Painted {
  const data = numberedTimeline(indexed)
  const drawn = drawnSigners(data)
  const onPath = new Set(data.criticalPath.map(({ signer }) => signer))
  const label = Math.min(LABEL, Math.max(...drawn.map((signer) => columns(labelOf(signer)))))
  const tail = Math.max(...drawn.map((signer) => columns(rowSuffix(signer))))
  const width = Math.max(MIN_BAR, options.width - label - tail - 6)
  const end = milliseconds(data.totalMs)
  return printLines(
    [
      ...wrap(timelineTitle(data), options.width).map((line): Line => [['strong', line]]),
      [],
      ...(hasReportedTimes(data)
        ? [[['faint', `${' '.repeat(label + 4)}0${pad(end, width - 1, 'right')}`]] satisfies Line]
        : []),
      ...drawn.map((signer) => row(signer, onPath.has(signer.signer), { label, width, totalMs: data.totalMs })),
      [],
      ...legend(drawn, options.width),
      ...pathLines(data, options.width),
      ...remarks(data).flatMap((remark) => wrap(remark, options.width).map((line): Line => [['faint', line]])),
    ],
    options,
  )
}

function row(
  signer: TimelineSigner,
  isOnPath: boolean,
  { label, width, totalMs }: { label: number; width: number; totalMs: number },
): Line {
  const pieces: Piece[] = [
    [isOnPath ? 'strong' : 'ink', `${isOnPath ? '▸' : ' '} ${pad(cut(labelOf(signer), label), label)}  `],
  ]
  let at = 0
  for (const span of signer.spans) {
    const to = Math.max(at, Math.min(width, Math.round((span.toMs / (totalMs || 1)) * width)))
    if (to > at) pieces.push([SPANS[span.kind].tone as Exclude<Piece, string>[0], markOf(span).repeat(to - at)])
    at = to
  }
  return [...pieces, `${' '.repeat(width - at)}  `, ['faint', rowSuffix(signer)]]
}

function markOf({ kind, ballot = 0 }: Span): string {
  return kind === 'ballot' ? (ballot > 9 ? '+' : String(ballot)) : SPANS[kind].mark
}

function legend(signers: readonly TimelineSigner[], width: number): Line[] {
  const lines: Piece[][] = []
  let used = width
  for (const kind of kindsIn(signers)) {
    const { mark, word, tone } = SPANS[kind]
    const legendEntry = `${mark} ${word}   `
    if (used + columns(legendEntry) > width) {
      lines.push([])
      used = 0
    }
    lines.at(-1)?.push([tone as Exclude<Piece, string>[0], mark], ` ${word}   `)
    used += columns(legendEntry)
  }
  return lines
}

function pathLines({ criticalPath }: TimelineData, width: number): Line[] {
  if (criticalPath.length === 0) return []
  return wrap(`▸ critical path: ${pathPhrases(criticalPath).join(' → ')}`, width).map((line): Line => [line])
}
