/**
 * Orders and certificates (protocol.md, *Certificates and orders*): shapes and verification. With
 * an order a coordinator asks others to accept a value; a certificate proves that a batch is
 * committed. Whether a signer accepts an order is decided in `acceptor.ts`.
 */
import { countSigners } from '../../base/bitmap.js'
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
import type { Crypto } from '../../bls/backend.js'
import { isFast } from './counts.js'
import type { History } from './history.js'
import { LIMITS } from './limits.js'
import { type Manifest, signaturesFault } from './manifest.js'
import {
  acceptDigest,
  ballotCodec,
  bitmapCodec,
  blsSignatureCodec,
  epochCodec,
  linkSignatureCodec,
  orderMessageDigest,
  type PromiseStatement,
  promiseFields,
  valueDigest,
} from './statement.js'
import { fastValue, tallyOf, type Value, valueCodec } from './tally.js'
import type { Ahead } from './view.js'
import { countedViews, multiSignatureOf, type VoteSet, voteSetCodec } from './vote-set.js'

/** Fast: a vote set in which every pair is decisive. Slow: a quorum of accepts for one value. */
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

/** The proof that a batch is committed. Ranks: fast < slow of ballot 0 < of ballot 1 < … */
export type Certificate = Decoded<typeof certificateCodec>

/**
 * The promises that an order carries: equal statements together, accepted values and backings in
 * full.
 */
export interface PromiseSet {
  votes: VoteSet
  statements: (PromiseStatement & { signers: Uint8Array })[]
  signature: Uint8Array
  values: Value[]
  backings: Backing[]
  /** With the guard on: the highest certificate of the batch that the coordinator knows. */
  certificate: Certificate | null
}

/** Shows why a batch must go before another one: its certificate, or the order accepted for it. */
export type Backing = { type: 'certificate'; certificate: Certificate } | { type: 'order'; order: Order }

/** The batch whose certificate or order a backing is. */
export function backedBatch(backing: Backing): Id {
  return backing.type === 'certificate' ? backing.certificate.batchId : backing.order.batchId
}

/**
 * A coordinator's signed proposal of a value for one ballot. `proof`: the votes (ballot 0) or
 * promises (later ballots) from which the value follows.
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

const backingCodecOver = (order: Codec<Order>): Codec<Backing> =>
  tagged({ certificate: object({ certificate: certificateCodec }), order: object({ order }) })

function proofCodecOver(order: Codec<Order>): Codec<OrderProof> {
  const promises: Codec<PromiseSet> = object({
    votes: voteSetCodec,
    statements: list(object({ ...promiseFields, signers: bitmapCodec }), LIMITS.signers),
    signature: blsSignatureCodec,
    values: list(valueCodec, LIMITS.signers),
    backings: list(backingCodecOver(order), LIMITS.signers),
    certificate: nullable(certificateCodec),
  })
  return tagged({ votes: object({ votes: voteSetCodec }), promises: object({ promises }) })
}

/** Orders hold backings with orders in them; those have no backings, so two levels are enough. */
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
export const backingCodec = backingCodecOver(orderCodec)
const proofCodec = proofCodecOver(orderCodec)

/**
 * The digest of a proof as the signature of its order covers it: without backings, which are
 * verified by themselves.
 */
export function proofOfOrderDigest(clusterId: Id, proof: OrderProof): Id {
  return getOrAdd(proofDigests, proof, () =>
    statementId('musig/v1/proof-of-order', clusterId, toCbor(proofCodec, withoutBackings(proof))),
  )
}
const proofDigests = new WeakMap<OrderProof, Id>()

function withoutBackings(proof: OrderProof): OrderProof {
  return proof.type === 'votes' ? proof : { ...proof, promises: { ...proof.promises, backings: [] } }
}

/**
 * An order without the backings of its proof. Such an order backs a blocker, so backings do not
 * grow from ballot to ballot.
 */
export function bareOrder(order: Order): Order {
  return { ...order, proof: withoutBackings(order.proof) }
}

/** A backing with such an order. */
export function bareBacking(backing: Backing): Backing {
  return backing.type === 'order' ? { type: 'order', order: bareOrder(backing.order) } : backing
}

/** An order reduced to its digests and signature. */
export const orderDigestsCodec = object({ valueDigest: id, proofDigest: id, signature: linkSignatureCodec })
export type OrderDigests = Decoded<typeof orderDigestsCodec>

export function digestsOf({ clusterId }: Manifest, { value, proof, signature }: Order): OrderDigests {
  return { valueDigest: valueDigest(clusterId, value), proofDigest: proofOfOrderDigest(clusterId, proof), signature }
}

/** A coordinator's order, signed with its link key. */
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

/** Whether this signer's link key signed the order with these digests. */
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

/** Whether this coordinator signed the order. Says nothing about its value. */
export function isSignedOrder(crypto: Crypto, manifest: Manifest, coordinator: number, order: Order): boolean {
  const { epoch, batchId, ballot } = order
  return (
    epoch === manifest.epoch &&
    areSignedDigests(crypto, manifest, coordinator, batchId, ballot, digestsOf(manifest, order))
  )
}

/**
 * Whether an order is within the limits, so that others, and this signer after a restart, can read
 * it.
 */
export function isReadable(order: Order): boolean {
  try {
    fromCbor(orderCodec, toCbor(orderCodec, order), LIMITS.messageBytes - ROUND_ORDER)
    return true
  } catch {
    return false
  }
}
/** Bytes that a message may add around an order. */
const ROUND_ORDER = 64

/** The rank of a certificate as a number: −1 for a fast one, else its ballot. */
export function rankOf(certificate: Certificate): number {
  return certificate.type === 'fast' ? -1 : certificate.ballot
}

/** The name of a certificate: the digest of its content without signature bytes. */
export function certificateId({ clusterId }: Manifest, certificate: Certificate): Id {
  const content =
    certificate.type === 'fast'
      ? { ...certificate, votes: { ...certificate.votes, signature: new Uint8Array(96) } }
      : { ...certificate, signature: new Uint8Array(96) }
  return statementId('musig/v1/certificate', clusterId, toCbor(certificateCodec, content))
}

/** The digest of a whole certificate, with its signature. */
export function certificateDigest(certificate: Certificate): Id {
  return sha256Id(toCbor(certificateCodec, certificate))
}

/** What is wrong with the signatures of a vote set, if anything. Its views are not checked. */
export function voteSetFault(crypto: Crypto, manifest: Manifest, batchId: Id, votes: VoteSet): string | undefined {
  return signaturesFault(crypto, manifest, multiSignatureOf(manifest, batchId, votes))
}

/** Accepts of one value, named by its digest, in one ballot. */
export const acceptsCodec = object({ valueDigest: id, signers: bitmapCodec, signature: blsSignatureCodec })
export type SignedAccepts = Decoded<typeof acceptsCodec>

/** What is wrong with the signatures of accepts, if anything. */
export function acceptsFault(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  ballot: number,
  { valueDigest, signers, signature }: SignedAccepts,
): string | undefined {
  const entries = [{ message: acceptDigest(manifest, batchId, ballot, valueDigest), signers }]
  return signaturesFault(crypto, manifest, { entries, signature })
}

/**
 * What is wrong with a certificate's epoch, quorum or signatures, if anything. The manifest is
 * enough to tell. Whether the votes of a fast certificate are decisive takes the history too:
 * `certifiedValue`.
 */
export function certificateFault(crypto: Crypto, manifest: Manifest, certificate: Certificate): string | undefined {
  if (certificate.epoch !== manifest.epoch) return `epoch ${certificate.epoch} is not ${manifest.epoch}`
  const count = countSigners(certificate.type === 'fast' ? certificate.votes.entries : [certificate])
  if (count < manifest.quorum) return `${count} signatures, ${manifest.quorum} are needed`
  if (certificate.type === 'fast') return voteSetFault(crypto, manifest, certificate.batchId, certificate.votes)
  return acceptsFault(crypto, manifest, certificate.batchId, certificate.ballot, {
    ...certificate,
    valueDigest: valueDigest(manifest.clusterId, certificate.value),
  })
}

/**
 * The value that a certificate commits for a batch with these keys. `undecided`: the votes of a
 * fast certificate are not decisive, so it proves nothing. `behindOn`: a key on which the reader
 * must catch up first.
 */
export function certifiedValue(
  manifest: Manifest,
  certificate: Certificate,
  keys: readonly string[],
  history: History,
): Value | { behindOn: Ahead } | 'undecided' {
  if (certificate.type === 'slow') return certificate.value
  const known = fastValues.get(history)?.get(certificate)
  if (known) return known
  const tally = tallyOf(keys, countedViews(certificate.votes), history)
  if (tally && 'behindOn' in tally) return tally
  if (!tally || !isFast(tally, manifest)) return 'undecided'
  const value = fastValue(tally, manifest)
  getOrAdd(fastValues, history, () => new WeakMap()).set(certificate, value)
  return value
}
/**
 * The values of fast certificates, so that their votes are counted once and not at each look. A
 * history that is taken back takes its values with it.
 */
const fastValues = new WeakMap<History, WeakMap<Certificate, Value>>()
