/**
 * Draws the aggregation tree of a batch as SVG, with the root on the left. d3-hierarchy computes
 * the coordinates of the signers.
 */

import { type HierarchyPointNode, hierarchy, tree } from 'd3-hierarchy'
import { cut } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type TreeData } from '../batch/diagram-data.js'
import { OMISSION_STYLE } from '../batch/omissions.js'
import { FINDING_STYLES } from '../batch/verdict.js'
import {
  box,
  type DrawingParts,
  findingFrame,
  mark,
  polyline,
  svgDocument,
  text,
  textWidth,
} from '../drawing/svg-primitives.js'
import { element } from '../drawing/xml-elements.js'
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
  statesText,
  stateText,
  type TreeLayout,
  tagOf,
  tooltipOf,
  treeTitle,
  treeVerdict,
} from './tree-layout.js'

type Placed = HierarchyPointNode<TreeLayout>

const MARGIN = 20
const HEAD = 56
const ROW = 20
const RADIUS = 5.5
const SIZE = 11
// The gap between the end of a label and the markers of the next level, which leaves room for an
// edge to bend.
const BEND = 40
// The offset of a bypass arrow from the tree's edges, in pixels.
const ASIDE = 7
// The size of the square that shows a region's letter between a signer's marker and number.
const BADGE = 13
// The width of a page on a laptop. A tree gets the longest labels with which it fits.
const PAGE_WIDTH = 1150

/**
 * How much a label says, from most to least. Each level adds the width of its longest label, so the
 * labels of inner signers are shortened first. The tooltips say everything.
 */
const WORDINGS = ['full', 'short inner', 'short', 'marks'] as const
type Wording = (typeof WORDINGS)[number]

type Regions = ReadonlyMap<string, RegionStyle>

/**
 * Draws the tree of a batch as a self-contained SVG, with `notes` below it. Throws `BAD_INPUT` if
 * the data is not a tree.
 */
export function drawTreeSvg(data: TreeData, notes: readonly string[] = []): string {
  return svgDocument({ ...treeDrawing(data), notes })
}

/** Returns the verdict and the picture of a tree. Throws like `drawTreeSvg`. */
export function treeDrawing(indexed: TreeData): DrawingParts {
  const data = numberedTree(indexed)
  const root = tree<TreeLayout>()
    .nodeSize([ROW, 1])
    .separation(() => 1)(hierarchy(layOutTree(data), (shape) => [...shape.children]))
  const placed = root.descendants()
  const top = Math.min(...placed.map((node) => node.x))
  const regions = regionsOf(data.nodes)
  const fits = (one: Wording) => (levels(placed, regions.size > 0, one).at(-1) ?? 0) - BEND + MARGIN <= PAGE_WIDTH
  const wording = WORDINGS.find(fits) ?? 'marks'
  const lefts = levels(placed, regions.size > 0, wording)
  const at = (node: Placed): [number, number] => [lefts[node.depth] ?? MARGIN, HEAD + ROW + node.x - top]
  const bottom = Math.max(...placed.map((node) => at(node)[1]))
  const edges = root.links().map(({ source, target }) => edge(at(source), at(target), target.data))
  const adoptions = placed.map((node) => adoption(node, at))
  const title = treeTitle(data)
  const key = legend(data, bottom + 2 * ROW)
  const regionKey = regionLegend(regions, bottom + 3 * ROW)
  const width =
    Math.max(
      (lefts[root.height + 1] ?? 0) - BEND,
      MARGIN + textWidth(title, 15),
      MARGIN + textWidth(noteOf(data), SIZE),
      key.right,
      regionKey.right,
    ) + MARGIN
  return {
    verdict: treeVerdict(data),
    score: data.agreement,
    title,
    description: `Signer ${data.root} is the root; edges go from parent to child. ${statesText(data.nodes)}.`,
    width,
    height: bottom + (regions.size > 0 ? 4 : 3) * ROW + 4,
    body: [
      text(MARGIN, 28, title, { size: 15, strong: true }),
      text(MARGIN, 46, noteOf(data), { size: SIZE, tone: 'faint' }),
      ...edges,
      ...adoptions,
      ...placed.map((node) => omissionMark(node.data, at(node))),
      ...placed.map((node) => signer(node, at(node), regions, wording)),
      key.body,
      regionKey.body,
    ],
  }
}

/** Returns the left edge of each tree level, followed by the right edge of the last level. */
function levels(placed: readonly Placed[], hasRegions: boolean, wording: Wording): number[] {
  const lefts = [MARGIN + RADIUS]
  for (let depth = 0; depth <= Math.max(...placed.map((node) => node.depth)); depth++) {
    const widths = placed.filter((node) => node.depth === depth).map((node) => textWidth(labelOf(node, wording), SIZE))
    lefts.push((lefts[depth] ?? 0) + RADIUS + (hasRegions ? BADGE + 3 : 0) + Math.max(...widths) + BEND)
  }
  return lefts
}

function labelOf(placed: Placed, wording: Wording): string {
  const { node, below, finding } = placed.data
  const isInner = placed.children !== undefined
  const tag = finding && isInner && wording === 'marks' ? FINDING_STYLES[finding.type].mark : tagOf(finding)
  const name = `${wording === 'full' || wording === 'short inner' ? 'signer ' : ''}${node.signer} ${tag}`.trim()
  const details =
    isInner && wording !== 'full'
      ? [node.role === 'root' ? 'root' : '']
      : [node.omission, ...detailsOf(node), ...(wording === 'marks' ? [] : [stateText(node), adoptionOf(node)])]
  return [name, ...details, belowText(below)].filter((part) => part !== '').join(' · ')
}

function signer(node: Placed, [x, y]: [number, number], regions: Regions, wording: Wording): string {
  const { node: data, finding } = node.data
  const style = STATES[data.state]
  const label = labelOf(node, wording)
  const shape = mark(style.shape, x, y, RADIUS, style.tone, tooltipOf(data))
  // An inner signer's label is raised above its outgoing edge, so that no line crosses the label.
  const raised = node.children === undefined ? 4 : -4
  const region = regions.get(data.region ?? '')
  const left = x + RADIUS + 4 + (regions.size > 0 ? BADGE + 3 : 0)
  // The explorer replays the votes from the `data-voted` times. An empty value marks a vote whose
  // time is unknown. A signer may report a vote that was not counted, so `data-state` is given too.
  return element(
    'g',
    { 'data-voted': data.timeMs ?? (data.state === 'voted' ? '' : undefined), 'data-state': data.state },
    finding ? findingFrame(finding.type, left - 3, y + raised - 12, textWidth(label, SIZE) + 7, 16) : '',
    shape,
    region ? badge(region, x + RADIUS + 4, y + raised) : '',
    text(left, y + raised, label, {
      size: SIZE,
      halo: true,
      strong: finding?.type === 'proof',
      tone: finding ? FINDING_STYLES[finding.type].tone : style.tone === 'faint' ? 'faint' : 'ink',
    }),
  )
}

/** Draws a region's letter in a square of the region's colour. */
function badge({ letter, tone }: RegionStyle, x: number, baseline: number): string {
  return (
    box(x, baseline - BADGE + 2.5, BADGE, BADGE, { fill: 'paper', stroke: tone }) +
    text(x + BADGE / 2, baseline, letter, { size: letter.length > 1 ? 8 : 10, anchor: 'middle', strong: true, tone })
  )
}

function regionLegend(regions: Regions, y: number): { body: string; right: number } {
  let x = MARGIN
  let body = ''
  for (const [name, region] of regions) {
    const label = `${cut(name, DIAGRAM_LIMITS.nameColumns)} ${region.signers}`
    body += badge(region, x, y + 4) + text(x + BADGE + 6, y + 4, label)
    x += BADGE + 6 + textWidth(label) + 24
  }
  return { body, right: x - 24 }
}

function edge([x0, y0]: [number, number], [x1, y1]: [number, number], child: TreeLayout): string {
  const { state, omission } = child.node
  const bend = x1 - BEND / 2
  const points: [number, number][] = [
    [x0 + RADIUS, y0],
    [bend, y0],
    [bend, y1],
    [x1 - RADIUS, y1],
  ]
  if (omission !== '') return polyline(points, OMISSION_STYLE.tone, { 'stroke-width': 1.6, 'stroke-dasharray': '2 3' })
  if (state === 'voted' || state === 'late' || state === 'uncounted')
    return polyline(points, 'faint', { 'stroke-width': 1.2 })
  return polyline(points, state === 'invalid' ? 'warn' : 'faint', { 'stroke-width': 1.2, 'stroke-dasharray': '2 3' })
}

/** Marks the edge to a signer if a message on it never arrived. */
function omissionMark({ node }: TreeLayout, [x, y]: [number, number]): string {
  const { shape, tone } = OMISSION_STYLE
  return node.omission === ''
    ? ''
    : mark(shape, x - BEND / 2, y, RADIUS, tone, `signer ${node.signer} ${node.omission}`)
}

/**
 * Draws the arrow from the signer that bypassed this signer's parent. The arrow runs below the
 * edges, where there are no labels.
 */
function adoption(node: Placed, at: (node: Placed) => [number, number]): string {
  const ancestors = node.ancestors().reverse()
  const start = ancestors.findIndex((each) => each.data.node.signer === node.data.node.adoptedBy)
  if (start < 0 || start === ancestors.length - 1) return ''
  const points: [number, number][] = []
  for (const each of ancestors.slice(start, -1)) {
    const [x, y] = at(each)
    const before = points.at(-1)
    if (before) points.push([before[0], y + ASIDE])
    else points.push([x + RADIUS, y + ASIDE])
    points.push([at(ancestors[each.depth + 1] ?? node)[0] - BEND / 2 + 5, y + ASIDE])
  }
  const [x, y] = at(node)
  const end = x - RADIUS - 1
  points.push([points.at(-1)?.[0] ?? end, y], [end, y])
  const style = { 'stroke-width': 1.6, 'stroke-dasharray': '6 3', 'stroke-linejoin': 'round' }
  return (
    polyline(points, 'info', style) +
    polyline(
      [
        [end - 5, y - 3.5],
        [end, y],
        [end - 5, y + 3.5],
      ],
      'info',
    )
  )
}

function noteOf(data: ShownTree): string {
  const states = new Set(data.nodes.map(({ state }) => state))
  return [
    'the batch travels from the root, and the votes back',
    ...((['silent', 'unresponsive', 'unknown', 'adopted'] as const).some((state) => states.has(state))
      ? ['dotted: no vote on this edge']
      : []),
    ...(data.nodes.some(({ adoptedBy }) => adoptedBy !== undefined) ? ['dashed arrow: parent bypassed'] : []),
    ...(data.nodes.some(({ timeMs }) => timeMs !== undefined) ? ['times: voted → executed'] : []),
  ].join(' · ')
}

function legend(data: ShownTree, y: number): { body: string; right: number } {
  let x = MARGIN + RADIUS
  let body = ''
  for (const [style, number] of legendOf(data)) {
    const label = `${style.word} ${number}`
    body += mark(style.shape, x, y, RADIUS, style.tone) + text(x + 10, y + 4, label)
    x += 10 + textWidth(label) + 24
  }
  return { body, right: x - 24 }
}
