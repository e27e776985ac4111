/**
 * The verdict with which the tree, order and signature views of a batch begin, in a terminal, in
 * SVG and on web pages. Only verified evidence makes a signer faulty. Anything that rests on a
 * node's word is a suspicion, and has another mark.
 */
import { cut, wrap } from '../../base/terminal-width.js'
import type { EvidenceKind } from '../../core/model/evidence.js'
import { signersText } from '../drawing/signer-numbers.js'
import { count, type Line, paragraph, shortId } from '../drawing/terminal-formatting.js'
import type { FaultsData, ProvedFault } from '../faults/merge-fault-reports.js'
import type { Finding, SignerFindings } from './diagram-data.js'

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

/** Returns the suspicions about a batch, those of lateness last. */
export function suspicionsAbout({ suspicion }: FaultsData, batchId: string): FaultsData['suspicion'] {
  return suspicion
    .filter(({ batchIds, isDismissed }) => batchIds.includes(batchId) && !isDismissed)
    .sort((a, b) => Number(a.kind === 'late') - Number(b.kind === 'late'))
}

/** The most columns of a reason that a node gives for its suspicion. */
const REASON_COLUMNS = 48
/** The most signers whose statements one view quotes. */
const MAX_QUOTED_SIGNERS = 3

/**
 * Selects one finding for each signer of a batch: a proof that involves the batch, or else any
 * proof, or else a suspicion about the batch.
 */
export function findingsOf(faults: FaultsData, batchId: string, numbers: readonly number[]): Finding[] {
  const { evidence, evicted = [] } = faults
  const suspected = suspicionsAbout(faults, batchId)
  return numbers
    .toSorted((a, b) => a - b)
    .flatMap((signer): Finding[] => {
      const proofs = evidence.filter(({ signers }) => signers.includes(signer))
      // `inspect faults` suggests the first batch of each proof.
      const about =
        proofs.find(({ batchIds }) => batchIds[0] === batchId) ??
        proofs.find((proof) => batchesIn(proof).includes(batchId))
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
  return { findings: findingsOf(faults, batchId, [...new Set(accused)]) }
}

/** Returns the finding against the signer with this number. */
export function findingOn({ findings }: SignerFindings, signer: number): Finding | undefined {
  return findings?.find((finding) => finding.signer === signer)
}

/** Returns the findings that are proved. */
export function proofsIn({ findings = [] }: SignerFindings): ProofFinding[] {
  return findings.filter((finding) => finding.type === 'proof')
}

/** Returns the verdict of a view: who is faulty or suspected, and then the view's own summary. */
export function verdictOf(data: SignerFindings, ...summary: string[]): Sentence[] {
  const proofs = proofsIn(data)
  const suspicions = (data.findings ?? []).filter((finding) => finding.type === 'suspicion')
  const proof = proofs.find(({ isAboutBatch }) => isAboutBatch) ?? proofs[0]
  const sentences: Sentence[] = []
  if (proof) sentences.push({ tone: 'bad', text: proofText(proofs, proof) })
  if (suspicions.length > 0) {
    const reasons = cut([...new Set(suspicions.map(({ reason }) => plainReason(reason)))].join('; '), REASON_COLUMNS)
    sentences.push({ tone: 'warn', text: `? ${subjectOf(suspicions)} suspected, without proof: “${reasons}”.` })
  }
  if (data.findings?.length === 0)
    sentences.push({ tone: 'good', text: '✓ No evidence was found against any signer of this batch.' })
  return [...sentences, ...summary.map((text): Sentence => ({ tone: 'ink', text }))]
}

function proofText(all: readonly ProofFinding[], proof: ProofFinding): string {
  const { signer, batchIds, isAboutBatch } = proof
  const state = all.every(({ isEvicted }) => isEvicted) ? ' and evicted' : ''
  const where = isAboutBatch || batchIds.length === 0 ? '' : 'elsewhere, '
  return `✗ ${subjectOf(all)} provably faulty${state}: ${where}${all.length === 1 ? 'it' : `signer ${signer}`} ${deedText(proof)}.`
}

function subjectOf(findings: readonly Finding[]): string {
  return `S${signersText(findings.map(({ signer }) => signer)).slice(1)} ${findings.length === 1 ? 'is' : 'are'}`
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
