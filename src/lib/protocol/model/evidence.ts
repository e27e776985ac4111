/**
 * Defines, encodes and verifies evidence of Byzantine behaviour (protocol/evidence.md). Evidence
 * consists of signed statements that no honest signer would make, so it can be verified with the
 * manifest alone. `prove-order-is-invalid.ts` checks whether a coordinator proposed a value that
 * contradicts the votes it cited. `equivocation-detector.ts` finds contradictory statements.
 */
import { countBits, countSigners, emptyBitmap, isBitmap, setBitsOf, unionOf } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { compareBytes, compareText, type Id } from '../../base/bytes.js'
import { type Codec, type Decoded, id, list, object, tagged, toCbor, uint } from '../../base/codec.js'
import { reportDigest, reportNumberFields } from './arrival-report.js'
import type { ArrivalView } from './arrival-view.js'
import {
  acceptsCodec,
  areSignedDigests,
  orderCodec,
  orderDigestsCodec,
  validateAccepts,
  validateVoteSet,
} from './certificate.js'
import { isFence, isVersion1Reconfiguration } from './dependency-keys.js'
import { validateEndorsements } from './lock.js'
import type { Manifest } from './manifest.js'
import { validatePromiseSignatures } from './promise-validation.js'
import { LIMITS } from './protocol-limits.js'
import { proveOrderInvalid } from './prove-order-is-invalid.js'
import {
  ballotCodec,
  bitmapCodec,
  blsSignatureCodec,
  linkSignatureCodec,
  optionalPromiseFields,
  promiseFields,
  voteDigest,
} from './signed-statement-digests.js'
import { coordinatorOf } from './signer-priority.js'
import { type Batch, encodedBatchCodec, isSignedBatch } from './transaction.js'
import { type VoteSet, voteSetCodec } from './vote-set.js'

/** The aggregated promises of one ballot. Identical statements share one entry. */
export const promisesCodec = object({
  ballot: ballotCodec,
  statements: list(object({ ...promiseFields, signers: bitmapCodec }, optionalPromiseFields), LIMITS.signers),
  signature: blsSignatureCodec,
})

function variants(batch: Codec<Batch>) {
  const voted = object({ batch, votes: voteSetCodec })
  const report = object({ content: id, signature: linkSignatureCodec })
  return {
    /** One signer voted with two different arrival views for the same batch. */
    'double-vote': object({ batchId: id, first: voteSetCodec, second: voteSetCodec }),
    /**
     * One signer's votes on two conflicting batches contradict each other: either each vote lists
     * the other batch as earlier, or neither does.
     */
    'incoherent-votes': object({ first: voted, second: voted }),
    /** One signer accepted two different values in the same ballot. */
    'double-accept': object({ batchId: id, ballot: ballotCodec, first: acceptsCodec, second: acceptsCodec }),
    /** One signer endorsed two different values in the same ballot. */
    'double-endorsement': object({ batchId: id, ballot: ballotCodec, first: acceptsCodec, second: acceptsCodec }),
    /**
     * One signer accepted a value, and later signed a promise for a higher ballot that hides or
     * misreports this accept.
     */
    'false-promise': object({ batchId: id, ballot: ballotCodec, accepts: acceptsCodec, promises: promisesCodec }),
    /**
     * One signer signed ORDER messages (accept requests) for two different values in the same
     * ballot.
     */
    'double-order': object({
      batchId: id,
      ballot: ballotCodec,
      signer: uint(LIMITS.signers),
      first: orderDigestsCodec,
      second: orderDigestsCodec,
    }),
    /**
     * A coordinator signed an ORDER message (accept request) whose value does not follow from the
     * votes or promises attached to the message.
     */
    'false-order': object({ batch, order: orderCodec }),
    /** One root signer signed two batches with the same sequence number. */
    'double-batch': object({ first: batch, second: batch }),
    /** One signer signed two different arrival reports with the same run and sequence number. */
    'double-report': object({ ...reportNumberFields, first: report, second: report }),
  }
}

/** Returns the evidence codec for a cluster. It needs the clusterId to compute batch ids. */
export function evidenceCodec(clusterId: Id): Codec<Evidence> {
  return tagged(variants(encodedBatchCodec(clusterId)))
}

/**
 * Proof that a signer violated the protocol. Its two statements appear in a fixed order, so that
 * each proof has exactly one encoding.
 */
export type Evidence = Decoded<ReturnType<typeof tagged<ReturnType<typeof variants>>>>
/**
 * The kind of protocol violation that evidence proves: either two statements contradict each other,
 * or one statement is invalid on its own.
 */
export type EvidenceKind = Evidence['type']
/** What the limits on stored evidence count: the kind, with large proofs apart (EVID-31). */
export type EvidenceSlot = EvidenceKind | `large ${EvidenceKind}`
export type SignedPromises = Decoded<typeof promisesCodec>

/** Returns the slot of a proof, which is its kind unless it is too large to forward. */
export function slotOf(clusterId: Id, evidence: Evidence): EvidenceSlot {
  const isLarge = toCbor(evidenceCodec(clusterId), evidence).length > LIMITS.proofBytes
  return isLarge ? `large ${evidence.type}` : evidence.type
}

/**
 * The result of verifying evidence: the provably faulty signers and a description of the violation,
 * or the reason why the evidence proves nothing.
 */
export type EvidenceVerdict =
  | { type: 'guilty'; signers: number[]; batchIds: Id[]; text: string }
  | { type: 'fault'; fault: string }

type EvidenceOf<K extends EvidenceKind> = Extract<Evidence, { type: K }>

const invalidVerdict = (text: string): EvidenceVerdict => ({ type: 'fault', fault: text })

function provablyFaulty(signers: Iterable<number>, batchIds: Id[], text: string): EvidenceVerdict {
  const named = [...new Set(signers)].sort((a, b) => a - b)
  return named.length === 0
    ? invalidVerdict('no signer contradicts itself in it')
    : { type: 'guilty', signers: named, batchIds, text }
}

/**
 * Validates both statements of a proof, and returns a negative verdict if either is invalid. `what`
 * describes the statements in the error text.
 */
function validateBoth<T>(
  first: T,
  second: T,
  what: string,
  faultOf: (statement: T) => string | undefined,
): EvidenceVerdict | undefined {
  for (const [name, statement] of [['first', first] as const, ['second', second] as const]) {
    const wrong = faultOf(statement)
    if (wrong !== undefined) return invalidVerdict(`the ${name} ${what}: ${wrong}`)
  }
  return undefined
}

/**
 * Whether the encoding of `first` sorts before that of `second`. Evidence must list its two vote
 * sets in this order, so that each proof has only one encoding.
 */
export function areInCanonicalOrder(first: VoteSet, second: VoteSet): boolean {
  return compareBytes(toCbor(voteSetCodec, first), toCbor(voteSetCodec, second)) < 0
}

/** A batch and the arrival view with which a signer voted on it. */
export interface Voted {
  batch: Pick<Batch, 'id' | 'keys'>
  view: ArrivalView
}

/**
 * Returns the reason why no honest signer would cast both votes, or undefined if the votes are
 * consistent. Of two conflicting batches, an honest signer reports exactly one as having arrived
 * before the other.
 *
 * A vote can report an earlier batch by listing its id, or implicitly as part of a prefix of a
 * dependency key's log. If neither vote lists the other batch's id, that is a contradiction only if
 * both votes state the same prefixes on all shared keys. A vote's prefixes never contain the batch
 * being voted on, so equal prefixes contain neither batch. With the synchrony guard, a rollback can
 * put another batch at the same height, so only empty prefixes prove anything (EVID-5).
 */
export function findVoteContradiction(
  { deltaMs }: Pick<Manifest, 'deltaMs'>,
  one: Voted,
  other: Voted,
): string | undefined {
  const names = one.view.pending.includes(other.batch.id)
  const isNamed = other.view.pending.includes(one.batch.id)
  if (names && isNamed) return 'both orders of two batches (each vote puts the other batch first)'
  if (names || isNamed) return undefined
  const [keys, otherKeys] = [keysAgainst(one.batch, other.batch), keysAgainst(other.batch, one.batch)]
  let conflict = false
  let at = 0
  // Both key lists are sorted, so a single pass suffices. This loop runs for every pair of votes
  // that might contradict each other.
  for (const key of keys) {
    while (at < otherKeys.length && compareText(otherKeys[at] ?? '', key) < 0) at++
    if (otherKeys[at] !== key) continue
    const height = one.view.heights.get(key) ?? 0
    if (height !== (other.view.heights.get(key) ?? 0) || (height > 0 && deltaMs > 0)) return undefined
    conflict = true
  }
  return conflict ? 'both orders of two batches (each vote puts its own batch first)' : undefined
}

/** A vote on a version 1 reconfiguration can name a fence by the height of any key of that fence. */
function keysAgainst({ keys }: Voted['batch'], rival: Voted['batch']): readonly string[] {
  return isVersion1Reconfiguration(keys) && isFence(rival.keys) ? rival.keys : keys
}

/** Why some evidence files that releases up to 0.3.0 have stored prove nothing. */
export const EXPLAINED_BY_ROLLBACK =
  'its votes only give equal heights, which an honest signer can sign after a rollback under the synchrony guard'

/** Names the signers whose votes on the two batches contradict each other. */
function compareVotes(
  manifest: Pick<Manifest, 'deltaMs'>,
  { first, second }: EvidenceOf<'incoherent-votes'>,
): EvidenceVerdict {
  const why = new Set<string>()
  const named = first.votes.entries.flatMap((one) =>
    second.votes.entries.flatMap((other) => {
      const both = commonSigners(one, other)
      const reason =
        both.length === 0
          ? undefined
          : findVoteContradiction(
              manifest,
              { batch: first.batch, view: one.view },
              { batch: second.batch, view: other.view },
            )
      if (reason === undefined) return []
      why.add(reason)
      return both
    }),
  )
  return provablyFaulty(named, [first.batch.id, second.batch.id], `voted for ${[...why].join(', and for ')}`)
}

function validateBatchSignature({ ed25519 }: Crypto, manifest: Manifest, batch: Batch): string | undefined {
  if (batch.epoch !== manifest.epoch) return `epoch ${batch.epoch} is not ${manifest.epoch}`
  const linkKey = manifest.signers[batch.initiator]?.linkKey
  if (!linkKey) return `signer ${batch.initiator} is not in the manifest`
  return isSignedBatch(ed25519, linkKey, batch) ? undefined : 'it is not signed by its initiator'
}

/**
 * Whether a promise contradicts an earlier accept by the same signer. The signer accepted the given
 * value in the given ballot, so its promise for a higher ballot must report that accept or a later
 * one.
 */
export function deniesAccept(
  accepted: SignedPromises['statements'][number]['accepted'],
  ballot: number,
  valueDigest: Id,
): boolean {
  return (
    accepted === null ||
    accepted.ballot < ballot ||
    (accepted.ballot === ballot && accepted.valueDigest !== valueDigest)
  )
}

/** The verification function for each kind of evidence. */
const VERIFIERS: {
  readonly [K in EvidenceKind]: (crypto: Crypto, manifest: Manifest, evidence: EvidenceOf<K>) => EvidenceVerdict
} = {
  'double-vote'(crypto, manifest, { batchId, first, second }) {
    if (!areInCanonicalOrder(first, second)) return invalidVerdict('its two statements are not in canonical order')
    const wrong = validateBoth(first, second, 'votes', (votes) => validateVoteSet(crypto, manifest, batchId, votes))
    if (wrong) return wrong
    const digest = (view: ArrivalView) => voteDigest(manifest, batchId, view)
    const named = first.entries.flatMap((one) =>
      second.entries.flatMap((other) =>
        compareBytes(digest(one.view), digest(other.view)) === 0 ? [] : commonSigners(one, other),
      ),
    )
    return provablyFaulty(named, [batchId], 'signed two different views for one batch')
  },
  'incoherent-votes'(crypto, manifest, evidence) {
    const { first, second } = evidence
    if (first.batch.id >= second.batch.id)
      return invalidVerdict('its two batches are identical or not in canonical order')
    const wrong =
      validateBoth(first, second, 'batch', ({ batch }) => validateBatchSignature(crypto, manifest, batch)) ??
      validateBoth(first, second, 'votes', ({ batch, votes }) => validateVoteSet(crypto, manifest, batch.id, votes))
    if (wrong) return wrong
    const verdict = compareVotes(manifest, evidence)
    const restsOnHeights = verdict.type === 'fault' && compareVotes({ deltaMs: 0 }, evidence).type === 'guilty'
    return restsOnHeights ? invalidVerdict(EXPLAINED_BY_ROLLBACK) : verdict
  },
  'double-accept'(crypto, manifest, { batchId, ballot, first, second }) {
    if (first.valueDigest >= second.valueDigest)
      return invalidVerdict('its two values are identical or not in canonical order')
    const wrong = validateBoth(first, second, 'accepts', (statement) =>
      validateAccepts(crypto, manifest, batchId, ballot, statement),
    )
    if (wrong) return wrong
    return provablyFaulty(commonSigners(first, second), [batchId], `accepted two values in ballot ${ballot}`)
  },
  'double-endorsement'(crypto, manifest, { batchId, ballot, first, second }) {
    if (first.valueDigest >= second.valueDigest)
      return invalidVerdict('its two values are identical or not in canonical order')
    const wrong = validateBoth(first, second, 'endorsements', (statement) =>
      validateEndorsements(crypto, manifest, batchId, ballot, statement),
    )
    if (wrong) return wrong
    return provablyFaulty(commonSigners(first, second), [batchId], `endorsed two values in ballot ${ballot}`)
  },
  'false-promise'(crypto, manifest, evidence) {
    const { batchId, ballot, promises } = evidence
    if (promises.ballot <= ballot)
      return invalidVerdict(`a promise of ballot ${promises.ballot} says nothing about ballot ${ballot}`)
    const wrong = validateAccepts(crypto, manifest, batchId, ballot, evidence.accepts)
    if (wrong !== undefined) return invalidVerdict(`the accepts: ${wrong}`)
    const wrongPromises = validatePromiseSignatures(crypto, manifest, batchId, promises)
    if (wrongPromises !== undefined) return invalidVerdict(`the promises: ${wrongPromises}`)
    const named = promises.statements
      .filter(({ accepted }) => deniesAccept(accepted, ballot, evidence.accepts.valueDigest))
      .flatMap((statement) => commonSigners(statement, evidence.accepts))
    return provablyFaulty(
      named,
      [batchId],
      `accepted a value in ballot ${ballot} and denied it in a promise of ballot ${promises.ballot}`,
    )
  },
  // There is no need to check that the signer is this ballot's coordinator, because an honest
  // signer never signs ORDER messages for two different values in one ballot.
  'double-order'(crypto, manifest, { batchId, ballot, signer, first, second }) {
    if (first.valueDigest >= second.valueDigest)
      return invalidVerdict('its two values are identical or not in canonical order')
    for (const [name, statement] of [['first', first] as const, ['second', second] as const]) {
      if (!areSignedDigests(crypto, manifest, signer, batchId, ballot, statement))
        return invalidVerdict(`the ${name} order is not signed by signer ${signer}`)
    }
    return provablyFaulty([signer], [batchId], `ordered two values in ballot ${ballot}`)
  },
  'false-order'(crypto, manifest, { batch, order }) {
    const wrong = validateBatchSignature(crypto, manifest, batch)
    if (wrong !== undefined) return invalidVerdict(`the batch: ${wrong}`)
    if (batch.id !== order.batchId) return invalidVerdict('the order belongs to a different batch')
    const coordinator = coordinatorOf(manifest, batch, order.ballot)
    const found = proveOrderInvalid(crypto, manifest, coordinator, batch, order)
    if (found.type === 'unproved') return invalidVerdict(found.reason)
    return provablyFaulty(
      [coordinator],
      [batch.id],
      `signed an order of ballot ${order.ballot} that does not follow: ${found.reason}`,
    )
  },
  'double-batch'(crypto, manifest, { first, second }) {
    if (first.id >= second.id) return invalidVerdict('its two batches are identical or not in canonical order')
    if (first.initiator !== second.initiator) return invalidVerdict('its batches have different root signers')
    if (first.sequence !== second.sequence) return invalidVerdict('its batches have different sequence numbers')
    const wrong = validateBoth(first, second, 'batch', (batch) => validateBatchSignature(crypto, manifest, batch))
    if (wrong) return wrong
    return provablyFaulty(
      [first.initiator],
      [first.id, second.id],
      `gave two batches the sequence number ${first.sequence}`,
    )
  },
  'double-report'({ ed25519 }, { clusterId, epoch, signers }, { signer, run, sequence, first, second }) {
    if (first.content >= second.content)
      return invalidVerdict('its two reports are identical or not in canonical order')
    const linkKey = signers[signer]?.linkKey
    const wrong = validateBoth(first, second, 'report', ({ content, signature }) => {
      const digest = reportDigest(clusterId, { epoch, signer, run, sequence, content })
      return linkKey && ed25519.verify(linkKey, digest, signature) ? undefined : `it is not signed by signer ${signer}`
    })
    return wrong ?? provablyFaulty([signer], [], `gave two arrival reports the sequence number ${sequence}`)
  },
}

/**
 * Verifies evidence of Byzantine behaviour using only the manifest. The caller must already have
 * checked the proofs of possession of the manifest's keys. A signer is reported as faulty only if
 * that signer's own signatures prove the violation.
 */
export function verifyEvidence(crypto: Crypto, manifest: Manifest, evidence: Evidence): EvidenceVerdict {
  const verifier = VERIFIERS[evidence.type] as (
    crypto: Crypto,
    manifest: Manifest,
    evidence: Evidence,
  ) => EvidenceVerdict
  return verifier(crypto, manifest, evidence)
}

/** Whether all entries hold valid signer bitmaps for this manifest and no signer appears twice. */
export function areDisjointBitmaps({ n }: Manifest, entries: readonly { signers: Uint8Array }[]): boolean {
  if (entries.length > n || !entries.every(({ signers }) => isBitmap(signers, n))) return false
  const all = entries.reduce((union, { signers }) => unionOf(union, signers), emptyBitmap(n))
  return countBits(all) === countSigners(entries)
}

/** Returns the indexes of the signers that appear in both bitmaps. */
export function commonSigners(one: { signers: Uint8Array }, other: { signers: Uint8Array }): number[] {
  return setBitsOf(one.signers.map((byte, i) => byte & (other.signers[i] ?? 0)))
}
