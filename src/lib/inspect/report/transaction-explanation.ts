/**
 * Explains a transaction's position in the order, or why it is still waiting, from what each signer
 * reports about its batch. The caller queries the signers.
 */

import { fairThresholdsOf } from '../../protocol/model/fair-order.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { coordinatorOf } from '../../protocol/model/signer-priority.js'
import { reportedScore, scoreSentence, slowRoundsText, thresholdsText } from '../batch/score.js'
import { isFenceAt } from './format-transaction.js'

/** One signer's reported progress on a batch. */
export interface SignerProgress {
  voted: boolean
  /** The highest ballot that the signer has promised. */
  promised: number
  /** With a lock round, the ballot of the latest order that the signer endorsed. */
  endorsed?: number | null
  /** The ballot of the latest order that the signer accepted, or null if it accepted none. */
  accepted: number | null
}

/** One signer's report that it has stopped executing. */
export interface ReportedHalt {
  fatal: readonly { txId: string; reason: string }[]
  blocked: string | null
}

/** The known facts about a transaction's batch. */
export interface ExplanationFacts {
  manifest: Manifest
  /** The stable numbers of the manifest's signers, if they differ from their indexes. */
  numbers?: readonly number[]
  txId?: string
  batchId: string | null
  initiator: number | null
  status: 'executed' | 'committed' | 'pending' | 'rejected'
  reason: string | undefined
  path: 'fast' | 'slow' | null
  ballot: number | null
  votes: number | null
  /** The ordering score as a fraction of all signers. */
  score?: number | null
  position: Readonly<Record<string, number>>
  waitingFor: { batchId: string } | { key: string; height: number } | null
  /** Whether `waitingFor` names a fence, which may be the transaction's own batch. */
  waitsForFence?: boolean
  /** Each signer's halt: null if it does not respond, and undefined if it is not halted. */
  halts?: readonly (ReportedHalt | null | undefined)[]
  /** For an executed transaction, one sentence on each of its neighbours in the order. */
  neighbours: readonly string[]
  /**
   * Each signer's progress: null if the signer does not respond, and undefined if it does not have
   * the batch.
   */
  signers: readonly (SignerProgress | null | undefined)[]
}

/** The explanation: one summary sentence and supporting details. */
export interface Explanation {
  sentence: string
  details: string[]
  /**
   * The responding signers that have not voted (`notVoted`) or have not accepted in the current
   * ballot (`notAccepted`), and the unresponsive signers (`silent`).
   */
  notVoted: number[]
  notAccepted: number[]
  /** With a lock round, the responding signers that have not endorsed in the current ballot. */
  notEndorsed?: number[]
  silent: number[]
  /** The current ballot of the batch, and its coordinator. */
  ballot: number | null
  coordinator: number | null
}

const SHORT_ID_DIGITS = 8

/** Explains why a transaction was executed at its position, or why it has not been executed yet. */
export function explainPosition(facts: ExplanationFacts): Explanation {
  const { manifest, batchId, initiator, signers } = facts
  const at = (holds: (signer: SignerProgress | null | undefined) => boolean) =>
    signers.flatMap((signer, i) => (holds(signer) ? [numberOf(facts, i)] : []))
  const unresponsive = at((signer) => signer === null)
  const reported = facts.ballot === null ? signers.map((signer) => signer?.promised ?? 0) : [facts.ballot]
  // A Byzantine signer may report any number.
  const ballot = Math.max(0, ...reported.filter(Number.isSafeInteger))
  const notVoted = at((signer) => signer === undefined || signer?.voted === false)
  const behindIn = (step: 'endorsed' | 'accepted') =>
    at((signer) => signer === undefined || (signer !== null && (signer[step] ?? -1) < ballot))
  const notAccepted = behindIn('accepted')
  const lockRound = manifest.hasLockRound && { notEndorsed: behindIn('endorsed') }
  const batch = batchId === null || initiator === null ? null : { id: batchId, initiator }
  const coordinator = batch && numberOf(facts, coordinatorOf(manifest, batch, ballot))
  const why = {
    notVoted,
    ...lockRound,
    notAccepted,
    silent: unresponsive,
    ballot: batchId === null ? null : ballot,
    coordinator,
  }
  const halt = explainHalt(facts)
  const details = [...halt.details, ...detailsOf(facts, why)]
  return { sentence: halt.sentence ?? [sentenceOf(facts, why), ...scoreSentences(facts)].join(' '), details, ...why }
}

function scoreSentences(facts: ExplanationFacts): string[] {
  const { manifest, status, path, ballot, position } = facts
  if (status !== 'executed' || path === null) return []
  const score = reportedScore(facts, {
    ...manifest,
    path,
    ballot: ballot ?? 0,
    isFence: isFenceAt(position),
  })
  return score ? [scoreSentence(score)] : []
}

/** A halt is the explanation if most responding signers report it, and otherwise a detail. */
function explainHalt(facts: ExplanationFacts): { sentence?: string; details: string[] } {
  const { halts = [], txId } = facts
  const halted = halts.flatMap((halt, i) => (halt ? [{ ...halt, signer: numberOf(facts, i) }] : []))
  if (halted.length === 0) return { details: [] }
  const isMost = ({ length }: readonly unknown[]) => 2 * length > halts.filter((halt) => halt !== null).length
  const details = [`signers that have stopped executing: ${halted.map(({ signer }) => signer).join(', ')}`]
  if (!isMost(halted)) return { details }
  const wayOut = 'musig cluster status shows how to resume.'
  const reasons = halted.flatMap(({ fatal }) => fatal.find((one) => one.txId === txId)?.reason ?? [])
  if (isMost(reasons)) {
    const reason = reasons.sort()[reasons.length >> 1]
    const sentence = `The transaction is fatal: it has halted the state machine at ${reasons.length} of ${halts.length} signers (${reason}). It keeps its position, and is executed after a repair; ${wayOut}`
    return { sentence, details }
  }
  const causes = halted.map(({ fatal: [first], blocked }) =>
    first ? `transaction ${first.txId.slice(0, SHORT_ID_DIGITS)} is fatal` : blocked,
  )
  const cause = causes.sort()[causes.length >> 1]
  const sentence = `The transaction is held, because execution has stopped at ${halted.length} of ${halts.length} signers (${cause}); ${wayOut}`
  return { sentence, details }
}

function numberOf({ numbers }: ExplanationFacts, index: number): number {
  return numbers?.[index] ?? index
}

function sentenceOf(
  facts: ExplanationFacts,
  { silent: unresponsive, ballot, coordinator, notVoted }: Omit<Explanation, 'sentence' | 'details'>,
): string {
  const { manifest, status, path, votes, waitingFor } = facts
  const root = numberOf(facts, facts.initiator ?? 0)
  if (status === 'rejected')
    return `The signer rejected the transaction as invalid and has not seen it ordered: ${facts.reason ?? 'no reason was given'}.`
  if (facts.batchId === null) return sentenceWithoutBatch(facts, unresponsive)
  if (status === 'executed') {
    const position = Object.entries(facts.position)
      .map(([key, height]) => `${key} ${height}`)
      .join(', ')
    const where =
      position === ''
        ? 'The transaction was executed; it has no keys and therefore no position in the order'
        : `The transaction was executed at position ${position}`
    if (path === 'fast') return `${where}. Its batch was decided on the fast path, by the votes alone.`
    if ((ballot ?? 0) > 0)
      return `${where}. Its batch was decided in ballot ${ballot}, coordinated by signer ${coordinator}, because root signer ${root} did not finish in time.`
    const rounds = `${manifest.hasLockRound ? 'two more rounds' : 'one more round'} (${slowRoundsText(manifest)})`
    if (isFenceAt(facts.position)) return `${where}. It is a reconfiguration, whose batch always needs ${rounds}.`
    if (votes !== null && votes < manifest.fastQuorum && Math.round((facts.score ?? 0) * manifest.n) === votes)
      return `${where}. Its batch needed ${rounds}, because only ${votes} of ${manifest.n} signers voted in time.`
    const isScoreLow = typeof facts.score === 'number' && Math.round(facts.score * manifest.n) < manifest.fastQuorum
    const orTime =
      isScoreLow || manifest.timeBoundMs === undefined || manifest.order === 'fair' ? '' : ', or about its timestamp'
    return `${where}. Its batch needed ${rounds}, because the votes disagree about which batches arrived earlier${orTime}.`
  }
  if (waitingFor && 'batchId' in waitingFor) {
    const awaited = waitingFor.batchId.slice(0, SHORT_ID_DIGITS)
    if (waitingFor.batchId === facts.batchId)
      return 'The reconfiguration is committed and waits until a quorum has signed the set of batches that the epoch ends with.'
    return facts.waitsForFence
      ? `The transaction is committed, but its batch is ordered after the reconfiguration in batch ${awaited}; it will be proposed again in the next epoch.`
      : `The transaction is committed and waits for batch ${awaited}, a predecessor that is not committed yet.`
  }
  if (waitingFor)
    return `The transaction is committed and waits until key ${waitingFor.key} is executed up to height ${waitingFor.height}.`
  if (status === 'committed') return 'The transaction is committed and waits for the state machine.'
  if (manifest.n - unresponsive.length < manifest.quorum) return noQuorumSentence(manifest, unresponsive)
  if ((ballot ?? 0) > 0)
    return `Signer ${coordinator} is coordinating ballot ${ballot}, because root signer ${root} did not finish in time.`
  if (manifest.n - unresponsive.length - notVoted.length < manifest.quorum)
    return `The batch waits for votes: ${notVoted.length} responding signers have not voted yet (${notVoted.join(', ')}).`
  return 'Enough signers have voted; they are agreeing on the batch’s predecessors.'
}

function sentenceWithoutBatch({ manifest, status }: ExplanationFacts, unresponsive: readonly number[]): string {
  if (manifest.order !== 'fair')
    return 'The transaction is queued at the signer that received it, and waits for that signer’s next batch.'
  if (status === 'executed')
    return 'The transaction was executed, but this node knows it only from a snapshot, without its arrival reports.'
  if (manifest.n - unresponsive.length < manifest.quorum) return noQuorumSentence(manifest, unresponsive)
  const { quorum, majority } = fairThresholdsOf(manifest)
  return `The transaction is not in a batch yet. It waits until the reports of ${quorum} signers show that a majority (${majority} of ${manifest.n}) has received it, and for the transactions that a majority received earlier.`
}

function noQuorumSentence({ n, quorum }: Manifest, unresponsive: readonly number[]): string {
  return `No quorum: ${n - unresponsive.length} of the ${quorum} required signers respond; unresponsive: ${unresponsive.join(', ')}.`
}

function detailsOf(
  facts: ExplanationFacts,
  {
    silent: unresponsive,
    ballot,
    coordinator,
    notVoted,
    notEndorsed = [],
    notAccepted,
  }: Omit<Explanation, 'sentence' | 'details'>,
): string[] {
  const { manifest, batchId, initiator, status } = facts
  if (batchId === null) return []
  const line = (what: string, signers: readonly number[]) =>
    signers.length === 0 ? [] : [`${what}: ${signers.join(', ')}`]
  const isOpen = status === 'pending'
  return [
    ...facts.neighbours,
    `batch ${batchId}, root ${initiator === null ? initiator : numberOf(facts, initiator)}, ballot ${ballot}, coordinator ${coordinator}`,
    `${manifest.n} signers, ${thresholdsText(manifest)}`,
    ...line('signers that do not respond', unresponsive),
    ...(isOpen ? line('signers that have not voted', notVoted) : []),
    ...(isOpen ? line(`signers that have not endorsed in ballot ${ballot}`, notEndorsed) : []),
    ...(isOpen && facts.path !== 'fast' ? line(`signers that have not accepted in ballot ${ballot}`, notAccepted) : []),
  ]
}
