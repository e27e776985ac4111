/**
 * A change of the signers (protocol/epochs.md): its steps, approvals and validity, and the manifest
 * that follows from it. It is the payload of a transaction with the key `musig:epoch`, which
 * conflicts with every batch (`dependency-keys.ts`).
 */
import { countBits, isBitmap } from '../../base/bitmap.js'
import { equalBytes } from '../../base/bytes.js'
import { bytes, type Decoded, fromCbor, id, nullable, object, tagged, toCbor, uint } from '../../base/codec.js'
import { statementDigest } from '../../base/hash.js'
import type { Bls, Crypto } from '../../bls/backend.js'
import { jointSignature } from '../../bls/multi-signature.js'
import { EPOCH_KEY, isChange } from './dependency-keys.js'
import { LIMITS } from './limits.js'
import { keyProofsOf, type Manifest, signaturesFault, signerCodec, succeed } from './manifest.js'
import { bitmapCodec, blsSignatureCodec } from './statement.js'
import type { Transaction } from './transaction.js'

/** The steps, as changes and proposals carry them. */
export const stepCodec = tagged({
  /** The signer with this public key leaves. */
  evict: object({ publicKey: bytes(48) }),
  /** A signer joins, with its proof of possession and its signed link key. */
  admit: object({ signer: signerCodec }),
  /**
   * The signers stay, and the history before may be forgotten. `time`: seconds since 1970;
   * transactions that expire before it are not executed any more.
   */
  renew: object({ time: uint(2 ** 40) }),
})

/** The most steps that are proposed together: a key is replaced in two. */
export const MAX_STEPS = 2

/** One step from a set of signers to the next. */
export type Step = Decoded<typeof stepCodec>

const changeCodec = object({
  /** The epoch that begins with the change, and the digest of its manifest. */
  epoch: uint(2 ** 32),
  manifest: id,
  step: stepCodec,
  /** Signatures of a quorum of the signers before the change. */
  approvals: object({ signers: bitmapCodec, signature: blsSignatureCodec }),
})

/** A change as its transaction carries it. */
export type Change = Decoded<typeof changeCodec>

const approvalContent = object({ epoch: uint(2 ** 32), manifest: id, time: nullable(uint(2 ** 40)) })

/** What a signer signs to approve a step to the next manifest, in the epoch that the step ends. */
export function approvalDigest({ clusterId, epoch }: Manifest, next: Manifest, step: Step): Uint8Array {
  const time = step.type === 'renew' ? step.time : null
  const content = toCbor(approvalContent, { epoch, manifest: next.manifestId, time })
  return statementDigest('musig/v1/approve', clusterId, content)
}

/** The manifest after a step. Errors: `BAD_INPUT` where no signer is left, or two have one key. */
export function manifestAfter(manifest: Manifest, step: Step): Manifest {
  if (step.type === 'renew') return succeed(manifest, manifest.signers)
  if (step.type === 'admit') return succeed(manifest, [...manifest.signers, step.signer])
  return succeed(
    manifest,
    manifest.signers.filter(({ publicKey }) => !equalBytes(publicKey, step.publicKey)),
  )
}

/** A signer's approval of the manifest that a step leads to. */
export function approve(bls: Bls, manifest: Manifest, step: Step, secretKey: Uint8Array): Uint8Array {
  return bls.sign(secretKey, approvalDigest(manifest, manifestAfter(manifest, step), step))
}

/** The transaction of a change, with the approvals by signer. Undefined if one is malformed. */
export function changeTransaction(
  crypto: Crypto,
  manifest: Manifest,
  step: Step,
  approvals: ReadonlyMap<number, Uint8Array>,
  nonce: Uint8Array,
): Transaction | undefined {
  const next = manifestAfter(manifest, step)
  const joint = jointSignature(crypto.bls, manifest.n, approvalDigest(manifest, next, step), approvals)
  if (!joint) return undefined
  const change: Change = { epoch: next.epoch, manifest: next.manifestId, step, approvals: joint }
  return { deps: [EPOCH_KEY], payload: toCbor(changeCodec, change), client: null, nonce, expiry: null, signature: null }
}

/** The change that a transaction carries. Errors: `BAD_ENCODING`. */
export function changeOf({ payload }: Transaction): Change {
  return fromCbor(changeCodec, payload, LIMITS.payloadBytes, 'change')
}

/**
 * Why a change may not end the epoch of this manifest, or undefined. Undefined also for all other
 * transactions. Every honest signer of the epoch gets the same answer.
 */
export function changeFault(crypto: Crypto, manifest: Manifest, transaction: Transaction): string | undefined {
  if (!isChange(transaction.deps)) return undefined
  try {
    const change = changeOf(transaction)
    const { step, approvals } = change
    if (change.epoch !== manifest.epoch + 1) return `a change to epoch ${change.epoch} in epoch ${manifest.epoch}`
    const stepWrong = stepFault(crypto, manifest, step)
    if (stepWrong !== undefined) return stepWrong
    const next = manifestAfter(manifest, step)
    if (change.manifest !== next.manifestId) return 'a change that names another manifest than it leads to'
    if (!isBitmap(approvals.signers, manifest.n)) return 'approvals of unknown signers'
    const count = countBits(approvals.signers)
    if (count < manifest.quorum) return `${count} signers approve, ${manifest.quorum} are needed`
    const entries = [{ message: approvalDigest(manifest, next, step), signers: approvals.signers }]
    const fault = signaturesFault(crypto, manifest, { entries, signature: approvals.signature })
    return fault === undefined ? undefined : `approvals with ${fault}`
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

/**
 * Whether a transaction is a change that only later epochs can take: it leads further than to the
 * epoch after this manifest's.
 */
export function isAhead({ epoch }: Manifest, transaction: Transaction): boolean {
  if (!isChange(transaction.deps)) return false
  try {
    return changeOf(transaction).epoch > epoch + 1
  } catch {
    return false
  }
}

/** Why a step cannot be taken from this manifest, or undefined. */
export function stepFault({ bls }: Crypto, manifest: Manifest, step: Step): string | undefined {
  if (step.type === 'renew') return undefined
  if (step.type === 'evict') {
    const isMember = manifest.signers.some(({ publicKey }) => equalBytes(publicKey, step.publicKey))
    return isMember ? undefined : 'it evicts nobody who is a signer'
  }
  const { signer } = step
  if (manifest.n >= LIMITS.signers) return `more than ${LIMITS.signers} signers`
  return bls.isPublicKey(signer.publicKey) && bls.verifyAll(keyProofsOf(signer))
    ? undefined
    : `signer ${signer.name} does not prove that it holds its keys`
}

/** The index of the signer with this public key, or −1. */
export function seatOf(manifest: Manifest, publicKey: Uint8Array): number {
  return manifest.signers.findIndex((signer) => equalBytes(signer.publicKey, publicKey))
}
