/**
 * Makes a mutated message as credible as one Byzantine signer can: it derives again what depends on
 * the mutated field, and signs with that signer's keys. It keeps the mutated field as it is.
 */
import { bitmapOf, setBitsOf } from '../../../../src/lib/base/bitmap.js'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { type Id, toHex } from '../../../../src/lib/base/bytes.js'
import { type Attacker, signedVote } from '../../../../src/lib/protocol/attacks/byzantine-signer.js'
import { signReport } from '../../../../src/lib/protocol/model/arrival-report.js'
import { type ArrivalView, areViewsEqual } from '../../../../src/lib/protocol/model/arrival-view.js'
import {
  type Certificate,
  type Justification,
  justifiedBatchId,
  signOrder,
  validateVoteSet,
} from '../../../../src/lib/protocol/model/certificate.js'
import { closingDigest } from '../../../../src/lib/protocol/model/epoch-closing-certificate.js'
import {
  type AcceptSet,
  type CoordinatorMessage,
  forwardedDigest,
  type Message,
  type MessageOf,
} from '../../../../src/lib/protocol/model/message.js'
import { approve } from '../../../../src/lib/protocol/model/reconfiguration.js'
import {
  orderMessageDigest,
  prepareDigest,
  promiseDigest,
  stateDigest,
  timeoutDigest,
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, encodedReportsOf, makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { type VoteSet, voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { isObject } from './fields.js'

export interface Signing {
  own: Attacker
  /** Another signer's keys. They only repeat a vote whose signature the original message holds. */
  keysOf(signer: number): Attacker
  /** Returns a justification for a batch: a real one if there is any, or else a false one. */
  justify(batchId: Id): Justification | undefined
}

export function signAgain(signing: Signing, original: Message, mutated: Message, path: readonly string[]): Message {
  if (/signature$|^signers$/i.test(path.at(-1) ?? '')) return mutated
  if (!path.includes('entries')) return signStatement(signing, mutated, path)
  const real = new Map<string, ArrivalView>()
  const { crypto, manifest } = signing.own
  mapVoteSets(original, undefined, (batchId, votes) => {
    if (validateVoteSet(crypto, manifest, batchId, votes) === undefined)
      for (const { view, signers } of votes.entries)
        for (const signer of setBitsOf(signers)) real.set(`${batchId} ${signer}`, view)
    return votes
  })
  const resummed = mapVoteSets(mutated, undefined, (batchId, votes) => sumAgain(signing, real, batchId, votes))
  return signStatement(signing, resummed, path)
}

/** Copies a value with each of its vote sets replaced. */
function mapVoteSets<T>(value: T, around: Id | undefined, replace: (batchId: Id, votes: VoteSet) => VoteSet): T {
  if (Array.isArray(value)) return value.map((item) => mapVoteSets(item, around, replace)) as T
  if (!isObject(value) || Object.getPrototypeOf(value) !== Object.prototype) return value
  const batchId = typeof value.batchId === 'string' ? value.batchId : around
  if ('entries' in value) return batchId ? (replace(batchId, value as unknown as VoteSet) as T) : value
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, mapVoteSets(one, batchId, replace)])) as T
}

/** The other signers keep their real votes, and the attacker takes over a view that was changed. */
function sumAgain(signing: Signing, real: ReadonlyMap<string, ArrivalView>, batchId: Id, votes: VoteSet): VoteSet {
  const { self, manifest, crypto } = signing.own
  const chosen = new Map<number, ArrivalView>()
  let changed: ArrivalView | undefined
  for (const { view, signers } of votes.entries)
    for (const signer of setBitsOf(signers)) {
      const signed = real.get(`${batchId} ${signer}`)
      if (signed) chosen.set(signer, signed)
      if (!signed || !areViewsEqual(signed, view)) changed = view
    }
  if (changed) chosen.set(self, changed)
  const views = new Map<Id, ArrivalView>()
  const shares = [...chosen].map(([signer, view]) => {
    const digest = voteDigest(manifest, batchId, view)
    views.set(toHex(digest), view)
    return singleSignature(manifest.n, signer, digest, signedVote(signing.keysOf(signer), batchId, view))
  })
  const merged = mergeMultiSignatures(crypto.bls, shares)
  return merged ? voteSetOf(merged, views) : votes
}

function signStatement(signing: Signing, message: Message, path: readonly string[]): Message {
  const { own } = signing
  const { manifest, crypto, blsSecretKey, linkSecretKey, self } = own
  const sign = (digest: Uint8Array) => crypto.bls.sign(blsSecretKey, digest)
  const signWithLink = (digest: Uint8Array) => crypto.ed25519.sign(linkSecretKey, digest)
  const ownAccept = (phase: ValuePhase, batchId: Id, accepts: AcceptSet): AcceptSet => ({
    ...accepts,
    signers: bitmapOf(manifest.n, [self]),
    signature: sign(VALUE_DIGESTS[phase](manifest, batchId, accepts.ballot, accepts.valueDigest)),
  })
  switch (message.type) {
    case 'propose':
    case 'have':
      return path.includes('batch') ? { ...message, batch: signBatch(own, message.batch) } : message
    case 'endorse':
    case 'accept':
      return { ...message, accepts: message.accepts && ownAccept(message.type, message.batchId, message.accepts) }
    case 'shares':
      if (path.includes('endorsements') && message.endorsements)
        return {
          ...message,
          endorsements: message.endorsements.map((set) => ownAccept('endorse', message.batchId, set)),
        }
      return path.includes('accepts')
        ? { ...message, accepts: message.accepts.map((accepts) => ownAccept('accept', message.batchId, accepts)) }
        : message
    case 'timeout':
      return { ...message, signature: sign(timeoutDigest(manifest, message.batchId, message.ballot)) }
    case 'prepare':
      return { ...message, signature: signWithLink(prepareDigest(manifest, message.batchId, message.ballot)) }
    case 'promise':
      return signPromise(signing, message, path)
    case 'order':
      return {
        ...message,
        order: signOrder(crypto, { ...manifest, epoch: message.order.epoch }, linkSecretKey, message.order),
      }
    case 'forwarded': {
      const signed = { ...message, message: signStatement(signing, message.message, path) as CoordinatorMessage }
      return { ...signed, signature: signWithLink(forwardedDigest(manifest, signed)) }
    }
    case 'notice': {
      const { batchId, ballot, round } = message
      if (path.includes('heights')) return message
      const digest =
        round.type === 'order'
          ? orderMessageDigest(manifest, batchId, ballot, round.valueDigest, round.proofDigest)
          : prepareDigest(manifest, batchId, ballot)
      return { ...message, round: { ...round, signature: signWithLink(digest) } }
    }
    case 'executed': {
      const { fence } = message
      const digest = fence && closingDigest(manifest, { ...message, batchId: fence.batchId })
      return digest ? { ...message, fence: { ...fence, signature: sign(digest) } } : message
    }
    case 'renewal-approval':
      if (manifest.retentionSeconds === undefined) return message
      return {
        ...message,
        signature: approve(crypto.bls, manifest, { type: 'renew', time: message.time }, blsSecretKey, 2),
      }
    case 'state':
    case 'snapshot':
      return { ...message, signature: signWithLink(stateDigest(manifest, message)) }
    case 'report':
      return { ...message, report: signReport(crypto.ed25519, manifest, linkSecretKey, message.report) }
    default:
      return message
  }
}

/** Signs a batch's content, or a copy of it with other fields. */
export function signBatch(own: Attacker, batch: Batch, fields: Partial<Parameters<typeof makeBatch>[3]> = {}): Batch {
  const { epoch, initiator, time, ms, transactions } = batch
  // The attacker's own core counts on from this number, and must still be able to encode it.
  const sequence = Math.min(batch.sequence, 2 ** 51)
  const body = { epoch, initiator, sequence, time, ms, transactions, reports: encodedReportsOf(batch), ...fields }
  return makeBatch(own.crypto.ed25519, own.manifest.clusterId, own.linkSecretKey, body)
}

function signPromise({ own, justify }: Signing, message: MessageOf<'promise'>, path: readonly string[]): Message {
  const { manifest, crypto, blsSecretKey } = own
  const { batchId, ballot } = message
  const promise = { ...message.promise }
  if (path.includes('blockers')) {
    const given = (blocker: Id) => promise.backings.find((backing) => justifiedBatchId(backing) === blocker)
    promise.backings = promise.blockers.flatMap((blocker) => given(blocker) ?? justify(blocker) ?? [])
  }
  if (path.includes('backings')) promise.blockers = [...new Set(promise.backings.map(justifiedBatchId))].sort()
  if (!path.includes('accepted'))
    promise.accepted = promise.value && {
      ballot: promise.accepted?.ballot ?? Math.max(0, ballot - 1),
      valueDigest: valueDigest(manifest.clusterId, promise.value),
    }
  else if (!promise.accepted) promise.value = null
  if (!path.includes('voteDigest')) promise.voteDigest = toHex(voteDigest(manifest, batchId, promise.view))
  promise.voteSignature = signedVote(own, batchId, promise.view)
  promise.signature = crypto.bls.sign(blsSecretKey, promiseDigest(manifest, batchId, ballot, promise))
  return { ...message, promise }
}

/** Returns a justification that claims to be about a batch, and is valid only if it really is. */
export function justificationFor(batchId: Id, certificate: Certificate): Justification {
  return { type: 'certificate', certificate: { ...certificate, batchId } }
}
