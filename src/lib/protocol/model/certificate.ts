/**
 * Defines and verifies orders and certificates (protocol/votes.md, *Certificates and orders*). An
 * order is a coordinator's request that the signers accept a value, like an accept request in
 * Paxos. A certificate proves that a batch is committed. `acceptor.ts` decides whether a signer
 * accepts an order.
 */
import { countSigners } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import {
  type Codec,
  type Decoded,
  fromCbor,
  id,
  list,
  nested,
  nullable,
  object,
  tagged,
  toCbor,
} from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256Id, statementId } from '../../base/hash.js'
import { allHeightsCodec, type Heights, type RequiredHeight } from './arrival-view.js'
import { checksTimestamps } from './batch-time.js'
import { maxOrderBytes } from './cluster-size-limits.js'
import type { History } from './dependency-key-log-interface.js'
import { isFence } from './dependency-keys.js'
import { type Endorsements, endorsementsCodec } from './lock.js'
import { type Manifest, validateSignatures } from './manifest.js'
import { isFast } from './ordering-score.js'
import { LIMITS } from './protocol-limits.js'
import {
  acceptDigest,
  ballotCodec,
  bitmapCodec,
  blsSignatureCodec,
  epochCodec,
  linkSignatureCodec,
  optionalPromiseFields,
  orderMessageDigest,
  type PromiseStatement,
  promiseFields,
  valueDigest,
} from './signed-statement-digests.js'
import { countedViews, multiSignatureOf, type VoteSet, voteSetCodec } from './vote-set.js'
import { fastValue, tallyOf, type Value, valueCodec } from './vote-tally.js'

/**
 * A fast certificate is a vote set in which a fast quorum agrees on the order of every pair of
 * batches. A slow certificate is a quorum of accepts for one value.
 */
export const certificateCodec = tagged({
  fast: object({ epoch: epochCodec, batchId: id, votes: voteSetCodec }),
  slow: object({
    epoch: epochCodec,
    batchId: id,
    ballot: ballotCodec,
    value: valueCodec,
    signers: bitmapCodec,
    signature: blsSignatureCodec,
  }),
})

/**
 * The proof that a batch is committed. Certificates are ranked: a fast certificate ranks lowest,
 * and slow certificates rank by ballot.
 */
export type Certificate = Decoded<typeof certificateCodec>

/**
 * The promises that a coordinator attaches to an ORDER message (Paxos accept request) to prove that
 * it chose the right value. Identical promises share one entry. A forced value is included in
 * full, and so are the justifications that fit.
 */
export interface PromiseSet {
  votes: VoteSet
  statements: (PromiseStatement & { signers: Uint8Array })[]
  signature: Uint8Array
  values: Value[]
  backings: Justification[]
  /**
   * The highest-ranked certificate for the batch that the coordinator knows. Used only when the
   * synchrony guard is on.
   */
  certificate: Certificate | null
  /** The base that the coordinator states for the value (protocol/recovery.md, *Stale votes*). */
  base?: Heights | undefined
  /** With a lock round: the endorsements of the highest accept that the promises report. */
  endorsements?: Endorsements | undefined
}

/**
 * Proof that a conflicting batch must be ordered first. It is either the certificate of the
 * conflicting batch, or an ORDER message that was accepted for that batch.
 */
export type Justification = { type: 'certificate'; certificate: Certificate } | { type: 'order'; order: Order }

/** Returns the id of the batch whose certificate or ORDER message the justification contains. */
export function justifiedBatchId(justification: Justification): Id {
  return justification.type === 'certificate' ? justification.certificate.batchId : justification.order.batchId
}

/**
 * A coordinator's signed proposal of a value for one ballot. `proof` holds the votes (in ballot 0)
 * or the promises (in later ballots) from which the value is derived.
 */
export interface Order {
  epoch: number
  batchId: Id
  ballot: number
  value: Value
  proof: OrderProof
  signature: Uint8Array
}

export type OrderProof = ({ type: 'votes' } & { votes: VoteSet }) | ({ type: 'promises' } & { promises: PromiseSet })

const justificationCodecOver = (order: Codec<Order>): Codec<Justification> =>
  tagged({ certificate: object({ certificate: certificateCodec }), order: object({ order }) })

function proofCodecOver(order: Codec<Order>): Codec<OrderProof> {
  const promises: Codec<PromiseSet> = object(
    {
      votes: voteSetCodec,
      statements: list(object({ ...promiseFields, signers: bitmapCodec }, optionalPromiseFields), LIMITS.signers),
      signature: blsSignatureCodec,
      values: list(valueCodec, LIMITS.signers),
      backings: list(justificationCodecOver(order), LIMITS.signers),
      certificate: nullable(certificateCodec),
    },
    { base: allHeightsCodec, endorsements: endorsementsCodec },
  )
  return tagged({ votes: object({ votes: voteSetCodec }), promises: object({ promises }) })
}

/**
 * Encodes an ORDER message. Its justifications may contain other ORDER messages, but those inner
 * messages have no justifications of their own, so two levels of nesting are enough.
 */
export const orderCodec: Codec<Order> = nested(2, (inner) =>
  object({
    epoch: epochCodec,
    batchId: id,
    ballot: ballotCodec,
    value: valueCodec,
    proof: proofCodecOver(inner),
    signature: linkSignatureCodec,
  }),
)
export const justificationCodec = justificationCodecOver(orderCodec)
const proofCodec = proofCodecOver(orderCodec)

/**
 * Returns the digest of the votes or promises that an ORDER message carries as proof. The
 * coordinator signs this digest. The digest does not cover the justifications attached to the
 * promises, because justifications are verified separately.
 */
export function proofOfOrderDigest(clusterId: Id, proof: OrderProof): Id {
  return getOrAdd(proofDigests, proof, () =>
    statementId('musig/v1/proof-of-order', clusterId, toCbor(proofCodec, withoutJustifications(proof))),
  )
}
const proofDigests = new WeakMap<OrderProof, Id>()

function withoutJustifications(proof: OrderProof): OrderProof {
  return proof.type === 'votes' ? proof : { ...proof, promises: { ...proof.promises, backings: [] } }
}

/**
 * Returns a copy of an ORDER message without the justifications in its proof. This copy is used
 * when the message is embedded in another message as a justification. Otherwise messages would nest
 * deeper and grow with each ballot.
 */
export function stripOrder(order: Order): Order {
  return { ...order, proof: withoutJustifications(order.proof) }
}

/**
 * If the justification is an ORDER message, removes the further justifications nested in that
 * message. A certificate is returned unchanged.
 */
export function stripJustification(justification: Justification): Justification {
  return justification.type === 'order' ? { type: 'order', order: stripOrder(justification.order) } : justification
}

/**
 * The short form of an ORDER message: the digests of its value and proof, and the coordinator's
 * signature.
 */
export const orderDigestsCodec = object({ valueDigest: id, proofDigest: id, signature: linkSignatureCodec })
export type OrderDigests = Decoded<typeof orderDigestsCodec>

export function digestsOf({ clusterId }: Manifest, { value, proof, signature }: Order): OrderDigests {
  return { valueDigest: valueDigest(clusterId, value), proofDigest: proofOfOrderDigest(clusterId, proof), signature }
}

/** Signs an ORDER message with the coordinator's Ed25519 key (its link key). */
export function signOrder(
  crypto: Crypto,
  manifest: Manifest,
  linkSecretKey: Uint8Array,
  order: Omit<Order, 'signature' | 'epoch'>,
): Order {
  const { epoch, clusterId } = manifest
  const digests = [valueDigest(clusterId, order.value), proofOfOrderDigest(clusterId, order.proof)] as const
  const message = orderMessageDigest(manifest, order.batchId, order.ballot, ...digests)
  return { ...order, epoch, signature: crypto.ed25519.sign(linkSecretKey, message) }
}

/**
 * Whether `signer` signed an ORDER message with these value and proof digests. The signature is
 * checked against the signer's Ed25519 key (its link key).
 */
export function areSignedDigests(
  crypto: Crypto,
  manifest: Manifest,
  signer: number,
  batchId: Id,
  ballot: number,
  digests: OrderDigests,
): boolean {
  const linkKey = manifest.signers[signer]?.linkKey
  const digest = orderMessageDigest(manifest, batchId, ballot, digests.valueDigest, digests.proofDigest)
  return linkKey !== undefined && crypto.ed25519.verify(linkKey, digest, digests.signature)
}

/** Whether `coordinator` signed the ORDER message. Does not check the proposed value. */
export function isSignedOrder(crypto: Crypto, manifest: Manifest, coordinator: number, order: Order): boolean {
  const { epoch, batchId, ballot } = order
  return (
    epoch === manifest.epoch &&
    areSignedDigests(crypto, manifest, coordinator, batchId, ballot, digestsOf(manifest, order))
  )
}

/**
 * Whether an ORDER message is within the size limits. Other signers could not decode a larger
 * message, and this signer could not read it from its store after a restart.
 */
export function isOrderDecodable(order: Order, n: number): boolean {
  try {
    fromCbor(orderCodec, toCbor(orderCodec, order), maxOrderBytes(n))
    return true
  } catch {
    return false
  }
}

/** Whether a certificate exceeds the room that large messages reserve for it (CERT-9). */
export function isCertificateTooLarge(certificate: Certificate): boolean {
  const { messageBytes, changeViewBytes } = LIMITS
  // Only several distinct votes can be so large, so the usual certificate is not encoded.
  if (certificate.type === 'slow' || (certificate.votes.entries.length + 1) * changeViewBytes <= messageBytes)
    return false
  return toCbor(certificateCodec, certificate).length > messageBytes
}

/**
 * Returns the rank that decides which of two certificates for a batch wins: −1 for a fast-path
 * certificate, otherwise the certificate's ballot number.
 */
export function rankOf(certificate: Certificate): number {
  return certificate.type === 'fast' ? -1 : certificate.ballot
}

/** Returns the id of a certificate: the digest of its content with the signature set to zeros. */
export function certificateId({ clusterId }: Manifest, certificate: Certificate): Id {
  const content =
    certificate.type === 'fast'
      ? { ...certificate, votes: { ...certificate.votes, signature: new Uint8Array(96) } }
      : { ...certificate, signature: new Uint8Array(96) }
  return statementId('musig/v1/certificate', clusterId, toCbor(certificateCodec, content))
}

/** Returns the digest of the complete certificate, including its signature. */
export function certificateDigest(certificate: Certificate): Id {
  return sha256Id(toCbor(certificateCodec, certificate))
}

/**
 * Verifies the signatures of a set of votes, but not the batches that the votes name. Returns the
 * reason if the set is invalid, otherwise undefined.
 */
export function validateVoteSet(crypto: Crypto, manifest: Manifest, batchId: Id, votes: VoteSet): string | undefined {
  if (!checksTimestamps(manifest) && votes.entries.some(({ view }) => view.untimely))
    return 'a verdict on a timestamp in a cluster without a time bound'
  return validateSignatures(crypto, manifest, multiSignatureOf(manifest, batchId, votes))
}

/** The aggregated accepts of one value in one ballot. The value is identified by its digest. */
export const acceptsCodec = object({ valueDigest: id, signers: bitmapCodec, signature: blsSignatureCodec })
export type SignedAccepts = Decoded<typeof acceptsCodec>

/** Verifies an aggregate signature of accepts. Returns the reason if it is invalid. */
export function validateAccepts(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  ballot: number,
  { valueDigest, signers, signature }: SignedAccepts,
): string | undefined {
  const entries = [{ message: acceptDigest(manifest, batchId, ballot, valueDigest), signers }]
  return validateSignatures(crypto, manifest, { entries, signature })
}

/**
 * Checks a certificate's epoch, quorum and signatures against the manifest. Returns the reason if
 * the certificate is invalid. For a fast-path certificate, the caller must also use
 * `certifiedValue` to check that the votes agree enough to decide the batch's order.
 */
export function validateCertificate(crypto: Crypto, manifest: Manifest, certificate: Certificate): string | undefined {
  if (certificate.epoch !== manifest.epoch) return `epoch ${certificate.epoch} is not ${manifest.epoch}`
  const count = countSigners(certificate.type === 'fast' ? certificate.votes.entries : [certificate])
  const needed = certificate.type === 'fast' ? manifest.fastQuorum : manifest.quorum
  if (count < needed) return `${count} signatures, ${needed} are needed`
  if (certificate.type === 'fast') return validateVoteSet(crypto, manifest, certificate.batchId, certificate.votes)
  return validateAccepts(crypto, manifest, certificate.batchId, certificate.ballot, {
    ...certificate,
    valueDigest: valueDigest(manifest.clusterId, certificate.value),
  })
}

/**
 * Returns the value that a certificate commits for a batch with these dependency keys. Returns
 * `undecided` for a fast-path certificate whose votes do not agree enough to decide the order; such
 * a certificate proves nothing. Returns `behindOn` if the votes refer to batches that this node
 * must execute first.
 */
export function certifiedValue(
  manifest: Manifest,
  certificate: Certificate,
  keys: readonly string[],
  history: History,
): Value | { behindOn: RequiredHeight } | 'undecided' {
  return deriveValue(manifest, certificate, keys, history, false)
}

/**
 * Like `certifiedValue`, for a certificate that this signer or another honest one has found valid.
 * Its votes are not judged again, because the batches that they name may be collected (CERT-7).
 */
export function establishedValue(
  manifest: Manifest,
  certificate: Certificate,
  keys: readonly string[],
  history: History,
): ReturnType<typeof certifiedValue> {
  return deriveValue(manifest, certificate, keys, history, true)
}

function deriveValue(
  manifest: Manifest,
  certificate: Certificate,
  keys: readonly string[],
  history: History,
  isEstablished: boolean,
): ReturnType<typeof certifiedValue> {
  if (certificate.type === 'slow') return certificate.value
  // Votes alone never decide a fence (protocol/epochs.md, *Deciding a fence*).
  if (isFence(keys)) return 'undecided'
  const known = fastValues.get(history)?.get(certificate)
  if (known) return known
  const tally = tallyOf(keys, countedViews(certificate.votes), history)
  if (!tally || 'behindOn' in tally) return tally ?? 'undecided'
  if (isFast(tally, manifest)) {
    const value = fastValue(tally, manifest)
    getOrAdd(fastValues, history, () => new WeakMap()).set(certificate, value)
    return value
  }
  if (!isEstablished) return 'undecided'
  const inc = new Map([...tally.inc].filter(([, count]) => count >= manifest.quorum))
  return fastValue({ ...tally, inc }, manifest)
}

/**
 * Caches the values of fast certificates, so that their votes are counted only once. Each execution
 * history has its own cache, so a rollback, which replaces the history, also discards the cached
 * values.
 */
const fastValues = new WeakMap<History, WeakMap<Certificate, Value>>()
