/**
 * Prepares a group of conflicting batches for drawing: their final order, labels, arrival positions
 * and pairs. `order-explanations.ts` writes the explanations.
 */
import {
  DIAGRAM_LIMITS,
  type OrderBatch,
  type OrderData,
  type OrderPair,
  type OrderRank,
  type OrderView,
} from './diagram-data.js'
import type { DiagramLine, LineDiagram } from './line-diagram.js'
import { count, shortId, shortIds } from './terminal-formatting.js'

/** One batch in an order diagram. Undecided batches come last. */
export interface OrderLine extends DiagramLine {
  readonly batch: OrderBatch
}

/**
 * One signer's column in the line diagram: the batches in the order in which the signer received
 * them.
 */
export interface ArrivalColumn {
  readonly signer: number
  readonly lines: readonly OrderLine[]
}

/**
 * The layout that the text and SVG diagrams of an order share. `hidden` is the number of batches
 * that are not drawn.
 */
export interface OrderLayout {
  readonly lines: readonly OrderLine[]
  readonly hidden: number
  readonly columns: readonly ArrivalColumn[] | undefined
  readonly nameOf: (id: string) => string
}

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'

/**
 * Prepares a group of batches for drawing. Ignores ids in `arrivals` that are repeated or not in
 * the group.
 */
export function layOutOrder(data: OrderData): OrderLayout {
  const byId = new Map(data.batches.map((batch) => [batch.id, batch]))
  const ids = [...new Set([...data.order.filter((id) => byId.has(id)), ...byId.keys()])]
  const named = new Set(ids)
  for (const { predecessors } of data.batches) for (const id of predecessors) named.add(id)
  const nameOf = namesOf(data, [...named])
  const lines = ids.slice(0, DIAGRAM_LIMITS.batches).flatMap((id, line): OrderLine[] => {
    const batch = byId.get(id)
    return batch
      ? [{ batch, line, name: nameOf(id), letter: LETTERS[line] ?? '?', isRequested: id === data.asked?.batchId }]
      : []
  })
  const lineOf = new Map(lines.map((line) => [line.batch.id, line]))
  const columns = data.arrivals?.map((list, signer) => ({
    signer,
    lines: [...new Set(list)].flatMap((id) => lineOf.get(id) ?? []),
  }))
  return { lines, hidden: ids.length - lines.length, columns, nameOf }
}

/** Returns the line diagram of these signers' arrival orders, with one level for each position. */
export function positionDiagram({ lines }: OrderLayout, signers: readonly ArrivalColumn[]): LineDiagram {
  const levels = Math.max(1, ...signers.map((column) => column.lines.length))
  return {
    caption: 'arrival position, first at the bottom',
    lines,
    columns: signers.map(({ signer, lines: arrived }) => ({
      signer,
      points: arrived.map((line, level) => ({
        line,
        level,
        tip: `signer ${signer}: ${line.name} arrived at position ${level + 1}`,
      })),
    })),
    ticks: Array.from({ length: levels }, (_, level) => ({ level, label: String(level + 1) })),
    levels,
  }
}

/**
 * Labels each batch with its first transaction, if known: by a payload summary, or else by the
 * transaction id. `3f2a91cd+2` means that the batch has two more transactions. The requested batch
 * is marked with ▸. Batches that begin with the same transaction also get their own ids.
 */
function namesOf({ batches, asked: requested }: OrderData, ids: readonly string[]): (id: string) => string {
  const contents = new Map(batches.map(({ id, transactions }) => [id, transactions]))
  const knownAs = (id: string) =>
    (requested?.batchId === id ? requested.txId : undefined) ?? contents.get(id)?.first ?? id
  const short = shortIds(ids.map(knownAs))
  const summaryOf = (id: string) => contents.get(id)?.says
  const isUnique = (id: string) => ids.every((other) => other === id || summaryOf(other) !== summaryOf(id))
  const uses = new Map<string, number>()
  for (const id of ids) uses.set(knownAs(id), (uses.get(knownAs(id)) ?? 0) + 1)
  const sharesFirst = (id: string) => (uses.get(knownAs(id)) ?? 0) > 1
  return (id) => {
    const others = (contents.get(id)?.count ?? 1) - 1
    const words = summaryOf(id)
    const name = words === undefined ? short(knownAs(id)) : isUnique(id) ? words : `${words} (${short(knownAs(id))})`
    const where = sharesFirst(id) ? ` in ${shortId(id)}` : ''
    return `${requested?.batchId === id ? '▸' : ''}${name}${others > 0 ? `+${others}` : ''}${where}`
  }
}

/** Returns a note that explains the batch labels, if batches are labelled with transactions. */
export function orderNotes({ batches, asked: requested }: OrderData): string[] {
  if (!batches.some(({ transactions }) => transactions?.first)) return []
  const others = batches.some(({ transactions }) => (transactions?.count ?? 1) > 1)
    ? ', and +N counts their other transactions'
    : ''
  return [`batches are named by their first transaction${others}${requested ? '; ▸ marks the requested batch' : ''}`]
}

/** Returns the title of the text and SVG diagrams of an order. */
export function orderTitle(data: OrderData): string {
  return `Order of ${data.batches.length} batch${data.batches.length === 1 ? '' : 'es'} · ${count(data.n, 'signer')} · quorum ${data.quorum} · inclusion ${data.inclusion}`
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

/** Converts a batch's ordering score from a fraction to a number of votes. */
export function scoreVotes(data: OrderData, batch: OrderBatch): number {
  return Math.round(batch.score * data.n)
}

/** Groups columns with equal arrival orders, most frequent first. */
export function arrivalOrders(
  columns: readonly ArrivalColumn[],
): { readonly lines: readonly OrderLine[]; readonly signers: readonly number[] }[] {
  const orders = new Map<string, { lines: readonly OrderLine[]; signers: number[] }>()
  for (const { lines, signer } of columns) {
    const key = lines.map(({ letter }) => letter).join('')
    const known = orders.get(key)
    if (known) known.signers.push(signer)
    else orders.set(key, { lines, signers: [signer] })
  }
  return [...orders.values()].sort(
    (a, b) => b.signers.length - a.signers.length || (a.signers[0] ?? 0) - (b.signers[0] ?? 0),
  )
}
