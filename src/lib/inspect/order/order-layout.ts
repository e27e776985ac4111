/**
 * Prepares a group of conflicting batches for drawing: their final order, labels, arrival positions
 * and pairs. `order-explanations.ts` writes the explanations.
 */

import { getOrAdd } from '../../base/collections.js'
import { columns as widthOf } from '../../base/terminal-width.js'
import { isFence } from '../../protocol/model/dependency-keys.js'
import {
  type BatchScore,
  DIAGRAM_LIMITS,
  type Finding,
  type OrderBatch,
  type OrderData,
  type OrderPair,
  type OrderRank,
  type OrderView,
} from '../batch/diagram-data.js'
import { reportedScore, thresholdsText } from '../batch/score.js'
import { batchesIn, findingOn, proofsIn } from '../batch/verdict.js'
import type { DiagramColumn, DiagramLine, DiagramPoint, LineDiagram } from '../drawing/line-diagram.js'
import { toNumber } from '../drawing/signer-numbers.js'
import { contentText, count, shortIds } from '../drawing/terminal-formatting.js'
import { ancestorsOf, orderedGroups } from '../verification/partial-order.js'
import { arrivalsFromVotes, type KnownArrivals } from './arrivals-from-votes.js'

/** One batch in an order diagram. Undecided batches come last. */
export interface OrderLine extends DiagramLine {
  readonly batch: OrderBatch
}

/** Batches in a partial order: each group precedes the next, and is itself not in one order. */
export type LineGroups = readonly (readonly OrderLine[])[]

/** One signer's column in the line diagram. `signer` is its number. */
export interface ArrivalColumn {
  readonly signer: number
  readonly groups: LineGroups
  /** The batches of `groups` that are not drawn, because no counted vote gives their position. */
  readonly gaps: ReadonlySet<OrderLine>
  readonly finding: Finding['type'] | undefined
  /** The batches that the proof against the signer is about. */
  readonly contradicted: readonly OrderLine[]
}

/**
 * The layout that the text and SVG diagrams of an order share. `hidden` is the number of batches
 * that are not drawn.
 */
export interface OrderLayout {
  readonly lines: readonly OrderLine[]
  readonly hidden: number
  /** The decided order, and the batches that each decided batch must follow. */
  readonly decided: LineGroups
  readonly ancestors: ReadonlyMap<OrderLine, ReadonlySet<OrderLine>>
  readonly columns: readonly ArrivalColumn[] | undefined
  readonly nameOf: (id: string) => string
}

/** The maximum width of a batch name that needs no letter, in columns. */
const SHORT_NAME = 4
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'

/**
 * Prepares a group of batches for drawing. Ignores ids in `arrivals` that are repeated or not in
 * the group. With `hasLetters`, each long name begins with the batch's letter.
 */
export function layOutOrder(data: OrderData, hasLetters = false): OrderLayout {
  const byId = new Map(data.batches.map((batch) => [batch.id, batch]))
  const ids = [...new Set([...data.order.filter((id) => byId.has(id)), ...byId.keys()])]
  const named = new Set(ids)
  for (const { predecessors } of data.batches) for (const id of predecessors) named.add(id)
  const nameOf = namesOf(data, [...named])
  const drawn = ids.slice(0, DIAGRAM_LIMITS.batches)
  const needsLetters = drawn.some((id) => widthOf(nameOf(id)) > SHORT_NAME)
  const lines = drawn.flatMap((id, line): OrderLine[] => {
    const batch = byId.get(id)
    const letter = needsLetters ? (LETTERS[line] ?? '?') : nameOf(id)
    const name = needsLetters && hasLetters ? `${letter} ${nameOf(id)}` : nameOf(id)
    return batch ? [{ batch, line, name, letter, isRequested: id === data.asked?.batchId }] : []
  })
  const lineOf = new Map(lines.map((line) => [line.batch.id, line]))
  const rivals = new Map(lines.map(({ batch }) => [batch.id, new Set<string>()]))
  for (const { a, b } of data.pairs) {
    rivals.get(a)?.add(b)
    rivals.get(b)?.add(a)
  }
  const conflict = (a: OrderLine, b: OrderLine) => rivals.get(a.batch.id)?.has(b.batch.id) === true
  const precedes = (a: OrderLine, b: OrderLine) => a.line < b.line && conflict(a, b)
  const linesOf = (listed: readonly string[]) => [...new Set(listed)].flatMap((id) => lineOf.get(id) ?? [])
  const arrivals = data.arrivalGroups
    ? data.arrivalGroups.map((_, index) => arrivalsFromVotes(lines, index, conflict))
    : data.arrivals?.map((list) => ({ groups: linesOf(list).map((line) => [line]), gaps: new Set<OrderLine>() }))
  const columns = arrivals?.map((known, index) => columnOf(data, toNumber(data)(index), known, linesOf))
  const ordered = lines.filter(({ batch }) => data.order.includes(batch.id))
  return {
    lines,
    hidden: ids.length - lines.length,
    decided: orderedGroups(ordered, precedes),
    ancestors: ancestorsOf(ordered, precedes),
    columns: columns?.sort((a, b) => a.signer - b.signer),
    nameOf,
  }
}

function columnOf(
  data: OrderData,
  signer: number,
  { groups, gaps }: KnownArrivals<OrderLine>,
  linesOf: (ids: readonly string[]) => OrderLine[],
): ArrivalColumn {
  const finding = findingOn(data, signer)
  const proof = finding?.type === 'proof' ? finding : undefined
  const contradicted = linesOf(proof ? batchesIn(proof) : [])
  // The votes that were counted may look coherent, although the signer has also signed others.
  if ((proof?.kind === 'incoherent-votes' || proof?.kind === 'double-vote') && contradicted.length > 0) {
    const uncounted = contradicted.filter((line) => !groups.flat().includes(line))
    const isInvolved = (group: readonly OrderLine[]) =>
      uncounted.length > 0 || group.some((line) => contradicted.includes(line))
    const [from, to] = [Math.max(0, groups.findIndex(isInvolved)), groups.findLastIndex(isInvolved)]
    groups.splice(from, to - from + 1, [...groups.slice(from, to + 1).flat(), ...uncounted])
    for (const line of contradicted) gaps.delete(line)
  }
  for (const group of groups) group.sort((a, b) => a.line - b.line)
  return { signer, groups, gaps, finding: finding?.type, contradicted }
}

/**
 * Keeps the batches that matter most for the requested one: those in a proof about it, the nearest
 * one whose order with it was disputed, its predecessor on each key, and then its neighbours in the
 * order. No vote compares two batches without a common key, so they would form an unordered group in
 * every column. A neighbour is therefore kept only if it conflicts with all kept batches, or was
 * disputed too. A predecessor is kept regardless if the signers are few enough to leave room for groups.
 */
export function nearestBatches(data: OrderData, limit: number): OrderData {
  const requested = data.asked?.batchId
  if (requested === undefined) return data
  const ids = [...new Set([...data.order, ...data.batches.map(({ id }) => id)])]
  const distance = (id: string) => Math.abs(ids.indexOf(id) - ids.indexOf(requested))
  const nearest = ids.toSorted((a, b) => distance(a) - distance(b))
  const proved = proofsIn(data).flatMap((proof) => (proof.isAboutBatch ? batchesIn(proof) : []))
  const disputed = nearest.filter((id) => isDisputed(pairOf(data, id, requested)))
  const predecessors = latestOnEachKey(data, requested)
  const hasRoom = data.n <= DIAGRAM_LIMITS.signersWithGroups
  const needed = new Set([requested, ...proved, ...disputed.slice(0, 1), ...(hasRoom ? predecessors : [])])
  const kept = new Set([...needed].filter((id) => ids.includes(id)).slice(0, limit))
  for (const id of [...predecessors, ...nearest])
    if (kept.size < limit && (disputed.includes(id) || [...kept].every((other) => pairOf(data, id, other))))
      kept.add(id)
  return {
    ...data,
    batches: data.batches.filter(({ id }) => kept.has(id)),
    order: data.order.filter((id) => kept.has(id)),
    pairs: data.pairs.filter(({ a, b }) => kept.has(a) && kept.has(b)),
  }
}

/** Returns, for each key of a batch, the last batch of the group that precedes it on that key, nearest first. */
export function latestOnEachKey({ batches, order }: OrderData, id: string): string[] {
  const keysOf = (batchId: string) => batches.find((batch) => batch.id === batchId)?.keys ?? []
  const open = new Set(keysOf(id))
  const found: string[] = []
  for (const earlier of order.slice(0, Math.max(0, order.indexOf(id))).reverse()) {
    const shared = keysOf(earlier).filter((key) => open.has(key))
    for (const key of shared) open.delete(key)
    if (shared.length > 0) found.push(earlier)
  }
  return found
}

/** Returns a batch's position, counted from 1, which the batches of one group share. */
export function positionIn(groups: LineGroups, line: OrderLine): number | null {
  let position = 1
  for (const group of groups) {
    if (group.includes(line)) return position
    position += group.length
  }
  return null
}

/** Returns the position at which a signer's column shows a batch, or null if it has a gap. */
export function arrivalPosition({ groups, gaps }: ArrivalColumn, line: OrderLine): number | null {
  return gaps.has(line) ? null : positionIn(groups, line)
}

/** Writes a signer's arrival order as `{A B} → · → D`, or returns nothing if none of it is known. */
export function columnText({ groups, gaps }: ArrivalColumn, label: (line: OrderLine) => string): string {
  const isGap = (line: OrderLine) => gaps.has(line)
  if (groups.flat().every(isGap)) return ''
  const shown = groups.flatMap((group) => (group.every(isGap) ? group.map((line) => [line]) : [group]))
  return groupsText(shown, (line) => (isGap(line) ? '·' : label(line)))
}

/** Writes a partial order as `{A B} → C`. */
export function groupsText(groups: LineGroups, label: (line: OrderLine) => string, separator = ' '): string {
  const parts = groups.map((group) => group.map(label).join(separator))
  return parts.map((part, i) => (groups[i]?.length === 1 ? part : `{${part}}`)).join(' → ')
}

/** Writes the decided order with the names of the batches. */
export function decidedText({ order }: OrderData, { decided }: OrderLayout): string {
  const more = order.length - decided.flat().length
  const listed = groupsText(decided, ({ name }) => name, ', ')
  return order.length === 0 ? 'no batch is ordered yet' : `${listed}${more > 0 ? ` and ${more} more` : ''}`
}

/**
 * Returns the line diagram of these signers' arrival orders, with one level for each position. With
 * `isNarrow`, the batches that a faulty signer's votes leave unordered are only marked.
 */
export function positionDiagram(
  { lines, decided }: OrderLayout,
  signers: readonly ArrivalColumn[],
  isNarrow = false,
): LineDiagram {
  const used = signers.flatMap((column) => lines.flatMap((line) => arrivalPosition(column, line) ?? []))
  const positions = [...new Set([1, ...used])].sort((a, b) => a - b)
  const drawColumn = ({ signer, finding, groups, gaps, contradicted }: ArrivalColumn): DiagramColumn => {
    const points: DiagramPoint[] = []
    const contradictedLevels: number[] = []
    let first = 1
    for (const group of groups) {
      const last = first + group.length - 1
      const where = `arrived at position ${first}${last > first ? ` to ${last}` : ''}`
      if (isNarrow && group.some((line) => contradicted.includes(line)))
        contradictedLevels.push(...positions.flatMap((one, level) => (one >= first && one <= last ? [level] : [])))
      else
        for (const line of group.filter((one) => !gaps.has(one))) {
          const tip = `signer ${signer}: ${line.name} ${where}`
          points.push({ line, level: positions.indexOf(first), tip, isContradicted: contradicted.includes(line) })
        }
      first = last + 1
    }
    return { signer, finding, points, contradictedLevels }
  }
  return {
    caption: 'arrival position, first at the bottom',
    lines,
    columns: signers.map(drawColumn),
    ticks: positions.map((position, level) => ({ level, label: String(position) })),
    levels: positions.length,
    decided: lines.map((line) => positionIn(decided, line)),
  }
}

/**
 * Labels each batch with its id and, if known, its first transaction: `3f2a91cd (tx 7c2fdc06+2)`
 * has two more transactions. The requested batch is marked with ▸.
 */
function namesOf({ batches, asked: requested }: OrderData, ids: readonly string[]): (id: string) => string {
  const contents = new Map(batches.map(({ id, transactions }) => [id, transactions]))
  const short = shortIds(ids)
  return (id) => {
    const transactions = contents.get(id)
    const isRequested = requested?.batchId === id
    return `${isRequested ? '▸' : ''}${short(id)}${contentText({ txId: isRequested ? requested.txId : undefined, transactions })}`
  }
}

/** Explains the marks that occur in a diagram. `marks` says how it draws three of them. */
export function orderNotes(
  { batches, pairs, asked }: OrderData,
  { columns = [], decided, lines }: OrderLayout,
  marks: { group: string; proof: string; gap: string },
): string[] {
  const drawnGroups = columns.flatMap(({ groups, gaps }) =>
    groups.map((group) => group.filter((line) => !gaps.has(line))),
  )
  const groups = [...decided, ...drawnGroups].filter(({ length }) => length > 1)
  const conflicts = new Set(pairs.map(({ a, b }) => `${a} ${b}`))
  const hasConflict = (group: readonly OrderLine[]) =>
    group.some((one) => group.some((other) => conflicts.has(`${one.batch.id} ${other.batch.id}`)))
  const notes: [boolean, string][] = [
    [asked !== undefined, '▸ the requested batch'],
    [batches.some(({ transactions }) => (transactions?.count ?? 1) > 1), '+N more transactions'],
    [
      marks.group !== '' && groups.length > 0,
      `${marks.group} ${groups.some(hasConflict) ? 'the votes give no single order' : 'independent batches, which share no key and need no order'}`,
    ],
    [columns.some(({ contradicted }) => contradicted.length > 0), `${marks.proof} named in the proof`],
    [columns.some(({ finding }) => finding === 'suspicion'), '? suspected'],
    [
      drawnGroups.flat().length < columns.length * lines.length,
      `${marks.gap} no counted vote shows what arrived there`,
    ],
  ]
  const line = notes.flatMap(([applies, note]) => (applies ? [note] : [])).join('; ')
  return line === '' ? [] : [line]
}

/** Returns the title of the text and SVG diagrams of an order. */
export function orderTitle(data: OrderData): string {
  return `Order of ${data.batches.length} batch${data.batches.length === 1 ? '' : 'es'} · ${count(data.n, 'signer')} · ${thresholdsText(data)}`
}

/** Returns the number of agreeing votes that decide a batch on the fast path. */
export function fastQuorumOf({ quorum, fastQuorum = quorum }: OrderData): number {
  return fastQuorum
}

/** Whether votes that disagree, rather than votes that are missing, keep a pair from deciding. */
export function isDisputed(pair: OrderPair | undefined): boolean {
  return pair !== undefined && !pair.decisive && Math.min(...pair.support) > 0
}

/** Splits the votes on each batch of a pair into those for `a` first and for `b` first: “23 : 1”. */
export function splitTexts({ batches }: OrderData, { a, b, before }: OrderPair): [onA: string, onB: string] {
  const [onA = 0, onB = 0] = [a, b].map((id) => batches.find((batch) => batch.id === id)?.votes)
  return [onA === 0 ? '–' : `${onA - before[0]} : ${before[0]}`, onB === 0 ? '–' : `${before[1]} : ${onB - before[1]}`]
}

/** Says whether the votes on a pair decide it. */
export function decisiveText(pair: OrderPair): string {
  return pair.decisive ? '✓ decisive' : isDisputed(pair) ? '– not decisive' : '– too few votes'
}

/** Returns the same pair with `a` and `b` swapped. */
function reversePair(pair: OrderPair): OrderPair {
  const { a, b, before, support, decisive } = pair
  return { a: b, b: a, before: [before[1], before[0]], support: [support[1], support[0]], decisive }
}

/** Finds the pair of two batches, and orients it so that `a` comes first. */
export function pairOf(data: OrderData, a: string, b: string): OrderPair | undefined {
  const pair = data.pairs.find((each) => (each.a === a && each.b === b) || (each.a === b && each.b === a))
  return pair && pair.a !== a ? reversePair(pair) : pair
}

/**
 * Returns all pairs, each oriented and sorted by the final order. `hidden` is the number of pairs
 * that are not drawn.
 */
export function orderedPairs(
  data: OrderData,
  { lines }: OrderLayout,
): { readonly pairs: readonly OrderPair[]; readonly hidden: number } {
  const rank = new Map(lines.map(({ batch, line }) => [batch.id, line]))
  const positionOf = (id: string) => rank.get(id) ?? Number.MAX_SAFE_INTEGER
  const isDrawn = ({ a, b }: OrderPair) => rank.has(a) || rank.has(b)
  const sorted = data.pairs
    .filter(isDrawn)
    .map((pair) => (positionOf(pair.a) <= positionOf(pair.b) ? pair : reversePair(pair)))
    .sort((x, y) => positionOf(x.a) - positionOf(y.a) || positionOf(x.b) - positionOf(y.b))
  const pairs = [...sorted, ...data.pairs.filter((pair) => !isDrawn(pair))].slice(0, DIAGRAM_LIMITS.pairs)
  return { pairs, hidden: data.pairs.length - pairs.length }
}

/**
 * Returns the distinct votes on a batch that are drawn, and counts the omitted votes and their
 * signers.
 */
export function drawnViews({ views = [] }: OrderBatch): {
  readonly views: readonly OrderView[]
  readonly hidden: number
  readonly hiddenSigners: number
} {
  const rest = views.slice(DIAGRAM_LIMITS.views)
  return {
    views: views.slice(0, DIAGRAM_LIMITS.views),
    hidden: rest.length,
    hiddenSigners: rest.reduce((sum, { signers }) => sum + signers.length, 0),
  }
}

/** Names what breaks a tie between two of these batches. */
export function tieBreakText({ batches }: Pick<OrderData, 'batches'>): string {
  return batches[0]?.priority ? 'the higher priority' : 'the smaller id'
}

/** Describes the strength of a ranked pair, and whether it was locked or skipped. */
export function rankText({ strength, locked }: OrderRank, data: Pick<OrderData, 'batches'>): string {
  const how =
    strength === null
      ? 'predecessor in this direction only'
      : strength === 0
        ? `equal support, ${tieBreakText(data)} wins`
        : `by ${strength}`
  return `${how} · ${locked ? '✓ locked' : '✗ skipped: it would close a cycle'}`
}

/** Returns how a batch was decided. */
export function decisionOf({ hasLockRound }: OrderData, { path, ballot, keys = [] }: OrderBatch) {
  return { path, ballot, hasLockRound, isFence: isFence(keys) }
}

/** Returns the score of a batch, or undefined if its votes are not known. */
export function batchScore(data: OrderData, batch: OrderBatch): BatchScore | undefined {
  return reportedScore(batch, { n: data.n, fastQuorum: fastQuorumOf(data), ...decisionOf(data, batch) })
}

/** Groups columns with equal arrival orders: signers with a finding first, then by frequency. */
export function arrivalOrders(columns: readonly ArrivalColumn[]): { column: ArrivalColumn; signers: number[] }[] {
  const orders = new Map<string, { column: ArrivalColumn; signers: number[] }>()
  for (const column of columns) {
    const order = columnText(column, ({ letter }) => letter)
    const key = column.finding === 'proof' ? String(column.signer) : `${column.finding} ${order}`
    getOrAdd(orders, key, () => ({ column, signers: [] })).signers.push(column.signer)
  }
  const weight = ({ finding }: ArrivalColumn) => [undefined, 'suspicion', 'proof'].indexOf(finding)
  return [...orders.values()].sort((a, b) => weight(b.column) - weight(a.column) || b.signers.length - a.signers.length)
}
