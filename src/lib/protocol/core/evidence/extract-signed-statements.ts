/**
 * Extracts the signed statements, with their signatures, from messages and records
 * (protocol/evidence.md).
 */
import { type Bitmap, bitmapOf } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { type Certificate, digestsOf, type Justification, type Order, stripOrder } from '../../model/certificate.js'
import type { SignedStatement } from '../../model/evidence-gossip-messages.js'
import { type BallotValue, ballotValueOf, type Endorsements, highestAccept } from '../../model/lock.js'
import type { Manifest } from '../../model/manifest.js'
import type { Message, MessageOf } from '../../model/message.js'
import { valueDigest } from '../../model/signed-statement-digests.js'
import { type KnownBatch, supportedOrdersOf } from '../journal/batch-state.js'

/** Yields all signed statements in a message that was sent by signer `from`. */
export function* signedStatementsIn(manifest: Manifest, from: number, message: Message): Generator<SignedStatement> {
  switch (message.type) {
    case 'vote':
      if (message.votes) yield { type: 'votes', batchId: message.batchId, votes: message.votes }
      return
    case 'order':
      return yield* statementsOfOrder(manifest, message.order)
    case 'endorse':
      if (message.accepts)
        yield endorsed(message.batchId, { ...message.accepts, ballot: message.ballot }, message.accepts)
      return
    case 'lock':
      yield endorsed(message.batchId, ballotValueOf(manifest, message.lock), message.lock.endorsements)
      return
    case 'accept':
      if (message.accepts)
        yield { type: 'accepts', batchId: message.batchId, ballot: message.ballot, accepts: message.accepts }
      return
    case 'shares':
      for (const votes of message.votes) yield { type: 'votes', batchId: message.batchId, votes }
      for (const set of message.endorsements ?? []) yield endorsed(message.batchId, set, set)
      for (const accepts of message.accepts)
        yield { type: 'accepts', batchId: message.batchId, ballot: accepts.ballot, accepts }
      return
    case 'promise':
      return yield* statementsOfPromise(manifest, bitmapOf(manifest.n, [from]), message)
    case 'notice': {
      const { batchId, ballot, round } = message
      if (round.type === 'order') yield { type: 'order', batchId, ballot, order: round }
      return
    }
    case 'refuse':
      return yield* statementsOfJustifications(manifest, message.backings)
    case 'certificate':
    case 'have':
      if (message.certificate) yield statementOfCertificate(manifest, message.certificate)
      return
    case 'halves':
      return yield* message.items
    default:
      return
  }
}

function endorsed(
  batchId: Id,
  { ballot, valueDigest }: BallotValue,
  { signers, signature }: Endorsements,
): SignedStatement {
  return { type: 'endorsements', batchId, ballot, endorsements: { valueDigest, signers, signature } }
}

function statementOfCertificate({ clusterId }: Manifest, certificate: Certificate): SignedStatement {
  const { batchId } = certificate
  if (certificate.type === 'fast') return { type: 'votes', batchId, votes: certificate.votes }
  const { ballot, value, signers, signature } = certificate
  return {
    type: 'accepts',
    batchId,
    ballot,
    accepts: { valueDigest: valueDigest(clusterId, value), signers, signature },
  }
}

function* statementsOfJustifications(
  manifest: Manifest,
  justifications: readonly Justification[],
): Generator<SignedStatement> {
  for (const justification of justifications) {
    if (justification.type === 'certificate') yield statementOfCertificate(manifest, justification.certificate)
    else yield* statementsOfOrder(manifest, justification.order)
  }
}

/**
 * Yields the signed statements in an ORDER message: first the coordinator's signed proposal, then
 * the votes, promises and certificates that justify the proposal.
 */
function* statementsOfOrder(manifest: Manifest, order: Order): Generator<SignedStatement> {
  const { batchId, ballot, proof } = order
  // Yield the coordinator's signed proposal first. The caller examines only a limited number of
  // statements per message, and must not reach that limit before it has seen the proposal.
  yield { type: 'order', batchId, ballot, order: digestsOf(manifest, order) }
  if (proof.type === 'votes') yield { type: 'votes', batchId, votes: proof.votes }
  else {
    const {
      votes,
      statements,
      signature: promised,
      backings: justifications,
      certificate,
      endorsements,
    } = proof.promises
    yield { type: 'votes', batchId, votes }
    yield { type: 'promises', batchId, promises: { ballot, statements, signature: promised } }
    const locked = highestAccept(statements)
    if (locked && endorsements) yield endorsed(batchId, locked, endorsements)
    yield* statementsOfJustifications(manifest, justifications)
    if (certificate) yield statementOfCertificate(manifest, certificate)
  }
}

/** Yields the signed statements in a promise that carries the signatures of these signers. */
export function* statementsOfPromise(
  manifest: Manifest,
  signers: Bitmap,
  { batchId, ballot, promise }: MessageOf<'promise'>,
): Generator<SignedStatement> {
  const { voteDigest, accepted, blockers, restated, signature } = promise
  yield {
    type: 'votes',
    batchId,
    votes: { entries: [{ view: promise.view, signers }], signature: promise.voteSignature },
  }
  yield {
    type: 'promises',
    batchId,
    promises: {
      ballot,
      statements: [{ voteDigest, accepted, blockers, ...(restated && { restated }), signers }],
      signature,
    },
  }
  if (accepted && promise.endorsements) yield endorsed(batchId, accepted, promise.endorsements)
  if (promise.certificate) yield statementOfCertificate(manifest, promise.certificate)
  yield* statementsOfJustifications(manifest, promise.backings)
}

/**
 * Yields the signed statements in the certificates, locks and ORDER messages that this signer has
 * verified and recorded for a batch. Any other signer can verify these statements too. The
 * justifications in an ORDER message are left out, because an invalid one does not prevent an accept.
 */
export function* recordedStatementsOf(manifest: Manifest, known: KnownBatch): Generator<SignedStatement> {
  const { batch, committed, provisional, acceptedLock, orders } = known
  for (const held of [committed, provisional]) if (held) yield statementOfCertificate(manifest, held.certificate)
  if (acceptedLock) yield endorsed(batch.id, ballotValueOf(manifest, acceptedLock), acceptedLock.endorsements)
  for (const order of [...supportedOrdersOf(known).toReversed(), ...orders.values()])
    yield* statementsOfOrder(manifest, stripOrder(order))
}
