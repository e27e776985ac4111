/**
 * Verifies the aggregate signatures of a batch: the signature of its votes and, if it needed phase
 * 3 or a later ballot, those of its endorsements and accepts. A signer reports what was signed, and
 * this file checks that the listed signers really signed it.
 */
import { bitmapOf } from '../../base/bitmap.js'
import type { Bls } from '../../base/bls/backend.js'
import {
  findBadShares,
  type MultiSignature,
  type Share,
  validateMultiSignature,
} from '../../base/bls/multi-signature.js'
import { compareBytes, fromHex, toHex } from '../../base/bytes.js'
import type { BatchDescription } from '../../protocol/diagnostics/batch-description.js'
import type { Certificate } from '../../protocol/model/certificate.js'
import { type Manifest, publicKeysOf } from '../../protocol/model/manifest.js'
import { VALUE_DIGESTS, valueDigest } from '../../protocol/model/signed-statement-digests.js'
import { signatureDataOf } from '../batch/build-diagram-data.js'
import type { SignatureData } from '../batch/diagram-data.js'

/**
 * The diagram data of an aggregate signature, together with its bytes. If the signature is invalid,
 * `reason` says why.
 */
export interface BatchSignature extends SignatureData {
  readonly signature: string
  readonly multiSignature: MultiSignature
  readonly reason?: string
}

/**
 * The dependencies of signature verification. `now` is a clock in milliseconds, used to time the
 * verification.
 */
export interface VerificationContext {
  bls: Bls
  manifest: Manifest
  now: () => number
}

/**
 * Verifies the known signatures of a batch: the votes, the endorsements and the accepts.
 * `certificate` is needed for the last two. It may be from another ballot, whose value is the same.
 */
export function batchSignatures(
  context: VerificationContext,
  batch: BatchDescription,
  certificate: Certificate | undefined,
): BatchSignature[] {
  const { manifest } = context
  const votes = signatureDataOf(batch, 'vote', manifest)
  const ofValue = (['endorse', 'accept'] as const).flatMap((phase) => {
    const data = signatureDataOf(batch, phase, manifest)
    const aggregate = phase === 'accept' ? batch.accepts : batch.endorsements
    if (!data || !aggregate || certificate?.type !== 'slow') return []
    const digest = valueDigest(manifest.clusterId, certificate.value)
    const message = toHex(VALUE_DIGESTS[phase](manifest, batch.batchId, batch.ballot, digest))
    const entries = data.entries.map((entry) => ({ ...entry, message }))
    return verifySignatureData(context, { ...data, entries }, aggregate.signature)
  })
  return [...(votes && batch.votes ? [verifySignatureData(context, votes, batch.votes.signature)] : []), ...ofValue]
}

/**
 * Finds by bisection the signers whose votes make an aggregate signature invalid. `shares` holds
 * the vote signature that each signer returned on request; signers without a share are not checked.
 */
export function withBadVoters(
  { bls, manifest }: VerificationContext,
  signature: BatchSignature,
  shares: ReadonlyMap<number, string>,
): BatchSignature {
  const known = signature.entries.flatMap(({ message, signers }) =>
    signers.flatMap((signer): Share[] => {
      const share = shares.get(signer)
      return share === undefined ? [] : [{ signer, message: fromHex(message), signature: fromHex(share) }]
    }),
  )
  let checks = 0
  const counted: Bls = {
    ...bls,
    verifyAll(items) {
      checks++
      return bls.verifyAll(items)
    },
  }
  const faulty = findBadShares(counted, publicKeysOf(manifest), known)
  return { ...signature, faulty, search: { shares: known.length, checks } }
}

function verifySignatureData(
  { bls, manifest, now }: VerificationContext,
  data: Omit<SignatureData, 'valid'>,
  signature: string,
): BatchSignature {
  const multiSignature = {
    entries: data.entries
      .map(({ message, signers }) => ({ message: fromHex(message), signers: bitmapOf(manifest.n, signers) }))
      .sort((a, b) => compareBytes(a.message, b.message)),
    signature: fromHex(signature),
  }
  const startedAt = now()
  const reason = validateMultiSignature(bls, publicKeysOf(manifest), multiSignature)
  const verificationMs = Math.round((now() - startedAt) * 100) / 100
  return {
    ...data,
    valid: reason === undefined,
    verificationMs,
    signature,
    multiSignature,
    ...(reason !== undefined && { reason }),
  }
}
