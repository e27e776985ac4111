/**
 * Formats the derivation of an order as text tables: distinct votes, pairs,
 * predecessors, components with their ranked pairs, and the final order with an explanation for
 * each pair of neighbours.
 */

import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import { columns, pad, wrap } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type OrderData } from '../batch/diagram-data.js'
import { lineColor } from '../drawing/line-diagram-text.js'
import { signerRanges } from '../drawing/signer-numbers.js'
import { count, type Line, type Piece, printLines } from '../drawing/terminal-formatting.js'
import { orderSentences } from './order-explanations.js'
import {
  type ArrivalColumn,
  arrivalPosition,
  decidedText,
  decisiveText,
  drawnViews,
  fastQuorumOf,
  layOutOrder,
  type OrderLayout,
  orderedPairs,
  rankText,
  splitTexts,
} from './order-layout.js'

const BAR = 24

/** Formats the tables for a group of batches. `inspect order --details` prints them. */
export function explainOrderText(data: OrderData, options: TextOptions): Painted {
  const shape = layOutOrder(data)
  const sections = [
    ...(shape.columns && shape.columns.length <= DIAGRAM_LIMITS.unsortedSigners
      ? [votes(shape, shape.columns, options.width)]
      : []),
    distinctVotes(data, shape, options.width),
    pairs(data, shape, options.width),
    predecessors(data, shape, options.width),
    components(data, shape, options.width),
    ranked(data, shape, options.width),
    finalOrder(data, shape, options.width),
  ]
  return printLines(
    sections
      .filter((section) => section.length > 0)
      .flatMap((section, i): Line[] => (i === 0 ? section : [[], ...section])),
    options,
  )
}

/** Names a batch by its letter or, if it is not drawn, by its id. */
function letterOf({ lines, nameOf }: OrderLayout, id: string): string {
  return lines.find(({ batch }) => batch.id === id)?.letter ?? nameOf(id)
}

/** Formats a section title, followed by a dimmed note that explains the section's columns. */
function heading(title: string, note: string, width: number): Line[] {
  const [first = '', ...rest] = wrap(note, Math.max(20, width - title.length - 3))
  return [
    [
      ['strong', title],
      ['faint', `  ${first}`],
    ],
    ...rest.map((line): Line => [['faint', `${' '.repeat(title.length + 2)}${line}`]]),
  ]
}

/**
 * Formats the table of arrival positions, with one column per batch, split into blocks if it is too
 * wide. Adjacent signers with the same arrival order share a row.
 */
function votes(shape: OrderLayout, signers: readonly ArrivalColumn[], width: number): Line[] {
  const room = Math.max(10, width - 8)
  const cell = Math.max(2, ...shape.lines.map(({ letter }) => columns(letter))) + 2
  const perBlock = Math.max(1, Math.floor(room / cell))
  const blocks: Line[] = []
  for (let i = 0; i < shape.lines.length; i += perBlock) {
    const across = shape.lines.slice(i, i + perBlock)
    blocks.push([
      ['faint', 'signer  '],
      ...across.map((line): Piece => [lineColor(line), pad(line.letter, cell, 'right')]),
    ])
    const rows: { signers: number[]; places: string[] }[] = []
    for (const column of signers) {
      const { signer } = column
      const positions = across.map((line) => String(arrivalPosition(column, line) ?? '·'))
      const above = rows.at(-1)
      if (above?.places.join() === positions.join()) above.signers.push(signer)
      else rows.push({ signers: [signer], places: positions })
    }
    for (const row of rows)
      blocks.push([
        pad(signerRanges(row.signers), 6, 'right'),
        '  ',
        ...row.places.map((position): Piece => [position === '·' ? 'faint' : 'ink', pad(position, cell, 'right')]),
      ])
  }
  return [
    ...heading('Votes', 'arrival position at each signer, equal if unordered; · means not known', width),
    ...blocks,
  ]
}

/**
 * Formats the distinct votes on each batch, with a bar for the number of signers. The marks in the
 * columns show which batches the vote lists as earlier.
 */
function distinctVotes(data: OrderData, shape: OrderLayout, width: number): Line[] {
  const voted = shape.lines.filter(({ batch }) => (batch.views ?? []).length > 0)
  if (voted.length === 0) return []
  const wide = Math.max(6, ...shape.lines.map(({ name }) => columns(name)))
  const cell = Math.max(...shape.lines.map((line) => columns(line.letter))) + 1
  const room = Math.max(6, Math.min(BAR, width - wide - shape.lines.length * cell - 11))
  const rows = voted.flatMap((line): Line[] => {
    const { views, hidden, hiddenSigners } = drawnViews(line.batch)
    const listed = views.map(({ before, signers }, i): Line => {
      const cells = shape.lines.map((other): Piece => {
        if (other === line) return ['faint', pad('—', cell, 'right')]
        return before.includes(other.batch.id)
          ? [lineColor(other), pad(other.letter, cell, 'right')]
          : ['faint', pad('·', cell, 'right')]
      })
      const name: Piece = i === 0 ? [lineColor(line), pad(line.name, wide)] : pad('', wide)
      const filled = '█'.repeat(Math.max(1, Math.round((signers.length / data.n) * room)))
      return [' ', name, pad(String(signers.length), 6, 'right'), ` ${pad(filled, room)} `, ...cells]
    })
    const rest = `${count(hidden, 'more vote')} of ${count(hiddenSigners, 'signer')}`
    return [...listed, ...(hidden > 0 ? [[['faint', ` ${pad('', wide + 2)}${rest}`] as const]] : [])]
  })
  return [...heading('Distinct votes', 'number of signers, and the batches they received earlier', width), ...rows]
}

function pairs(data: OrderData, shape: OrderLayout, width: number): Line[] {
  const { pairs: drawn, hidden } = orderedPairs(data, shape)
  const wide = Math.max(6, ...drawn.flatMap(({ a, b }) => [a, b].map((id) => columns(letterOf(shape, id)))))
  const rows = drawn.map((pair): Line => {
    const splits = splitTexts(data, pair).map((split) => pad(split, 10, 'right'))
    return [
      ` ${pad(letterOf(shape, pair.a), wide)}  ${pad(letterOf(shape, pair.b), wide)}  ${splits.join('  ')}  `,
      [pair.decisive ? 'good' : 'warn', decisiveText(pair)],
    ]
  })
  if (rows.length === 0) return heading('Pairs', 'no two of these batches share a key', width)
  const head = ` ${pad('a', wide)}  ${pad('b', wide)}  votes on a  votes on b`
  const note = `votes for a first : for b first; decisive if ${fastQuorumOf(data)} agree on each batch`
  return [
    ...heading('Pairs', note, width),
    [['faint', head]],
    ...rows,
    ...(hidden > 0 ? [[['faint', ` ${count(hidden, 'more pair')}`] as const]] : []),
  ]
}

/**
 * Formats the predecessors of each batch: the batches that more than `inclusion` votes list as
 * earlier.
 */
function predecessors(data: OrderData, shape: OrderLayout, width: number): Line[] {
  const rows = shape.lines.flatMap(({ batch, letter }) => {
    const named = batch.predecessors
      .slice(0, DIAGRAM_LIMITS.batches)
      .map((id) => letterOf(shape, id))
      .sort()
    const more = batch.predecessors.length - named.length
    return indented(
      `${letter} after ${(more > 0 ? [...named, `${more} more`] : named).join(', ') || 'none of these'}`,
      width,
    )
  })
  return [
    ...heading('Predecessors', `batches that ${data.inclusion + 1} or more votes list as earlier`, width),
    ...rows,
  ]
}

function components(data: OrderData, shape: OrderLayout, width: number): Line[] {
  const groups = data.components
    .slice(0, DIAGRAM_LIMITS.batches)
    .map((ids) => `{${ids.map((id) => letterOf(shape, id)).join(' ')}}`)
  if (groups.length === 0) return []
  const more = data.components.length - groups.length
  const listed = more > 0 ? [...groups, `and ${more} more`] : groups
  return [
    ...heading('Components', 'strongly connected sets of batches, in execution order', width),
    ...indented(listed.join(' '), width),
  ]
}

function ranked({ ranked: all = [], batches }: OrderData, shape: OrderLayout, width: number): Line[] {
  if (all.length === 0) return []
  const rows = all.slice(0, DIAGRAM_LIMITS.pairs).map((pair): Line => {
    const tone = pair.locked ? 'good' : 'warn'
    return [` ${letterOf(shape, pair.winner)} → ${letterOf(shape, pair.loser)}  `, [tone, rankText(pair, { batches })]]
  })
  const more = all.length - rows.length
  const rest: Line[] = more > 0 ? [[['faint', ` ${count(more, 'more pair')}`]]] : []
  return [
    ...heading('Ranked pairs', 'within components: the winner’s lead in support, strongest first', width),
    ...rows,
    ...rest,
  ]
}

function finalOrder(data: OrderData, shape: OrderLayout, width: number): Line[] {
  if (data.order.length === 0) return heading('Order', 'no batch is ordered yet', width)
  return [
    ...heading('Order', '', width),
    ...indented(decidedText(data, shape), width),
    ...orderSentences(data).flatMap((sentence) => indented(sentence, width)),
  ]
}

/** Wraps text to the width. The first line is indented by one column, and the others by three. */
function indented(text: string, width: number): Line[] {
  return wrap(text, Math.max(20, width - 3)).map((line, i) => [`${i === 0 ? ' ' : '   '}${line}`])
}
