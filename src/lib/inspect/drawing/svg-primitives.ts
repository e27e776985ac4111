/**
 * SVG primitives for all diagrams: one style sheet for light and dark themes, markers and dash
 * patterns. `xml-elements.ts` writes and escapes the elements. Every text element has a
 * `textLength`, so that it fits the layout in any font.
 */

import { columns, wrap } from '../../base/terminal-width.js'
import type { BatchScore, Finding } from '../batch/diagram-data.js'
import { describeScore, scoreSentence } from '../batch/score.js'
import { FINDING_STYLES, type Sentence, wrapSentences } from '../batch/verdict.js'
import { PALETTE } from '../style/colours.js'
import { inReadingOrder } from '../style/reading-order.js'
import type { Tone } from './terminal-formatting.js'
import { type Attributes, element, escapeXml, round } from './xml-elements.js'

/**
 * A colour name: a tone of the terminal diagrams, or one of the seven line colours `line0` …
 * `line6`.
 */
export type Ink = Exclude<Tone, 'strong'> | `line${number}`

const COLUMN = 0.602
const NOTE = { margin: 20, size: 11, line: 18 }
const VERDICT = { size: 13, minWidth: 720 }
const FONT = "ui-monospace, SFMono-Regular, Menlo, Consolas, 'DejaVu Sans Mono', 'Liberation Mono', monospace"

const rules = (side: 0 | 1) =>
  Object.entries(PALETTE)
    .map(([name, value]) => `.mp-f-${name}{fill:${value[side]}}.mp-s-${name}{stroke:${value[side]}}`)
    .join('')
const HALO = '.mp-halo{paint-order:stroke;stroke-width:3px;stroke-linejoin:round}'
const STYLE = `${HALO}${rules(0)}@media (prefers-color-scheme:dark){${rules(1)}}`

/** The width of a text at a font size, in pixels. */
export function textWidth(content: string, size = 12): number {
  return columns(content) * COLUMN * size
}

/** The style and alignment of a text element. */
export interface TextStyle {
  readonly size?: number
  readonly tone?: Ink | 'paper'
  readonly anchor?: 'start' | 'middle' | 'end'
  readonly strong?: boolean
  readonly halo?: boolean
}

/** Draws text whose baseline is anchored at (x, y). */
export function text(x: number, y: number, content: string, style: TextStyle = {}): string {
  const { size = 12, tone = 'ink', anchor = 'start', strong = false, halo = false } = style
  if (content === '') return ''
  return element(
    'text',
    {
      x,
      y,
      class: `mp-f-${tone}${halo ? ' mp-halo mp-s-paper' : ''}`,
      'font-size': size,
      'font-weight': strong ? 'bold' : undefined,
      'text-anchor': anchor === 'start' ? undefined : anchor,
      textLength: textWidth(content, size),
      lengthAdjust: 'spacingAndGlyphs',
    },
    inReadingOrder(escapeXml(content)),
  )
}

/** Draws a line through the given points. */
export function polyline(
  points: readonly (readonly [number, number])[],
  tone: Ink | 'rule' | 'paper',
  more: Attributes = {},
): string {
  const path = points.map(([x, y], i) => `${i === 0 ? 'M' : 'L'}${round(x)},${round(y)}`).join('')
  return element('path', { d: path, class: `mp-s-${tone}`, fill: 'none', stroke: '#555', 'stroke-width': 1.5, ...more })
}

/**
 * The marker shapes that distinguish lines, states and signers without colour. The first eleven
 * lines of a diagram all have different shapes.
 */
export const SHAPES = [
  'disc',
  'square',
  'diamond',
  'up',
  'ring',
  'down',
  'cross',
  'box',
  'plus',
  'open-diamond',
  'open-up',
  'open-down',
] as const

/** The name of a marker shape. No line has the slashed ring, which marks a missing message. */
export type Shape = (typeof SHAPES)[number] | 'slashed-ring'

/**
 * The dash patterns that distinguish lines without colour. Combined with the shapes, they
 * give 55 different line styles.
 */
export const DASHES = [undefined, '7 3', '2 3', '10 3 2 3', '5 2'] as const

const DIAMOND = 'M0,-1.2L1.2,0L0,1.2L-1.2,0Z'
const UP = 'M-1,0.8L1,0.8L0,-1.1Z'
const DOWN = 'M-1,-0.8L1,-0.8L0,1.1Z'
const SLASHED_RING =
  'M0.9,0C0.9,0.5 0.5,0.9 0,0.9C-0.5,0.9 -0.9,0.5 -0.9,0C-0.9,-0.5 -0.5,-0.9 0,-0.9C0.5,-0.9 0.9,-0.5 0.9,0M-1.1,1.1L1.1,-1.1'
const SQUARE = 'M-0.8,-0.8L0.8,-0.8L0.8,0.8L-0.8,0.8Z'

/**
 * The fill style and SVG path of each marker shape, for a radius of 1. An empty path means a
 * circle.
 */
export const OUTLINES: Record<Shape, readonly ['filled' | 'hollow' | 'strokes', string]> = {
  disc: ['filled', ''],
  square: ['filled', SQUARE],
  diamond: ['filled', DIAMOND],
  up: ['filled', UP],
  ring: ['hollow', ''],
  down: ['filled', DOWN],
  cross: ['strokes', 'M-0.8,-0.8L0.8,0.8M-0.8,0.8L0.8,-0.8'],
  box: ['hollow', SQUARE],
  plus: ['strokes', 'M-1,0L1,0M0,-1L0,1'],
  'open-diamond': ['hollow', DIAMOND],
  'open-up': ['hollow', UP],
  'open-down': ['hollow', DOWN],
  'slashed-ring': ['hollow', SLASHED_RING],
}

/** Draws a marker of radius `r` centred on (x, y), with the optional tooltip `tip`. */
export function mark(shape: Shape, x: number, y: number, r: number, tone: Ink, tip?: string): string {
  const [kind, outline] = OUTLINES[shape]
  const children = tip === undefined ? [] : [element('title', {}, escapeXml(tip))]
  const style = {
    filled: { class: `mp-f-${tone} mp-s-paper`, 'stroke-width': 0.5 },
    hollow: { class: `mp-f-paper mp-s-${tone}`, stroke: '#555', 'stroke-width': Math.max(1.2, r * 0.35) },
    strokes: { class: `mp-s-${tone}`, fill: 'none', stroke: '#555', 'stroke-width': Math.max(1.6, r * 0.5) },
  }[kind]
  if (outline === '')
    return element('circle', { cx: x, cy: y, r: kind === 'hollow' ? r * 0.85 : r, ...style }, ...children)
  const numbers = outline.replace(
    /(-?[\d.]+),(-?[\d.]+)/g,
    (_, dx: string, dy: string) => `${round(x + Number(dx) * r)},${round(y + Number(dy) * r)}`,
  )
  return element('path', { d: numbers, ...style }, ...children)
}

/** Draws a filled rectangle, with an optional outline colour `stroke` and tooltip `tip`. */
export function box(
  x: number,
  y: number,
  width: number,
  height: number,
  style: { fill: Ink | 'paper' | 'rule'; stroke?: Ink; dash?: string; tip?: string },
): string {
  const { fill, stroke, dash, tip } = style
  const children = tip === undefined ? [] : [element('title', {}, escapeXml(tip))]
  const outline = stroke === undefined ? {} : { stroke: '#555', 'stroke-width': 1.5, 'stroke-dasharray': dash }
  const tones = `mp-f-${fill}${stroke === undefined ? '' : ` mp-s-${stroke}`}`
  return element(
    'rect',
    { x, y, width: Math.max(0.75, width), height, class: tones, fill: '#ddd', ...outline },
    ...children,
  )
}

/** Frames a signer that has a finding: solid for a proof, and dashed for a suspicion. */
export function findingFrame(type: Finding['type'], x: number, y: number, width: number, height: number): string {
  const { tone } = FINDING_STYLES[type]
  const style = { class: `mp-f-${tone} mp-s-${tone}`, stroke: '#555', 'fill-opacity': 0.08, 'stroke-width': 1.5 }
  const dash = type === 'proof' ? undefined : '4 3'
  return element('rect', { x, y, width, height, rx: 4, ...style, 'stroke-dasharray': dash })
}

/** The size of every score's bar, in pixels. Its width stands for all signers. */
export const SCORE_BAR = { width: 186, height: 12 }

/**
 * Draws the bar of a score, vertically centred on `y`: the votes that agree, those that disagree,
 * the rest, and a tick where the fast path begins.
 */
export function scoreBar(score: BatchScore, x: number, y: number): string {
  const { agreeing, counted, n, fastQuorum } = score
  const { width, height } = SCORE_BAR
  const upTo = (signers: number, fill: Ink | 'rule', opacity?: number) =>
    element('rect', { x, y: y - height / 2, width: (width * signers) / n, height, class: `mp-f-${fill}`, opacity })
  const tick = [-1, 1].map((side) => [x + (width * fastQuorum) / n, y + side * (height / 2 + 3)] as const)
  return [
    upTo(n, 'rule'),
    // At full strength, the votes that disagree would seem to carry the score to the tick.
    upTo(counted, 'warn', 0.4),
    upTo(agreeing, describeScore(score).isEnough ? 'good' : 'info'),
    polyline(tick, 'ink', { 'stroke-width': 2 }),
  ].join('')
}

/** Draws a score as a terminal does, in three lines, of which the first has the baseline `y`. */
function scoreBlock(score: BatchScore, y: number): string[] {
  const { percent, votes, threshold } = describeScore(score)
  const { size } = VERDICT
  const left = NOTE.margin + textWidth('score  ', size)
  return [
    text(NOTE.margin, y, 'score', { size, tone: 'faint' }) +
      text(left, y, percent, { size, strong: true }) +
      scoreBar(score, left + textWidth(`${percent}  `, size), y - 4.5),
    text(left, y + NOTE.line, votes, { size }),
    text(left, y + 2 * NOTE.line, threshold, { size }),
  ]
}

/**
 * The contents of a diagram. `title` and `description` are for screen readers. `verdict` and
 * `score` are printed above the diagram, and `quotes` and `notes` below it.
 */
export interface DrawingParts {
  readonly title: string
  readonly description: string
  readonly width: number
  readonly height: number
  readonly body: readonly string[]
  readonly notes?: readonly string[]
  readonly verdict?: readonly Sentence[]
  readonly score?: BatchScore | undefined
  readonly quotes?: readonly Sentence[]
}

/**
 * A diagram wider than this many pixels scrolls instead of shrinking, because its text would become
 * too small to read.
 */
const LARGE = 1400

/** Renders a complete, self-contained SVG document. */
export function svgDocument(parts: DrawingParts): string {
  const { verdict = [], score, quotes = [], notes = [] } = parts
  const width = Math.ceil(Math.max(parts.width, verdict.length > 0 ? VERDICT.minWidth : 0))
  const perLine = (size: number) => Math.floor((width - 2 * NOTE.margin) / textWidth('x', size))
  const sentences = wrapSentences(verdict, perLine(VERDICT.size)).map(({ tone, text: line }, i) =>
    text(NOTE.margin, 28 + NOTE.line * i, line, { size: VERDICT.size, tone, strong: tone === 'bad' }),
  )
  const above = [...sentences, ...(score ? ['', ...scoreBlock(score, 28 + NOTE.line * (sentences.length + 1))] : [])]
  const summary = [...verdict.map((one) => one.text), ...(score ? [scoreSentence(score)] : []), parts.description]
  const below = [
    ...wrapSentences(quotes, perLine(NOTE.size)),
    ...(quotes.length > 0 ? [{ tone: 'ink' as const, text: '' }] : []),
    ...notes.flatMap((note) => wrap(note, perLine(NOTE.size))).map((line) => ({ tone: 'faint' as const, text: line })),
  ].map(({ tone, text: line }, i) =>
    text(NOTE.margin, parts.height + 6 + NOTE.line * i, line, { size: NOTE.size, tone }),
  )
  const top = above.length === 0 ? 0 : NOTE.line * (above.length + 1)
  const height = top + Math.ceil(parts.height) + NOTE.line * below.length
  const body = [...parts.body, ...below].filter((part) => part !== '').map((part) => `\n${part}`)
  const svg = element(
    'svg',
    {
      xmlns: 'http://www.w3.org/2000/svg',
      width,
      height,
      viewBox: `0 0 ${width} ${height}`,
      role: 'img',
      class: width > LARGE ? 'mp-large' : undefined,
      'font-family': FONT,
    },
    element('title', {}, escapeXml(parts.title)),
    element('desc', {}, escapeXml(summary.join(' '))),
    element('style', {}, STYLE),
    element('rect', { width, height, class: 'mp-f-paper', fill: '#fff' }),
    ...above,
    ...(top === 0 ? body : [element('g', { transform: `translate(0,${top})` }, ...body)]),
  )
  return `${svg}\n`
}
