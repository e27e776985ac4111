/**
 * Defines the closing certificate (protocol/epochs.md, *Closing the epoch*). In it, a quorum states
 * which fence ends the epoch, and exactly which batches are executed before that fence. Its size
 * does not depend on the number of keys or batches.
 */
import { countBits, isBitmap } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { type Decoded, id, object, toCbor, uint } from '../../base/codec.js'
import { statementDigest } from '../../base/hash.js'
import { type Manifest, validateSignatures } from './manifest.js'
import { bitmapCodec, blsSignatureCodec, epochCodec } from './signed-statement-digests.js'

/**
 * The fields that identify the set of batches that a node has executed: their number, and the
 * digest of those that belong to the given epoch.
 */
export const executedSetFields = { epoch: epochCodec, executed: uint(), digest: id }
const executedSetCodec = object(executedSetFields)
export type ExecutedSet = Decoded<typeof executedSetCodec>

/** Whether two nodes have executed the same batches. */
export function isSameSet(one: ExecutedSet, other: ExecutedSet): boolean {
  return one.epoch === other.epoch && one.executed === other.executed && one.digest === other.digest
}

/** The content of a closing statement. `batchId` is the fence that ends the epoch. */
const statementFields = { ...executedSetFields, batchId: id }
const statementCodec = object(statementFields)
export type ClosingStatement = Decoded<typeof statementCodec>

export const closingCertificateCodec = object({
  ...statementFields,
  signers: bitmapCodec,
  signature: blsSignatureCodec,
})
export type ClosingCertificate = Decoded<typeof closingCertificateCodec>

/** Returns the digest that a signer signs to close its epoch. */
export function closingDigest({ clusterId }: Pick<Manifest, 'clusterId'>, statement: ClosingStatement): Uint8Array {
  return statementDigest('musig/v1/close', clusterId, toCbor(statementCodec, statement))
}

/** Returns the reason why a closing certificate is invalid in the manifest's epoch, if it is. */
export function validateClosingCertificate(
  crypto: Crypto,
  manifest: Manifest,
  closing: ClosingCertificate,
): string | undefined {
  const { epoch, signers, signature } = closing
  if (epoch !== manifest.epoch) return `epoch ${epoch} is not ${manifest.epoch}`
  if (!isBitmap(signers, manifest.n)) return 'signatures of unknown signers'
  const count = countBits(signers)
  if (count < manifest.quorum) return `${count} signatures, ${manifest.quorum} are needed`
  const entries = [{ message: closingDigest(manifest, closing), signers }]
  return validateSignatures(crypto, manifest, { entries, signature })
}
