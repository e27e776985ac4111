/**
 * Prepares a batch's aggregation tree for drawing: validates it, nests the signers, and omits the
 * levels that do not fit. `tree-text.ts` and `tree-svg.ts` draw the
 * result.
 */

import { MusigError } from '../../base/errors.js'
import { cut } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type Finding, type NodeState, type TreeData, type TreeNode } from '../batch/diagram-data.js'
import { linkOmissionText, OMISSION_STYLE } from '../batch/omissions.js'
import { FINDING_STYLES, findingOn, type Sentence, verdictOf, withoutTick } from '../batch/verdict.js'
import { keySentences } from '../drawing/signer-keys.js'
import { fewSigners, toNumber } from '../drawing/signer-numbers.js'
import type { Ink, Shape } from '../drawing/svg-primitives.js'
import { batchText, count, milliseconds, type Tone } from '../drawing/terminal-formatting.js'

/**
 * A vote that was not counted is `uncounted` if a fast quorum of others was, unless its signer is
 * down. That is no fault, because the root signer does not wait for every vote.
 */
export type ShownState = NodeState | 'uncounted' | 'unresponsive'

/**
 * A signer as it is drawn: by its number, and with the state that people should read. `omission`
 * says what never arrived on the link to its parent, and is empty if everything did.
 */
export type ShownNode = Omit<TreeNode, 'state'> & { readonly state: ShownState; readonly omission: string }

/** A tree as it is drawn. */
export type ShownTree = Omit<TreeData, 'nodes'> & { readonly nodes: readonly ShownNode[] }

/** A signer with the children that are drawn. `below` lists its descendants that are not drawn. */
export interface TreeLayout {
  readonly node: ShownNode
  readonly children: readonly TreeLayout[]
  readonly below: readonly ShownNode[]
  readonly finding: Finding | undefined
}

/** The symbol, colour and label of a vote state in the text and SVG diagrams. */
export interface StateStyle {
  readonly mark: string
  readonly shape: Shape
  readonly tone: Exclude<Tone, 'strong'>
  readonly word: string
}

/** The style of each vote state. */
export const STATES: Record<ShownState, StateStyle> = {
  voted: { mark: '●', shape: 'disc', tone: 'good', word: 'voted' },
  uncounted: { mark: '◇', shape: 'open-diamond', tone: 'faint', word: 'not counted' },
  late: { mark: '◆', shape: 'diamond', tone: 'warn', word: 'late' },
  adopted: { mark: '■', shape: 'square', tone: 'info', word: 'adopted' },
  invalid: { mark: '▲', shape: 'up', tone: 'warn', word: 'invalid' },
  silent: { mark: '○', shape: 'ring', tone: 'faint', word: 'missing' },
  unresponsive: { mark: '▽', shape: 'open-down', tone: 'warn', word: 'not responding' },
  unknown: { mark: '□', shape: 'box', tone: 'faint', word: 'not known' },
}

/** Returns the tree with the signers' numbers in place of their indexes. */
export function numberedTree(data: TreeData): ShownTree {
  const numberOf = toNumber(data)
  const nodes = data.nodes.map((node) => ({
    ...node,
    signer: numberOf(node.signer),
    state: shownState(data, node.state, numberOf(node.signer)),
    parent: typeof node.parent === 'number' ? numberOf(node.parent) : null,
    omission:
      typeof node.parent === 'number' ? linkOmissionText(data, numberOf(node.signer), numberOf(node.parent)) : '',
    children: node.children.map(numberOf),
    adoptedBy: node.adoptedBy === undefined ? undefined : numberOf(node.adoptedBy),
  }))
  return { ...data, root: numberOf(data.root), nodes, numbers: undefined }
}

function shownState({ hasEnoughVotes, unresponsive }: TreeData, state: NodeState, signer: number): ShownState {
  if (state === 'silent' && unresponsive?.includes(signer)) return 'unresponsive'
  return hasEnoughVotes && (state === 'silent' || state === 'late') ? 'uncounted' : state
}

/** Returns the verdict on a numbered tree: the findings, and whose votes were not counted. */
export function treeVerdict(data: ShownTree): Sentence[] {
  const { nodes, root } = data
  const inState = (...states: ShownState[]) =>
    nodes.flatMap(({ state, signer }) => (states.includes(state) ? [signer] : []))
  const exceptions = (['invalid', 'unresponsive', 'silent', 'late'] as const)
    .filter((state) => inState(state).length > 0)
    .map(
      (state) => `; ${state === 'invalid' ? 'reported as ' : ''}${STATES[state].word}: ${fewSigners(inState(state))}`,
    )
  const isUnknown = inState('unknown', 'invalid').length === nodes.length && data.counted === undefined
  const { counted = inState('voted', 'adopted').length } = data
  const votes = isUnknown
    ? `Signer ${root} is the root; what became of the votes is not known`
    : `Votes counted: ${counted} of ${nodes.length}`
  const verdict = verdictOf(data, `${votes}${exceptions.join('')}.`)
  return inState('invalid').length > 0
    ? [...withoutTick(verdict), ...keySentences(data.badShareKeys, data.keys)]
    : verdict
}

/** Returns the tag of a signer with a finding, such as “✗ provably faulty”, or an empty string. */
export function tagOf(finding: Finding | undefined): string {
  return finding ? `${FINDING_STYLES[finding.type].mark} ${FINDING_STYLES[finding.type].word}` : ''
}

/**
 * Nests the signers under the root. Throws `BAD_INPUT` if they do not form a tree: a signer is
 * repeated, unreachable or missing, or has an inconsistent parent or depth.
 */
export function layOutTree(data: ShownTree): TreeLayout {
  const nodes = new Map(data.nodes.map((node) => [node.signer, node]))
  if (nodes.size < data.nodes.length) throw notATree('a signer appears in it twice')
  const deepest = deepestLevel(data)
  let reached = 0
  const nest = (signer: number, parent: number | undefined, depth: number): TreeLayout => {
    const node = nodes.get(signer)
    if (!node) throw notATree(`signer ${signer} is referenced but missing`)
    if ((node.parent ?? undefined) !== parent)
      throw notATree(`the parent of signer ${signer} is not the signer that lists it as a child`)
    if (node.depth !== depth) throw notATree(`signer ${signer} has depth ${node.depth}, not ${depth}`)
    reached += 1
    const children = node.children.map((child) => nest(child, signer, depth + 1))
    const finding = findingOn(data, signer)
    if (depth < deepest) return { node, finding, children, below: [] }
    return { node, finding, children: [], below: children.flatMap((child) => [child.node, ...child.below]) }
  }
  const shape = nest(data.root, undefined, 0)
  if (reached < nodes.size)
    throw notATree(`${nodes.size - reached} of its ${count(nodes.size, 'signer')} cannot be reached from the root`)
  return shape
}

function notATree(reason: string): MusigError {
  return new MusigError('BAD_INPUT', `this is not a tree: ${reason}`)
}

function deepestLevel(data: ShownTree): number {
  const levels: number[] = []
  for (const { depth } of data.nodes) levels[depth] = (levels[depth] ?? 0) + 1
  let total = 0
  for (let level = 0; level < levels.length; level++) {
    total += levels[level] ?? 0
    if (total > DIAGRAM_LIMITS.treeSigners) return Math.max(0, level - 1)
  }
  return levels.length
}

/**
 * The style of a region: a letter and a matching colour. `code` is the ANSI colour code for
 * terminals.
 */
export interface RegionStyle {
  readonly letter: string
  readonly tone: Ink
  readonly code: number
  readonly signers: number
}

/** The number of region colours. Further regions reuse the colours, but get new letters. */
const REGION_TONES = 7
const LETTERS = 26

/** Assigns a style to each region of a tree, in the order of the region names. */
export function regionsOf(nodes: readonly ShownNode[]): ReadonlyMap<string, RegionStyle> {
  const names = nodes.flatMap(({ region }) => (region === undefined || region === '' ? [] : [region]))
  return new Map(
    [...new Set(names)].sort().map((name, i) => [
      name,
      {
        letter: `${String.fromCharCode(65 + (i % LETTERS))}${i < LETTERS ? '' : Math.floor(i / LETTERS)}`,
        tone: `line${i % REGION_TONES}` as const,
        code: 31 + (i % 6),
        signers: names.filter((other) => other === name).length,
      },
    ]),
  )
}

/**
 * Returns the details that follow a signer's number in a tree diagram: whether it is the root, its
 * name, and when it voted and executed the batch.
 */
export function detailsOf({ signer, role, name = '', timeMs, times }: ShownNode): string[] {
  const executed = times?.executed
  return [
    ...(role === 'root' ? ['root'] : []),
    ...(name === '' || name === `signer-${signer}` ? [] : [cut(name, DIAGRAM_LIMITS.nameColumns)]),
    ...(timeMs === undefined
      ? []
      : [`${milliseconds(timeMs)}${executed === undefined ? '' : ` → ${milliseconds(executed)}`}`]),
  ]
}

/** Returns a signer's tooltip, which lists everything known about the signer. */
export function tooltipOf(node: ShownNode): string {
  const times = Object.entries(node.times ?? {}).flatMap(([what, ms]) =>
    ms === undefined ? [] : [`${what} ${milliseconds(ms)}`],
  )
  const parts = [
    String(node.signer),
    node.role,
    node.name,
    node.region,
    ...times,
    node.omission,
    adoptionOf(node),
    STATES[node.state].word,
  ]
  return parts.filter((part) => part !== undefined && part !== '').join(' · ')
}

/** Names the signer that contacted this signer if its parent was bypassed. */
export function adoptionOf({ adoptedBy }: ShownNode): string {
  return adoptedBy === undefined ? '' : `contacted by ${adoptedBy}`
}

/** Names the state of a signer's vote, unless its mark or `adoptionOf` says enough. */
export function stateText({ state, adoptedBy }: ShownNode): string {
  return state === 'voted' || (state === 'adopted' && adoptedBy !== undefined) ? '' : STATES[state].word
}

/**
 * Counts the signers in each vote state that occurs, in the order of the legend. An adopted signer
 * has voted too. Without it, the number of votes would contradict the verdict and the score.
 */
function statesOf(nodes: readonly ShownNode[]): [StateStyle, number][] {
  const countOf = (...states: string[]) => nodes.filter(({ state }) => states.includes(state)).length
  const { voted, adopted, ...others } = STATES
  const counts: [StateStyle, number][] = [
    [voted, countOf('voted', 'adopted')],
    [{ ...adopted, word: `of them ${adopted.word}` }, countOf('adopted')],
    ...Object.entries(others).map(([state, style]): [StateStyle, number] => [style, countOf(state)]),
  ]
  return counts.filter(([, number]) => number > 0)
}

/** Counts the signers in each vote state, as in “10 voted, 2 missing”. */
export function statesText(nodes: readonly ShownNode[]): string {
  return statesOf(nodes)
    .map(([{ word }, number]) => `${number} ${word}`)
    .join(', ')
}

/** Returns each mark that occurs in a tree, and how often it does. */
export function legendOf({ nodes }: ShownTree): [StateStyle, number][] {
  const marks = statesOf(nodes)
  const omissions = nodes.filter(({ omission }) => omission !== '').length
  return omissions === 0 ? marks : [...marks, [OMISSION_STYLE, omissions]]
}

/** Returns the title of the text and SVG tree diagrams. */
export function treeTitle(data: ShownTree): string {
  return `Tree of ${batchText(data)} · ballot ${data.ballot} · root ${data.root} · depth ${data.depth} · ${count(data.nodes.length, 'signer')}`
}

/**
 * Summarizes the descendants that are not drawn, as in “+12 below: 10 voted, 2 missing”. Returns an
 * empty string if there are none.
 */
export function belowText(below: readonly ShownNode[]): string {
  if (below.length === 0) return ''
  return `+${below.length} below: ${statesText(below)}`
}
