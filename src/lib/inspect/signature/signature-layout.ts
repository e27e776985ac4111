/**
 * Prepares a multi-signature for drawing: its rows of signers, and the captions that the text and
 * SVG diagrams share.
 */

import { cut } from '../../base/terminal-width.js'
import { DIAGRAM_LIMITS, type SignatureData } from '../batch/diagram-data.js'
import { OMISSION_STYLE } from '../batch/omissions.js'
import { type Sentence, verdictOf, withoutTick } from '../batch/verdict.js'
import { keySentences } from '../drawing/signer-keys.js'
import { signerRanges, signersText, toNumber } from '../drawing/signer-numbers.js'
import { batchText, count, milliseconds, shortId } from '../drawing/terminal-formatting.js'
import { STATES, type StateStyle } from '../tree/tree-layout.js'

const PHASE_WORDS = {
  vote: { noun: 'votes', verb: 'voted' },
  endorse: { noun: 'endorsements', verb: 'endorsed' },
  accept: { noun: 'accepts', verb: 'accepted' },
} as const

const INVALID_SHARE: StateStyle = { ...STATES.invalid, word: 'reported invalid' }
const NEVER_ANSWERED: StateStyle = { ...OMISSION_STYLE, word: 'never answered' }

/**
 * One row of a signature diagram: a description of the message, a prefix of its digest, and its
 * signers.
 */
export interface SignatureRow {
  readonly label: string
  readonly message: string
  readonly signers: ReadonlySet<number>
  /** How the signers are marked, if the row lists signers that are not in the signature. */
  readonly absence?: StateStyle
}

/**
 * Returns one row per message, sorted by descending number of signers, and counts the omitted
 * messages and their signers.
 */
export function signatureRows(data: SignatureData): { rows: SignatureRow[]; hidden: number; hiddenSigners: number } {
  const sorted = [...data.entries].sort(
    (a, b) => b.signers.length - a.signers.length || (a.message < b.message ? -1 : 1),
  )
  const rows = sorted.slice(0, DIAGRAM_LIMITS.messages).map(({ message, summary, signers }) => ({
    label: cut(summary, DIAGRAM_LIMITS.summaryColumns),
    message: shortId(message),
    signers: new Set(signers),
  }))
  const rest = sorted.slice(rows.length)
  return { rows, hidden: rest.length, hiddenSigners: rest.reduce((sum, { signers }) => sum + signers.length, 0) }
}

/** Returns one row for each reason why signers are not in a numbered signature. */
export function absenceRows(data: SignatureData): SignatureRow[] {
  const { missing, reportedInvalid = [], unresponsive = [], omissions = [], isEnough } = data
  const notInvalid = missing.filter((signer) => !reportedInvalid.includes(signer))
  const unanswered = notInvalid.filter((signer) =>
    omissions.some((one) => one.signer === signer && one.duty === 'answer'),
  )
  const unexplained = notInvalid.filter((signer) => !unanswered.includes(signer))
  const groups = [
    [INVALID_SHARE, missing.filter((signer) => reportedInvalid.includes(signer))],
    [NEVER_ANSWERED, unanswered],
    [isEnough ? STATES.uncounted : STATES.silent, unexplained.filter((signer) => !unresponsive.includes(signer))],
    [STATES.unresponsive, unexplained.filter((signer) => unresponsive.includes(signer))],
  ] as const
  return groups
    .filter(([, signers]) => signers.length > 0)
    .map(([absence, signers]) => ({ label: absence.word, message: '', signers: new Set(signers), absence }))
}

/** Lists the signers that are not in a numbered signature: “not counted: signers 3, 5–7”. */
export function absenceTexts(data: SignatureData): string[] {
  return absenceRows(data).map(({ label, signers }) => `${label}: ${signersText([...signers])}`)
}

/** The number of signers in the signature. */
export function signedCount(data: SignatureData): number {
  return data.entries.reduce((sum, { signers }) => sum + signers.length, 0)
}

/** Returns the title of the text and SVG signature diagrams. */
export function signatureTitle(data: SignatureData): string {
  return `Signature of ${batchText(data)} · phase ${data.phase} · ${data.valid ? '✓ valid' : '✗ not valid'}`
}

/** Describes the verification cost: "3 pairings for 2 distinct messages, verified in 4.2 ms". */
export function pairingsText(data: SignatureData): string {
  const time = data.verificationMs === undefined ? '' : `, verified in ${milliseconds(data.verificationMs)}`
  return `${count(data.pairings, 'pairing')} for ${count(data.entries.length, 'distinct message')}${time}`
}

/** Compares the number of signers with the quorum: "29 of 31 signed, 24 make a quorum". */
export function quorumText(data: SignatureData): string {
  const signed = signedCount(data)
  const fast = data.fastQuorum === undefined ? '' : `, the fast path needs ${data.fastQuorum}`
  return `${signed} of ${data.n} signed, ${data.quorum} make a quorum${signed < data.quorum ? ': too few' : fast}`
}

/**
 * Describes which signers made a signature invalid, and how they were found. Returns an empty
 * string for a valid signature.
 */
export function faultText({ valid, phase, faulty = [], search }: SignatureData): string {
  if (faulty.length === 0 && valid) return ''
  if (!search)
    return faulty.length > 0
      ? signerRanges(faulty)
      : phase !== 'vote'
        ? `not known: signers return their individual votes on request, but not their ${PHASE_WORDS[phase].noun}`
        : 'not known'
  const how = `${count(search.checks, 'check')} of ${count(search.shares, 'share')}, by bisection`
  if (faulty.length > 0) return `${signerRanges(faulty)} (found in ${how})`
  return search.shares === 0
    ? 'not known: no signer returned its share'
    : `none of the returned shares (${how}); the signature is not their aggregate`
}

/** A signature whose signers are given by their numbers. `columns` lists the drawn signers. */
export type NumberedSignature = SignatureData & { readonly columns: readonly number[] }

/** Returns the signature with the signers' numbers in place of their indexes. */
export function numberedSignature(data: SignatureData): NumberedSignature {
  const numberOf = toNumber(data)
  const all = Array.from({ length: data.n }, (_, index) => numberOf(index)).sort((a, b) => a - b)
  return {
    ...data,
    numbers: undefined,
    columns: all.slice(0, DIAGRAM_LIMITS.signatureSigners),
    entries: data.entries.map((entry) => ({ ...entry, signers: entry.signers.map(numberOf) })),
    missing: data.missing.map(numberOf),
    faulty: data.faulty?.map(numberOf),
    reportedInvalid: data.reportedInvalid?.map(numberOf),
  }
}

/** Returns the verdict on the signatures of one batch. */
export function signatureVerdict(signatures: readonly NumberedSignature[]): Sentence[] {
  const [first] = signatures
  if (!first) return []
  const keys = keySentences(
    signatures.flatMap(({ badShareKeys = [] }) => badShareKeys),
    first.keys,
  )
  const invalid = signatures.find(({ valid }) => !valid)
  if (invalid) {
    const { phase, faulty = [] } = invalid
    const shares = faulty.length === 0 ? '' : `; it does not match the share returned by ${signersText(faulty)}`
    return [
      ...withoutTick(verdictOf(first)),
      { tone: 'bad', text: `The aggregate signature of the ${PHASE_WORDS[phase].noun} is not valid${shares}.` },
      ...keys,
    ]
  }
  const subject = ['The aggregate signature is', 'Both aggregate signatures are'][signatures.length - 1]
  const counts = signatures.map((one) => `${signedCount(one)} of ${one.n} ${PHASE_WORDS[one.phase].verb}`)
  const listed = [counts.slice(0, -1).join(', '), counts.at(-1)].filter((part) => part !== '').join(' and ')
  const fast = first.fastQuorum === undefined ? '' : `, and the fast path needs ${first.fastQuorum} votes`
  const verdict = verdictOf(
    first,
    `${subject ?? 'All aggregate signatures are'} valid: ${listed}; ${first.quorum} make a quorum${fast}.`,
  )
  return signatures.some(({ reportedInvalid = [] }) => reportedInvalid.length > 0)
    ? [...withoutTick(verdict), ...keys]
    : verdict
}

/** Explains the rows of the diagram. */
export const SIGNATURE_NOTE =
  'Each row is one signed message. A vote names the batches that arrived earlier, beyond the past that is common to all votes; honest votes may differ.'
