/**
 * Verifies the aggregate signatures of a batch: that of its votes, and that of its accepts if there
 * was a phase 3 or later ballot. A signer says what was signed; whether the named signers signed it
 * is computed here.
 */
import { bitmapOf } from '../base/bitmap.js'
import { compareBytes, fromHex, type Id, toHex } from '../base/bytes.js'
import type { Bls } from '../bls/backend.js'
import { findBadShares, type MultiSignature, multiSignatureFault, type Share } from '../bls/multi-signature.js'
import type { Certificate } from '../core/model/certificate.js'
import { type Manifest, publicKeysOf } from '../core/model/manifest.js'
import { acceptDigest, valueDigest } from '../core/model/statement.js'
import type { BatchDescription } from '../watch/batch-description.js'
import type { SignatureData } from './data.js'
import { signatureDataOf } from './group.js'

/** A signature for a drawing, with its bytes; `reason`: why it is not valid. */
export interface BatchSignature extends SignatureData {
  readonly signature: string
  readonly multiSignature: MultiSignature
  readonly reason?: string
}

/**
 * What verification needs besides the batch. `now`: a clock in milliseconds, to measure the
 * duration.
 */
export interface Verifying {
  bls: Bls
  manifest: Manifest
  now: () => number
}

/**
 * The known signatures of a batch: of its votes, then of its accepts. `certificate`: only needed
 * for the accepts.
 */
export function batchSignatures(
  verifying: Verifying,
  batch: BatchDescription,
  certificate: Certificate | undefined,
): BatchSignature[] {
  const { manifest } = verifying
  const votes = signatureDataOf(batch, 'vote', manifest)
  const accepts = signatureDataOf(batch, 'accept', manifest)
  return [
    ...(votes && batch.votes ? [verified(verifying, votes, batch.votes.signature)] : []),
    ...(accepts && batch.accepts && certificate?.type === 'slow'
      ? [verified(verifying, withMessage(accepts, acceptMessage(manifest, certificate)), batch.accepts.signature)]
      : []),
  ]
}

/**
 * Adds the signers whose own votes do not verify to an aggregate that does not. They are found by
 * bisection. `shares`: the votes that signers gave when asked; signers without one are not checked.
 */
export function withBadVoters(
  { bls, manifest }: Verifying,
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

function acceptMessage(manifest: Manifest, { batchId, ballot, value }: Certificate & { type: 'slow' }): Id {
  return toHex(acceptDigest(manifest, batchId, ballot, valueDigest(manifest.clusterId, value)))
}

function withMessage(data: Omit<SignatureData, 'valid'>, message: Id): Omit<SignatureData, 'valid'> {
  return { ...data, entries: data.entries.map((entry) => ({ ...entry, message })) }
}

function verified(
  { bls, manifest, now }: Verifying,
  data: Omit<SignatureData, 'valid'>,
  signature: string,
): BatchSignature {
  const multiSignature = {
    entries: data.entries
      .map(({ message, signers }) => ({ message: fromHex(message), signers: bitmapOf(manifest.n, signers) }))
      .sort((a, b) => compareBytes(a.message, b.message)),
    signature: fromHex(signature),
  }
  const begun = now()
  const reason = multiSignatureFault(bls, publicKeysOf(manifest), multiSignature)
  const verificationMs = Math.round((now() - begun) * 100) / 100
  return {
    ...data,
    valid: reason === undefined,
    verificationMs,
    signature,
    multiSignature,
    ...(reason !== undefined && { reason }),
  }
}
