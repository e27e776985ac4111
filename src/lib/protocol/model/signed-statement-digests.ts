/**
 * Computes the digests of the statements that signers sign (protocol/encoding.md, *Statements and
 * tags*). Each kind of statement has its own domain separation tag. Aggregated statements (vote,
 * endorse, accept, promise, timeout) are signed with BLS keys. Statements of a single signer (order,
 * prepare, state) are signed with its Ed25519 link key.
 */
import type { Id } from '../../base/bytes.js'
import { bytes, type Decoded, id, list, nullable, object, toCbor, uint } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { statementDigest, statementId } from '../../base/hash.js'
import { type ArrivalView, viewCodec } from './arrival-view.js'
import type { Manifest } from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import { type Value, valueCodec } from './vote-tally.js'

/** The cluster and epoch, which every signed statement covers in addition to its content. */
export type SigningDomain = Pick<Manifest, 'clusterId' | 'epoch'>

/** The highest valid ballot number. */
export const MAX_BALLOT = 2 ** 32
/** The most blockers that one promise lists. They are unexecuted, like the batches in a vote. */
export const MAX_BLOCKERS = LIMITS.pendingPerChange
export const epochCodec = uint(2 ** 32)
export const ballotCodec = uint(MAX_BALLOT)
export const bitmapCodec = bytes({ min: 1, max: 512 })
export const blsSignatureCodec = bytes(96)
export const linkSignatureCodec = bytes(64)

const inBallot = { epoch: epochCodec, batchId: id, ballot: ballotCodec }
const voteContent = object({ epoch: epochCodec, batchId: id, view: viewCodec })
const acceptContent = object({ ...inBallot, valueDigest: id })
const timeoutContent = object(inBallot)
const orderContent = object({ ...inBallot, valueDigest: id, proofDigest: id })

/**
 * The fields of a promise: the digest of the signer's vote, the value it accepted last, and the
 * blockers (conflicting batches that must be ordered first).
 */
export const promiseFields = {
  voteDigest: id,
  accepted: nullable(object({ ballot: ballotCodec, valueDigest: id })),
  blockers: list(id, MAX_BLOCKERS),
}
/** The view that counts in place of the vote, whose heights a rollback has undone (RESTART-22). */
export const optionalPromiseFields = { restated: viewCodec }
const promiseContent = object({ ...inBallot, ...promiseFields }, optionalPromiseFields)

/**
 * The fields of a signer's statement about its state: the number of executed batches, and digests
 * of the order, the application state and the execution history.
 */
export const stateFields = { executed: uint(), orderDigest: id, machineDigest: id, pastDigest: id }
const stateContent = object({ epoch: epochCodec, ...stateFields })
export type StateStatement = Omit<Decoded<typeof stateContent>, 'epoch'>

/** The signed content of a promise. Several signers may sign identical content. */
export type PromiseStatement = Omit<Decoded<typeof promiseContent>, 'epoch' | 'batchId' | 'ballot'>

const voteDigests = new WeakMap<ArrivalView, { key: string; digest: Uint8Array }>()

/**
 * Returns the digest that a signer signs to vote. It covers no ballot, so the same vote is valid in
 * every ballot. Digests are cached by arrival view, because each is needed many times.
 */
export function voteDigest(domain: SigningDomain, batchId: Id, view: ArrivalView): Uint8Array {
  const key = `${domain.clusterId}${domain.epoch}${batchId}`
  const known = voteDigests.get(view)
  if (known?.key === key) return known.digest
  const content = toCbor(voteContent, { epoch: domain.epoch, batchId, view })
  const digest = statementDigest('musig/v1/vote', domain.clusterId, content)
  voteDigests.set(view, { key, digest })
  return digest
}

export function acceptDigest(
  { clusterId, epoch }: SigningDomain,
  batchId: Id,
  ballot: number,
  valueDigest: Id,
): Uint8Array {
  return statementDigest('musig/v1/accept', clusterId, toCbor(acceptContent, { epoch, batchId, ballot, valueDigest }))
}

/** Returns the digest that a signer signs for a valid ORDER in a cluster with a lock round. */
export function endorseDigest(
  { clusterId, epoch }: SigningDomain,
  batchId: Id,
  ballot: number,
  valueDigest: Id,
): Uint8Array {
  return statementDigest('musig/v1/endorse', clusterId, toCbor(acceptContent, { epoch, batchId, ballot, valueDigest }))
}

/** The two statements that signers sign about a proposed value. */
export type ValuePhase = 'endorse' | 'accept'
export const VALUE_DIGESTS = { endorse: endorseDigest, accept: acceptDigest } as const

/** Returns the statement with which signers respond to an ORDER. */
export function orderPhaseOf({ hasLockRound }: Manifest): ValuePhase {
  return hasLockRound ? 'endorse' : 'accept'
}

export function timeoutDigest({ clusterId, epoch }: SigningDomain, batchId: Id, ballot: number): Uint8Array {
  return statementDigest('musig/v1/timeout', clusterId, toCbor(timeoutContent, { epoch, batchId, ballot }))
}

export function promiseDigest(
  { clusterId, epoch }: SigningDomain,
  batchId: Id,
  ballot: number,
  statement: PromiseStatement,
): Uint8Array {
  const content = toCbor(promiseContent, { ...statement, epoch, batchId, ballot })
  return statementDigest('musig/v1/promise', clusterId, content)
}

/**
 * Returns the digest that a coordinator signs for an ORDER message. The digest covers the proposed
 * value and the votes or promises that support it.
 */
export function orderMessageDigest(
  { clusterId, epoch }: SigningDomain,
  batchId: Id,
  ballot: number,
  valueDigest: Id,
  proofDigest: Id,
): Uint8Array {
  const content = toCbor(orderContent, { epoch, batchId, ballot, valueDigest, proofDigest })
  return statementDigest('musig/v1/order', clusterId, content)
}

/** Returns the digest that a coordinator signs to request promises (PREPARE). */
export function prepareDigest({ clusterId, epoch }: SigningDomain, batchId: Id, ballot: number): Uint8Array {
  return statementDigest('musig/v1/prepare', clusterId, toCbor(timeoutContent, { epoch, batchId, ballot }))
}

/** Returns the digest that a signer signs to attest its state to peers (non-voting nodes). */
export function stateDigest({ clusterId, epoch }: SigningDomain, statement: StateStatement): Uint8Array {
  return statementDigest('musig/v1/state', clusterId, toCbor(stateContent, { ...statement, epoch }))
}

const valueDigests = new WeakMap<Value, Id>()

/**
 * Returns the digest of the value that consensus decides for a batch. The digest covers the batch's
 * predecessors (given as log prefixes and as ids) and the vote counts.
 */
export function valueDigest(clusterId: Id, value: Value): Id {
  return getOrAdd(valueDigests, value, () => statementId('musig/v1/value', clusterId, toCbor(valueCodec, value)))
}

export function isSameValue(clusterId: Id, one: Value, other: Value): boolean {
  return valueDigest(clusterId, one) === valueDigest(clusterId, other)
}
