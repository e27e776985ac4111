/**
 * The verdict on a cluster's signers. The list of faults, the views of a batch, the status and the
 * explorer all take it from `verdictOf`, so that none of them contradicts another. Only verified
 * evidence makes a signer faulty. Anything that rests on a node's word is a suspicion, and has
 * another mark.
 */
import { getOrAdd } from '../../base/collections.js'
import { cut, wrap } from '../../base/terminal-width.js'
import { timeText } from '../../base/time.js'
import type { EvidenceKind } from '../../protocol/model/evidence.js'
import { keySentences } from '../drawing/signer-keys.js'
import { fewSigners, signerNamed, signersText } from '../drawing/signer-numbers.js'
import { count, type Line, paragraph, shortId } from '../drawing/terminal-formatting.js'
import type { FaultsData, ProvedFault } from '../faults/merge-fault-reports.js'
import type { Dispute, Finding, SignerFindings } from './diagram-data.js'
import { omissionSentences, omissionsIn } from './omissions.js'

/** One sentence of a verdict. */
export interface Sentence {
  readonly tone: 'bad' | 'warn' | 'good' | 'ink'
  readonly text: string
}

/** A finding that verified evidence supports. */
export type ProofFinding = Extract<Finding, { type: 'proof' }>

/** How every view marks a signer with a finding. */
export const FINDING_STYLES = {
  proof: { mark: '✗', tone: 'bad', word: 'provably faulty' },
  suspicion: { mark: '?', tone: 'warn', word: 'suspected' },
} as const

const DEEDS: Record<EvidenceKind, string> = {
  'double-vote': 'signed two different votes on batch',
  'incoherent-votes': 'cast contradictory votes on batches',
  'double-endorsement': 'endorsed two different orders for batch',
  'double-accept': 'accepted two different orders for batch',
  'false-promise': 'denied that it had accepted an order for batch',
  'double-order': 'proposed two different orders for batch',
  'false-order': 'proposed an unjustified order for batch',
  'double-batch': 'gave one sequence number to batches',
  'double-report': 'gave one sequence number to two arrival reports',
}

const PLAIN_REASONS = new Map([
  ['late in 1b', 'late with its vote'],
  ['late in 3a', 'late with its accept'],
])

/** Replaces a reason that only names a phase. */
export function plainReason(reason: string): string {
  return PLAIN_REASONS.get(reason) ?? reason
}

/** Says what a proof shows that its signers did. */
export function deedText({ kind, batchIds }: Pick<ProvedFault, 'kind' | 'batchIds'>): string {
  return `${DEEDS[kind]} ${batchIds.map((id) => shortId(id, 12)).join(' and ')}`.trim()
}

/** Returns the batches that a proof involves. */
export function batchesIn({ batchIds, disputedBatchId }: Pick<ProvedFault, 'batchIds' | 'disputedBatchId'>): string[] {
  return disputedBatchId === undefined ? [...batchIds] : [...batchIds, disputedBatchId]
}

/** Returns the suspicions about a batch, those of lateness last. What happened in a batch does not expire. */
export function suspicionsAbout({ suspicion }: FaultsData, batchId: string): FaultsData['suspicion'] {
  return suspicion
    .filter(({ batchIds, isDismissed, isExpired }) => batchIds.includes(batchId) && (!isDismissed || isExpired))
    .sort((a, b) => Number(a.kind === 'late') - Number(b.kind === 'late'))
}

/** The most columns of a reason that a node gives for its suspicion. */
const REASON_COLUMNS = 48
/** The most signers whose statements one view quotes. */
const MAX_QUOTED_SIGNERS = 3

/** The most reasons for suspicions that get a sentence of their own. */
const MAX_REASON_SENTENCES = 3

/**
 * Returns what is held against the signers of a cluster. With `batchId`, it prefers what concerns
 * that batch, and adds the batch's omissions.
 */
export function clusterFindings(faults: FaultsData, batchId?: string): SignerFindings {
  const findings = findingsOf(faults, batchId)
  const unresponsive = unresponsiveIn(faults)
  const unexamined = unexaminedIn(faults)
  const omissions = batchId === undefined ? [] : omissionsIn(faults, batchId)
  const disputes = disputesIn(faults).filter(({ signer }) => !findings.some((one) => one.signer === signer))
  const keys =
    faults.keys?.filter(({ signer }) => [...findings, ...disputes].some((one) => one.signer === signer)) ?? []
  // An empty list clears the signers, which the responses of a few nodes cannot do.
  const isKnown = findings.length > 0 || 2 * faults.silent.length < faults.asked.length
  return {
    ...(isKnown && { findings }),
    ...(disputes.length > 0 && { disputes }),
    ...(keys.length > 0 && { keys }),
    ...(unresponsive.length > 0 && { unresponsive }),
    ...(unexamined.length > 0 && { unexamined }),
    ...(faults.disruption?.stall && { isStalled: true }),
    ...(omissions.length > 0 && { omissions }),
  }
}

/** If no signer has sent its report of omissions, nobody is examined. */
function unexaminedIn({ coverage, asked, evicted = [] }: FaultsData): readonly number[] {
  const signers = asked.flatMap((name) => signerNamed(name) ?? [])
  return coverage?.unexamined ?? signers.filter((signer) => !evicted.includes(signer))
}

function unresponsiveIn({ suspicion }: FaultsData): number[] {
  return suspicion.flatMap(({ kind, signer, isDismissed }) => (kind === 'silent' && !isDismissed ? signer : []))
}

/**
 * Returns the reports that make a signer suspected. One that does not respond is called so instead,
 * but it must not hide a confirmed flood by closing its API.
 */
export function suspicionsIn(faults: FaultsData): FaultsData['suspicion'] {
  const unresponsive = unresponsiveIn(faults)
  return faults.suspicion.filter(
    ({ signer, kind, isShared, isDismissed, isDisputed }) =>
      !isDismissed && !isDisputed && (!unresponsive.includes(signer) || (kind === 'flood' && isShared)),
  )
}

/** Returns each signer that too few others accuse to make it suspected, with these accusers. */
export function disputesIn(faults: Pick<FaultsData, 'suspicion'>): Dispute[] {
  const accusers = new Map<number, Set<number>>()
  for (const { signer, observers } of faults.suspicion.filter(({ isDisputed }) => isDisputed))
    for (const by of observers.flatMap((node) => signerNamed(node) ?? []))
      getOrAdd(accusers, signer, () => new Set()).add(by)
  return [...accusers].map(([signer, by]) => ({ signer, by: [...by].sort((a, b) => a - b) }))
}

/** Says who accuses whom, in words that take neither side. */
export function disputeText(disputes: readonly Dispute[]): string {
  const [accusers, accused] = [disputes.flatMap(({ by }) => by), disputes.map(({ signer }) => signer)]
  const verb = new Set(accusers).size === 1 ? 'accuses' : 'accuse'
  return `${capitalized(fewSigners(accusers))} ${verb} ${fewSigners(accused)}; either side may be the faulty one.`
}

/**
 * Selects one finding for each signer, or for those in `numbers`: a proof, or else a suspicion. One
 * that involves the batch comes first, and lateness comes last.
 */
export function findingsOf(faults: FaultsData, batchId: string | undefined, numbers?: readonly number[]): Finding[] {
  const { evidence, evicted = [] } = faults
  const concerns = (batchIds: readonly string[]) => batchId !== undefined && batchIds.includes(batchId)
  const suspected = suspicionsIn(faults).toSorted(
    (a, b) =>
      Number(a.kind === 'late') - Number(b.kind === 'late') ||
      Number(concerns(b.batchIds)) - Number(concerns(a.batchIds)) ||
      b.observers.length - a.observers.length,
  )
  const named = [...evidence.flatMap(({ signers }) => signers), ...suspected.map(({ signer }) => signer)]
  return [...new Set(numbers ?? named)]
    .sort((a, b) => a - b)
    .flatMap((signer): Finding[] => {
      const proofs = evidence.filter(({ signers }) => signers.includes(signer))
      // `inspect faults` suggests the first batch of each proof.
      const about =
        proofs.find(({ batchIds }) => concerns(batchIds.slice(0, 1))) ??
        proofs.find((proof) => concerns(batchesIn(proof)))
      const proof = about ?? proofs[0]
      if (!proof) {
        const { reason } = suspected.find((one) => one.signer === signer) ?? {}
        return reason === undefined ? [] : [{ type: 'suspicion', signer, reason }]
      }
      const { kind, batchIds, disputedBatchId } = proof
      const statements = proof.statements?.[proof.signers.indexOf(signer)] ?? []
      const [isAboutBatch, isEvicted] = [about !== undefined, evicted.includes(signer)]
      return [{ type: 'proof', signer, kind, batchIds, disputedBatchId, statements, isAboutBatch, isEvicted }]
    })
}

/** Returns the proofs that involve a batch, if any, given a prefix of its id. */
export function proofsAbout(faults: FaultsData | undefined, prefix: string): SignerFindings | undefined {
  const batchId = faults?.evidence.flatMap(({ batchIds }) => batchIds).find((id) => id.startsWith(prefix))
  if (!faults || batchId === undefined) return undefined
  const accused = faults.evidence.flatMap(({ signers, batchIds }) => (batchIds.includes(batchId) ? signers : []))
  const keys = faults.keys?.filter(({ signer }) => accused.includes(signer))
  return { findings: findingsOf(faults, batchId, [...new Set(accused)]), ...(keys && { keys }) }
}

/** Returns the finding against the signer with this number. */
export function findingOn({ findings }: SignerFindings, signer: number): Finding | undefined {
  return findings?.find((finding) => finding.signer === signer)
}

/** Returns the findings that are proved. */
export function proofsIn({ findings = [] }: SignerFindings): ProofFinding[] {
  return findings.filter((finding) => finding.type === 'proof')
}

/** Returns the verdict on a cluster. It only names the signers, because the list of faults follows it. */
export function faultsVerdict(faults: FaultsData, since?: number): Sentence[] {
  return verdictSentences(clusterFindings(faults), { isBrief: true, since })
}

/** Returns the verdict of a view: who is faulty or suspected and why, and then the view's own summary. */
export function verdictOf(data: SignerFindings, ...summary: string[]): Sentence[] {
  return [
    ...verdictSentences(data, { isBrief: false }),
    ...omissionSentences(data).map((text): Sentence => ({ tone: 'warn', text })),
    ...summary.map((text): Sentence => ({ tone: 'ink', text })),
  ]
}

/** Leaves out the tick, for a view that shows a fault of which the nodes' reports did not know yet. */
export function withoutTick(verdict: readonly Sentence[]): Sentence[] {
  return verdict.filter(({ tone }) => tone !== 'good')
}

function verdictSentences(
  data: SignerFindings,
  { isBrief, since }: { isBrief: boolean; since?: number | undefined },
): Sentence[] {
  const { findings, disputes = [], keys = [], unresponsive = [], unexamined = [] } = data
  const proofs = proofsIn(data)
  const suspicions = (findings ?? []).filter((finding) => finding.type === 'suspicion')
  const warnings = [
    ...suspicionTexts(suspicions, isBrief),
    ...(disputes.length > 0 ? [disputeText(disputes)] : []),
    ...(unresponsive.length > 0 ? [`${subjectOf(unresponsive)} not responding.`] : []),
  ]
  const sentences = warnings.map((text): Sentence => ({ tone: 'warn', text: `? ${text}` }))
  if (proofs.length > 0) sentences.unshift({ tone: 'bad', text: proofText(proofs, isBrief) })
  if (sentences.length > 0 || !findings) return [...sentences, ...keySentences(keys)]
  if (data.isStalled) return [{ tone: 'warn', text: '? The cluster is stalled; cause unknown.' }]
  const nothing = `No evidence of a fault was found${since === undefined ? '' : ` since ${timeText(since)}`}, and nobody is suspected`
  if (unexamined.length === 0) return [{ tone: 'good', text: `✓ ${nothing}.` }]
  return [
    { tone: 'ink', text: `${nothing}, but ${fewSigners(unexamined)} ${verbFor(unexamined)} unexamined.` },
    { tone: 'ink', text: `Too little of ${unexamined.length === 1 ? 'its' : 'their'} work has been seen.` },
  ]
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

function proofText(all: readonly ProofFinding[], isBrief: boolean): string {
  const state = all.every(({ isEvicted }) => isEvicted) ? ' and evicted' : ''
  const who = `✗ ${subjectOf(all.map(({ signer }) => signer))} provably faulty${state}`
  const proof = all.find(({ isAboutBatch }) => isAboutBatch) ?? all[0]
  if (isBrief || !proof) return `${who}.`
  const where = proof.isAboutBatch || proof.batchIds.length === 0 ? '' : 'elsewhere, '
  return `${who}: ${where}${all.length === 1 ? 'it' : `signer ${proof.signer}`} ${deedText(proof)}.`
}

/** Gives each reason its own sentence, so that it is clear who did what, unless there are many. */
function suspicionTexts(suspicions: readonly { signer: number; reason: string }[], isBrief: boolean): string[] {
  const suspected = (signers: readonly number[]) => `${subjectOf(signers)} suspected, without proof`
  const byReason = new Map<string, number[]>()
  for (const { signer, reason } of suspicions) getOrAdd(byReason, plainReason(reason), () => []).push(signer)
  if (suspicions.length > 0 && (isBrief || byReason.size > MAX_REASON_SENTENCES))
    return [`${suspected(suspicions.map(({ signer }) => signer))}.`]
  return [...byReason].map(([reason, signers]) => `${suspected(signers)}: “${cut(reason, REASON_COLUMNS)}”.`)
}

function subjectOf(signers: readonly number[]): string {
  return `${capitalized(signersText(signers))} ${verbFor(signers)}`
}

function verbFor(signers: readonly number[]): string {
  return new Set(signers).size === 1 ? 'is' : 'are'
}

/** Quotes what the faulty signers have signed about the requested batch. */
export function quotesOf(data: SignerFindings): Sentence[] {
  const proofs = proofsIn(data).filter(({ isAboutBatch, statements }) => isAboutBatch && statements.length > 0)
  const quotes = proofs
    .slice(0, MAX_QUOTED_SIGNERS)
    .flatMap(({ signer, statements }): Sentence[] => [
      { tone: 'ink', text: `Signer ${signer} signed ${statements.length === 1 ? 'this' : 'both of these'}:` },
      ...statements.map((statement): Sentence => ({ tone: 'bad', text: `✗ ${statement}` })),
    ])
  const more = proofs.length - MAX_QUOTED_SIGNERS
  return more > 0 ? [...quotes, { tone: 'ink', text: `--json quotes ${count(more, 'more signer')}.` }] : quotes
}

/** Wraps sentences into lines of at most `width` columns. */
export function wrapSentences(sentences: readonly Sentence[], width: number): Sentence[] {
  return sentences.flatMap(({ tone, text }) => wrap(text, width).map((line) => ({ tone, text: line })))
}

/** Formats sentences for a terminal, with an empty line after them. */
export function sentenceLines(sentences: readonly Sentence[], width: number): Line[] {
  return sentences.length === 0 ? [] : [...sentences.flatMap(({ tone, text }) => paragraph(text, tone, width)), []]
}
