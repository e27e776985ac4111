/**
 * Verifies the aggregate signatures of a batch: the signature of its votes and, if it needed phase
 * 3 or a later ballot, the signature of its accepts. A signer reports what was signed, and this
 * file checks that the listed signers really signed it.
 */
import { bitmapOf } from '../../base/bitmap.js'
import { compareBytes, fromHex, type Id, toHex } from '../../base/bytes.js'
import type { Bls } from '../../bls/backend.js'
import { findBadShares, type MultiSignature, type Share, validateMultiSignature } from '../../bls/multi-signature.js'
import type { Certificate } from '../../core/model/certificate.js'
import { type Manifest, publicKeysOf } from '../../core/model/manifest.js'
import { acceptDigest, valueDigest } from '../../core/model/signed-statement-digests.js'
import type { BatchDescription } from '../../diagnostics/batch-description.js'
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
 * Verifies the known signatures of a batch: first the votes, then the accepts. `certificate` is
 * needed only for the accepts.
 */
export function batchSignatures(
  context: VerificationContext,
  batch: BatchDescription,
  certificate: Certificate | undefined,
): BatchSignature[] {
  const { manifest } = context
  const votes = signatureDataOf(batch, 'vote', manifest)
  const accepts = signatureDataOf(batch, 'accept', manifest)
  return [
    ...(votes && batch.votes ? [verifySignatureData(context, votes, batch.votes.signature)] : []),
    ...(accepts && batch.accepts && certificate?.type === 'slow'
      ? [
          verifySignatureData(
            context,
            withMessage(accepts, acceptMessage(manifest, batch, certificate)),
            batch.accepts.signature,
          ),
        ]
      : []),
  ]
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

/** The certificate may be another node's, from another ballot. Its value is the same. */
function acceptMessage(
  manifest: Manifest,
  { batchId, ballot }: BatchDescription,
  { value }: Certificate & { type: 'slow' },
): Id {
  return toHex(acceptDigest(manifest, batchId, ballot, valueDigest(manifest.clusterId, value)))
}

function withMessage(data: Omit<SignatureData, 'valid'>, message: Id): Omit<SignatureData, 'valid'> {
  return { ...data, entries: data.entries.map((entry) => ({ ...entry, message })) }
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
