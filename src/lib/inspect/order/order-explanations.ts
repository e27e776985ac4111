/**
 * Explains in one sentence per pair why two batches are in their order (protocol/execution.md,
 * *Execution*). The pairs are either neighbours in the final order, or one batch and the batches
 * that conflict with it.
 */

import {
  type BatchScore,
  DIAGRAM_LIMITS,
  type OrderBatch,
  type OrderData,
  type OrderPair,
} from '../batch/diagram-data.js'
import { decisionText, fastQuorumText, slowRoundsText } from '../batch/score.js'
import { quotesOf, type Sentence, verdictOf } from '../batch/verdict.js'
import { batchText, count, keysText, listText, milliseconds, shortId } from '../drawing/terminal-formatting.js'
import {
  batchScore,
  decidedText,
  decisionOf,
  fastQuorumOf,
  isDisputed,
  latestOnEachKey,
  layOutOrder,
  type OrderLayout,
  type OrderLine,
  pairOf,
  tieBreakText,
} from './order-layout.js'

/**
 * Returns what a view of an order begins with: the findings, and how the requested batch was
 * decided or else the order. Batches are named by their letters, as in the diagram.
 */
export function orderOpening(
  data: OrderData,
  shape: OrderLayout,
): { verdict: Sentence[]; score: BatchScore | undefined; quotes: Sentence[] } {
  const { asked } = data
  const batch = data.batches.find(({ id }) => id === asked?.batchId)
  const score = batch && batchScore(data, batch)
  let summary = `Order: ${decidedText(data, shape)}.`
  if (asked && batch) {
    const { letter } = shape.lines.find((line) => line.batch === batch && !line.letter.includes(batch.id)) ?? {}
    const name = batchText({ ...asked, transactions: batch.transactions }).replace(
      'batch',
      `Batch ${letter ?? ''}`.trim(),
    )
    const unknown = score ? '' : '; the queried node has none of its votes'
    summary = `${name}: ${decisionText(decisionOf(data, batch), score)}${unknown}.`
  }
  return {
    verdict: withLetters(verdictOf(data, summary), shape, true),
    score,
    quotes: withLetters(quotesOf(data), shape, false),
  }
}

/** Names the batches of a proof as the diagram does, and optionally keeps their short ids. */
function withLetters(sentences: readonly Sentence[], shape: OrderLayout, keepsIds: boolean): Sentence[] {
  const rename = (prefix: string) => {
    const [line, other] = shape.lines.filter(({ batch }) => batch.id.startsWith(prefix))
    return line && !other ? `${line.letter}${keepsIds ? ` ${shortId(prefix)}` : ''}` : prefix
  }
  return sentences.map(({ tone, text }) => ({
    tone,
    text: tone === 'bad' ? text.replace(/\b[0-9a-f]{8,12}\b/g, rename) : text,
  }))
}

/** Explains the scores of a diagram. `legend` explains a bar, and ends with its tick. */
export function scoreNotes(data: OrderData, legend = ''): string[] {
  const threshold = `${fastQuorumText({ n: data.n, fastQuorum: fastQuorumOf(data) })} skip ${slowRoundsText(data)}`
  const hasUncounted = data.arrivalGroups && data.batches.some(({ votes }) => votes < data.n)
  return [
    'Score: the share of all signers that agree on the batch’s most disputed pair.',
    `${legend} ${threshold}`.trim(),
    ...(hasUncounted ? ['A root signer does not wait for every vote, so an uncounted vote is no fault.'] : []),
  ]
}

/**
 * Returns one sentence for each pair of neighbours in the final order, which explains why the first
 * precedes the second.
 */
export function orderSentences(data: OrderData): string[] {
  const ordered = orderedLines(data)
  const ids = new Set(ordered.map(({ batch }) => batch.id))
  const relevant = { ...data, pairs: data.pairs.filter(({ a, b }) => ids.has(a) && ids.has(b)) }
  return ordered.slice(1).map((second, i) => explainPair(relevant, ordered[i] ?? second, second))
}

/**
 * Names the direct predecessors of the requested batch with their keys, and counts those that it
 * leaves out. `subject` names the requested batch, and `label` a batch that is drawn.
 */
export function predecessorSentences(
  data: OrderData,
  subject: string,
  label = ({ name }: OrderLine) => name,
): string[] {
  const { directPredecessors = [] } = data
  if (directPredecessors.length === 0) return []
  const ordered = orderedLines(data)
  const named = directPredecessors.slice(0, DIAGRAM_LIMITS.predecessors).map(({ batchId, keys }) => {
    const line = ordered.find(({ batch }) => batch.id === batchId)
    const name = line ? label(line) : batchId === null ? 'pruned history' : `batch ${shortId(batchId)}`
    return `${name} on ${keysText(keys)}`
  })
  const more = directPredecessors.length - named.length
  const hidden =
    more > 0
      ? ` ${count(more, 'more direct predecessor')} ${more === 1 ? 'is' : 'are'} not named; musig inspect order --json lists all.`
      : ''
  return [`${subject} directly follows ${listText(named)}.${hidden}`]
}

/** Explains the position of the requested batch, if there is one, and names batches by their letters. */
export function requestedBatchSentences(data: OrderData): string[] {
  const requested = orderedLines(data).find(({ isRequested }) => isRequested)
  if (!requested) return []
  const label = ({ letter }: OrderLine) => letter
  return [...predecessorSentences(data, requested.letter, label), ...sentencesAbout(data, requested.batch.id, label)]
}

/**
 * Explains the order of one batch relative to its predecessor on each key, to the next conflicting batch,
 * and to the nearest batch on which the votes disagree, because that disagreement caused phase 3.
 * Returns nothing if the batch is not ordered yet. `label` names a batch.
 */
export function sentencesAbout(data: OrderData, id: string, label = ({ name }: OrderLine) => name): string[] {
  const ordered = orderedLines(data).map((line) => ({ ...line, name: label(line) }))
  const at = ordered.findIndex(({ batch }) => batch.id === id)
  const self = ordered[at]
  if (!self) return []
  const pairWith = ({ batch }: OrderLine) => pairOf(data, batch.id, id)
  const distance = (line: OrderLine) => Math.abs(ordered.indexOf(line) - at)
  const before = ordered.slice(0, at).findLast(pairWith)
  const after = ordered.slice(at + 1).find(pairWith)
  const disagreed = ordered.filter((line) => isDisputed(pairWith(line))).sort((a, b) => distance(a) - distance(b))[0]
  const onKeys = latestOnEachKey(data, id).slice(0, DIAGRAM_LIMITS.predecessors)
  const relevant = new Set([before, after, disagreed])
  return ordered
    .filter((line) => relevant.has(line) || onKeys.includes(line.batch.id))
    .map((line) => (ordered.indexOf(line) < at ? explainPair(data, line, self) : explainPair(data, self, line)))
}

function orderedLines(data: OrderData): OrderLine[] {
  const { lines } = layOutOrder({ ...data, arrivals: undefined, arrivalGroups: undefined })
  return lines.filter(({ batch }) => data.order.includes(batch.id))
}

function explainPair(data: OrderData, first: OrderLine, second: OrderLine): string {
  const start = `${first.name} before ${second.name}:`
  const pair = pairOf(data, first.batch.id, second.batch.id)
  if (!pair) return `${first.name} and ${second.name} share no key, so no vote compares them.`
  // Both batches need a fast quorum. If the second has one, the first explains the slow path.
  const isFirstShort = !pair.decisive && pair.before[1] >= fastQuorumOf(data)
  const shortfall = isFirstShort ? `, but ${votesOnFirstText(first, pair)}` : ''
  const voters = second.batch.votes || data.n
  const saw = `${pair.before[1]} of ${voters}${voters < data.n ? ' voters' : ''} saw it first${shortfall}`
  const [support, against] = pair.support
  const end = pair.decisive
    ? `${fastQuorumOf(data)} are enough to skip ${slowRoundsText(data)}.`
    : `${fastQuorumOf(data)} are needed to skip ${slowRoundsText(data)}${phase3Text(data, first.batch, second.batch)}.`
  if (support > against && 2 * pair.before[1] <= voters && first.batch.votes > 0) {
    const onFirst = `${first.batch.votes - pair.before[0]} of the ${first.batch.votes} votes on ${first.name}`
    const onSecond = `${pair.before[1]} of the ${voters} votes on ${second.name}`
    return `${start} ${onFirst} and ${onSecond} put ${first.name} first. Together, that is ${support} votes against ${against}; on each batch, ${end}`
  }
  if (support > against || pair.decisive) return `${start} ${saw}; ${end}`
  const named = second.batch.predecessors.includes(first.batch.id)
  if (named && !first.batch.predecessors.includes(second.batch.id))
    return `${start} ${saw}, and only ${second.name} has the other as its predecessor; ${end}`
  if (support === against)
    return `${start} ${saw}; both orders have equal support, so a stronger pair or ${tieBreakText(data)} decides; ${end}`
  return `${start} only ${saw}, but the majorities form a cycle, and stronger pairs in the cycle take precedence; ${end}`
}

function votesOnFirstText({ name, batch: { votes } }: OrderLine, { before: [against] }: OrderPair): string {
  if (votes === 0) return `the votes on ${name} are not known`
  return against === 0
    ? `${name} had only ${count(votes, 'vote')}`
    : `only ${votes - against} of the votes on ${name} say so`
}

/**
 * Describes phase 3 for each of the two batches that needed it, as the queried signer reports it:
 * “; phase 3 ran in 146 ms”.
 */
function phase3Text({ hasLockRound }: OrderData, first: OrderBatch, second: OrderBatch): string {
  const ran = `; ${hasLockRound ? 'they' : 'phase 3'} ran`
  const runs = [first, second].filter(({ path, ballot }) => path === 'slow' && ballot !== undefined)
  const times = runs.map(({ ballot = 0, phase3Ms }) => {
    const where = ballot === 0 ? '' : ` in ballot ${ballot}${phase3Ms === undefined ? '' : ','}`
    return `${where}${phase3Ms === undefined ? '' : ` in ${milliseconds(phase3Ms)}`}`
  })
  const [only = '', other] = times
  if (runs.length === 0) return ''
  if (other === undefined) return `${ran}${only}`
  return only === '' && other === '' ? `${ran} for both` : `${ran}${only} for the first and${other} for the second`
}
