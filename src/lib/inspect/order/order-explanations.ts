/**
 * Explains in one sentence per pair why two batches are in their order (protocol/execution.md,
 * *Execution*). The pairs are either neighbours in the final order, or one batch and the batches
 * that conflict with it.
 */

import { agreementText, slowRoundsText } from '../batch/agreement.js'
import type { OrderBatch, OrderData, OrderPair } from '../batch/diagram-data.js'
import { type Sentence, verdictOf } from '../batch/verdict.js'
import { batchText, count, milliseconds } from '../drawing/terminal-formatting.js'
import {
  decidedText,
  fastQuorumOf,
  isDisputed,
  layOutOrder,
  type OrderLayout,
  type OrderLine,
  pairOf,
  scoreVotes,
  tieBreakText,
} from './order-layout.js'

/** Returns the verdict on an order: the findings, and the requested batch's score or the order. */
export function orderVerdict(data: OrderData, shape: OrderLayout): Sentence[] {
  const { asked, n } = data
  const batch = data.batches.find(({ id }) => id === asked?.batchId)
  if (!asked || !batch) return verdictOf(data, `Order: ${decidedText(data, shape)}.`)
  const name = `B${batchText({ ...asked, transactions: batch.transactions }).slice(1)}`
  if (batch.path === 'undecided')
    return verdictOf(data, `${name} is not decided; the queried node holds ${batch.votes} of ${n} votes.`)
  const outcome = `${deciderOf(data, batch)} decided it`
  if (batch.votes === 0) return verdictOf(data, `${name} has no votes at the queried node; ${outcome}.`)
  const agreeing = scoreVotes(data, batch)
  const agreement = { agreeing, counted: batch.votes, n }
  if (batch.path === 'fast') return verdictOf(data, `${name}: ${agreementText(agreement, 'fast')}.`)
  const shortfall = agreeing < fastQuorumOf(data) ? `, but the fast path needs ${fastQuorumOf(data)}` : ''
  return verdictOf(data, `${name}: ${agreementText(agreement, null)}${shortfall}; ${outcome}.`)
}

/** Says a batch's score and its effect, as in “6 of 7 signers agree: decided at once”. */
export function scoreText(data: OrderData, batch: OrderBatch): string {
  const agreeing = scoreVotes(data, batch)
  const score = `${agreeing} of ${data.n} signers ${agreeing === 1 ? 'agrees' : 'agree'}`
  const outcomes = { fast: 'decided at once', slow: `decided in ${deciderOf(data, batch)}`, undecided: 'undecided' }
  return `${batch.votes === 0 ? 'votes not known' : score}: ${outcomes[batch.path]}`
}

/** Names what decided a batch. */
function deciderOf({ hasLockRound }: OrderData, { path, ballot = 0 }: OrderBatch): string {
  if (path === 'slow' && ballot > 0) return `ballot ${ballot}`
  if (path === 'slow') return hasLockRound ? 'two more rounds' : 'a second round'
  return path === 'fast' ? 'its votes' : 'undecided'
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
 * Explains the order of one batch relative to the nearest conflicting batches before and after it,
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
  const relevant = new Set([before, after, disagreed])
  return ordered
    .filter((line) => relevant.has(line))
    .map((line) => (ordered.indexOf(line) < at ? explainPair(data, line, self) : explainPair(data, self, line)))
}

function orderedLines(data: OrderData): OrderLine[] {
  return layOutOrder(data).lines.filter(({ batch }) => data.order.includes(batch.id))
}

function explainPair(data: OrderData, first: OrderLine, second: OrderLine): string {
  const start = `${first.name} before ${second.name}:`
  const pair = pairOf(data, first.batch.id, second.batch.id)
  if (!pair) return `${first.name} and ${second.name} share no key, so no vote compares them.`
  // Both batches need a fast quorum. If the second has one, the first explains the slow path.
  const isFirstShort = !pair.decisive && pair.before[1] >= fastQuorumOf(data)
  const shortfall = isFirstShort ? `, but ${votesOnFirstText(first, pair)}` : ''
  const saw = `${pair.before[1]} of ${second.batch.votes || data.n} saw it first${shortfall}`
  const [support, against] = pair.support
  const end = pair.decisive
    ? `${fastQuorumOf(data)} are enough to skip ${slowRoundsText(data)}.`
    : `${fastQuorumOf(data)} are needed to skip ${slowRoundsText(data)}${phase3Text(data, first.batch, second.batch)}.`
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
