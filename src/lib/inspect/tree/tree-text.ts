/**
 * Draws the aggregation tree of a batch for a terminal: one line per signer, with children indented
 * under their parent.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { cut } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type TreeData } from '../batch/diagram-data.js'
import { OMISSION_STYLE } from '../batch/omissions.js'
import { FINDING_STYLES } from '../batch/verdict.js'
import { openingLines } from '../drawing/score-text.js'
import { type Line, type Piece, paragraph, printLines } from '../drawing/terminal-formatting.js'
import {
  adoptionOf,
  belowText,
  detailsOf,
  layOutTree,
  legendOf,
  numberedTree,
  type RegionStyle,
  regionsOf,
  type ShownTree,
  STATES,
  stateText,
  type TreeLayout,
  tagOf,
  treeTitle,
  treeVerdict,
} from './tree-layout.js'

/**
 * Draws the tree of a batch as text, with each signer's vote state, region and times. Throws
 * `BAD_INPUT` if the data is not a tree.
 */
export function drawTreeText(indexed: TreeData, options: TextOptions): Painted {
  const data = numberedTree(indexed)
  const times = data.nodes.some(({ timeMs }) => timeMs !== undefined) ? ' Times: voted → executed.' : ''
  return printLines(
    [
      ...openingLines(treeVerdict(data), data.agreement, options.width),
      ...paragraph(treeTitle(data), 'strong', options.width),
      ...branch(layOutTree(data), '', '', regionsOf(data.nodes)),
      [],
      ...legend(data, options.width),
      ...paragraph(`The batch travels down the tree, and the votes travel up.${times}`, 'faint', options.width),
    ],
    options,
  )
}

function legend(data: ShownTree, width: number): Line[] {
  const lines: Piece[][] = [[]]
  let used = 0
  for (const [{ mark, tone, word }, number] of legendOf(data)) {
    const legendEntry = ` ${word} ${number}   `
    if (used > 0 && used + 1 + legendEntry.length > width) {
      lines.push([])
      used = 0
    }
    lines.at(-1)?.push([tone, mark], legendEntry)
    used += 1 + legendEntry.length
  }
  return lines
}

function branch(shape: TreeLayout, first: string, rest: string, regions: ReadonlyMap<string, RegionStyle>): Line[] {
  const { node, children, below, finding } = shape
  const { mark, tone } = STATES[node.state]
  const region = regions.get(node.region ?? '')
  // An omission takes the place of the times, so that the line fits on a screen.
  const timed = node.omission === '' ? node : { ...node, timeMs: undefined }
  const details = [...detailsOf(timed), stateText(node), adoptionOf(node), belowText(below)].filter(
    (text) => text !== '',
  )
  const line: Line = [
    ...(node.omission === ''
      ? [['faint', first] as const]
      : [['faint', first.slice(0, -1)] as const, [OMISSION_STYLE.tone, OMISSION_STYLE.mark] as const]),
    [tone, mark],
    ' ',
    ['strong', `signer ${node.signer}`],
    finding ? [FINDING_STYLES[finding.type].tone, ` ${tagOf(finding)}`] : '',
    [OMISSION_STYLE.tone, node.omission && ` · ${node.omission}`],
    ...(region
      ? [
          ['faint', ' · '] as const,
          [region.code, `${region.letter} ${cut(node.region ?? '', DIAGRAM_LIMITS.nameColumns)}`] as const,
        ]
      : []),
    ['faint', details.map((detail) => ` · ${detail}`).join('')],
  ]
  const under = children.flatMap((child, i) => {
    const last = i === children.length - 1
    return branch(child, `${rest}${last ? '└─' : '├─'}`, `${rest}${last ? '  ' : '│ '}`, regions)
  })
  return [line, ...under]
}
