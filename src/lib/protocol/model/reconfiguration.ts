/**
 * Defines reconfigurations (protocol/epochs.md): their steps, approvals and validation, and the
 * resulting manifest. A reconfiguration is the payload of a transaction with reserved keys, which
 * conflict with every batch and give its version (`dependency-keys.ts`).
 */
import { countBits, isBitmap } from '../../base/bitmap.js'
import type { Bls, Crypto } from '../../base/bls/backend.js'
import { jointSignature } from '../../base/bls/multi-signature.js'
import { equalBytes, type Id } from '../../base/bytes.js'
import { bytes, type Decoded, fromCbor, id, nullable, object, tagged, toCbor, uint } from '../../base/codec.js'
import { unreachable } from '../../base/errors.js'
import { statementDigest, statementId } from '../../base/hash.js'
import { MAX_RETENTION_SECONDS } from '../../base/retention-period.js'
import { EPOCH_KEY, FENCE_KEYS, isFence, isReconfiguration, MACHINE_FENCE_KEYS } from './dependency-keys.js'
import {
  keyProofsOf,
  type Manifest,
  makeManifest,
  nextEpochManifest,
  type SignerEntry,
  signerCodec,
  validateSignatures,
} from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import { bitmapCodec, blsSignatureCodec } from './signed-statement-digests.js'
import { isMachineStep, repairCodec, upgradeCodec, validateMachineStep } from './state-machine-steps.js'
import type { Transaction } from './transaction.js'

/** The encoding of a reconfiguration step, as used in transactions and in proposal files. */
export const stepCodec = tagged({
  /** Removes the signer with this public key from the signer set. */
  evict: object({ publicKey: bytes(48) }),
  /** Adds a signer, with its proof of possession and its signed link key. */
  admit: object({ signer: signerCodec }),
  /** Removes the signer with this public key and adds another, in one epoch. */
  replace: object({ publicKey: bytes(48), signer: signerCodec }),
  /**
   * Starts a new epoch with the same signers, so that the history before it can be
   * garbage-collected. Transactions whose expiry is earlier than `time` (Unix seconds) are never
   * executed again.
   */
  renew: object({ time: uint(2 ** 40) }),
  /** Adopts a retention period or changes it (protocol/retention.md). No step removes it. */
  retention: object({ seconds: uint(MAX_RETENTION_SECONDS) }),
  /** Replaces the state machine, and migrates the state (protocol/upgrades.md). */
  upgrade: upgradeCodec,
  /** Resumes execution at fatal transactions with a fixed state machine (protocol/upgrades.md). */
  repair: repairCodec,
})

/** One step of a reconfiguration, which leads from one epoch's manifest to the next. */
export type ReconfigurationStep = Decoded<typeof stepCodec>

/**
 * The version of a reconfiguration. Commands submit only version 2, because the cost of version 1 grows
 * with the number of keys. Stores, chains and histories hold both, and release 0.10.0 can submit both.
 */
export type ReconfigurationVersion = 1 | 2

const STEPS_OF_VERSION_1: readonly ReconfigurationStep['type'][] = ['evict', 'admit', 'renew']

/** Returns the reason why a version does not have this kind of step, or undefined if it does. */
export function validateStepVersion(
  { type }: ReconfigurationStep,
  version: ReconfigurationVersion,
): string | undefined {
  return version === 1 && !STEPS_OF_VERSION_1.includes(type)
    ? `the step “${type}” needs a version 2 reconfiguration`
    : undefined
}

/** Returns the dependency keys of the transaction that carries a step. */
function keysOfStep(step: ReconfigurationStep, version: ReconfigurationVersion): readonly string[] {
  if (version === 1) return [EPOCH_KEY]
  return isMachineStep(step) ? MACHINE_FENCE_KEYS : FENCE_KEYS
}

/** Returns the public key of the signer that a step removes, if it removes one. */
export function removedKeyOf(step: ReconfigurationStep): Uint8Array | undefined {
  return step.type === 'evict' || step.type === 'replace' ? step.publicKey : undefined
}

/** Returns the signer that a step adds, if it adds one. */
export function addedSignerOf(step: ReconfigurationStep): SignerEntry | undefined {
  return step.type === 'admit' || step.type === 'replace' ? step.signer : undefined
}

/** The encoding of the aggregated approvals of a quorum of the outgoing signer set. */
export const approvalsCodec = object({ signers: bitmapCodec, signature: blsSignatureCodec })

/** The encoding of the payload of a reconfiguration transaction. */
export const reconfigurationCodec = object({
  /** The epoch that the reconfiguration starts, and the digest of that epoch's manifest. */
  epoch: uint(2 ** 32),
  manifest: id,
  step: stepCodec,
  approvals: approvalsCodec,
})

/** The decoded payload of a reconfiguration transaction. */
export type Reconfiguration = Decoded<typeof reconfigurationCodec>

const version1Approval = object({ epoch: uint(2 ** 32), manifest: id, time: nullable(uint(2 ** 40)) })
const version2Approval = object({ base: id, step: stepCodec })

/**
 * Returns the id to which a version 2 approval is bound. Every step that operators approve must
 * lead to a manifest with a base that no earlier manifest had, because that alone prevents the
 * replay of an approval.
 *
 * Under retention, a garbage-collection epoch keeps the base of the other steps, so that it does
 * not invalidate their approvals. Its own approvals are therefore bound to a single epoch.
 */
export function approvalBaseOf(manifest: Manifest, step: ReconfigurationStep): Id {
  return step.type === 'renew' ? manifest.manifestId : operatorBaseOf(manifest)
}

/** Returns an id that changes with every step, except garbage-collection epochs under retention. */
export function operatorBaseOf({ retentionSeconds, succeeds, manifestId }: Manifest): Id {
  return retentionSeconds !== undefined && succeeds ? succeeds.manifest : manifestId
}

/**
 * Returns the manifest of a later epoch of a cluster with retention, if only garbage-collection
 * epochs lie in between.
 */
export function renewedManifest(manifest: Manifest, epoch: number): Manifest {
  const succeeds = { clusterId: manifest.clusterId, manifest: operatorBaseOf(manifest) }
  return makeManifest({ ...manifest, epoch, succeeds })
}

/**
 * Returns the manifest of an epoch, given the manifests that operators' steps led to, oldest first.
 * Under retention, an epoch that is not listed is taken to be a garbage-collection epoch.
 */
export function manifestOfEpoch(manifests: readonly Manifest[], epoch: number): Manifest | undefined {
  const listed = manifests.findLast((manifest) => manifest.epoch <= epoch)
  if (listed?.epoch === epoch) return listed
  return listed?.retentionSeconds === undefined ? undefined : renewedManifest(listed, epoch)
}

/**
 * Returns the manifest under which a listed reconfiguration was ordered. `manifest` results from
 * the previous entry of the list. Under retention, a list may leave out the garbage-collection
 * epochs that directly precede another one.
 */
export function manifestBefore(manifest: Manifest, { epoch, step }: Reconfiguration): Manifest {
  const hasGap = manifest.retentionSeconds !== undefined && step.type === 'renew' && epoch > manifest.epoch + 1
  return hasGap ? renewedManifest(manifest, epoch - 1) : manifest
}

/**
 * Returns the digest that a signer of the outgoing epoch signs to approve a step that leads to the
 * manifest `next`. The versions have different tags, so an approval counts for only one of them.
 */
export function approvalDigest(
  manifest: Manifest,
  next: Manifest,
  step: ReconfigurationStep,
  version: ReconfigurationVersion = 1,
): Uint8Array {
  const { clusterId, epoch } = manifest
  if (version === 2)
    return statementDigest(
      'musig/v2/approve',
      clusterId,
      toCbor(version2Approval, { base: approvalBaseOf(manifest, step), step }),
    )
  const time = step.type === 'renew' ? step.time : null
  const content = toCbor(version1Approval, { epoch, manifest: next.manifestId, time })
  return statementDigest('musig/v1/approve', clusterId, content)
}

/**
 * Returns the manifest that results from a step. Throws `BAD_INPUT` if no signer would be left or
 * two signers would have the same key.
 */
export function manifestAfter(manifest: Manifest, step: ReconfigurationStep): Manifest {
  const [removed, added] = [removedKeyOf(step), addedSignerOf(step)]
  const staying = manifest.signers.filter(({ publicKey }) => !removed || !equalBytes(publicKey, removed))
  const signers = added ? [...staying, added] : staying
  const retentionSeconds = step.type === 'retention' ? step.seconds : manifest.retentionSeconds
  const machine = isMachineStep(step) ? step.machine : manifest.machine
  if (retentionSeconds === undefined) return nextEpochManifest({ ...manifest, machine }, signers)
  const { clusterId, epoch } = manifest
  if (step.type === 'renew') return renewedManifest(manifest, epoch + 1)
  const approved = toCbor(version2Approval, { base: operatorBaseOf(manifest), step })
  const succeeds = { clusterId, manifest: statementId('musig/v2/base', clusterId, approved) }
  return makeManifest({ ...manifest, epoch: epoch + 1, machine, retentionSeconds, succeeds, signers })
}

/** Signs an approval of a step that starts from this manifest. */
export function approve(
  bls: Bls,
  manifest: Manifest,
  step: ReconfigurationStep,
  secretKey: Uint8Array,
  version: ReconfigurationVersion = 1,
): Uint8Array {
  return bls.sign(secretKey, approvalDigest(manifest, manifestAfter(manifest, step), step, version))
}

/**
 * Builds a reconfiguration transaction from approvals keyed by signer index. Returns undefined if
 * an approval is malformed.
 */
export function makeReconfigurationTransaction(
  crypto: Crypto,
  manifest: Manifest,
  step: ReconfigurationStep,
  approvals: ReadonlyMap<number, Uint8Array>,
  nonce: Uint8Array,
  version: ReconfigurationVersion = 1,
): Transaction | undefined {
  const next = manifestAfter(manifest, step)
  const joint = jointSignature(crypto.bls, manifest.n, approvalDigest(manifest, next, step, version), approvals)
  if (!joint) return undefined
  const reconfiguration: Reconfiguration = { epoch: next.epoch, manifest: next.manifestId, step, approvals: joint }
  return {
    deps: [...keysOfStep(step, version)],
    payload: toCbor(reconfigurationCodec, reconfiguration),
    client: null,
    nonce,
    expiry: null,
    signature: null,
  }
}

/**
 * Decodes the payload of a reconfiguration transaction. Throws `BAD_ENCODING` if it is malformed.
 */
export function decodeReconfiguration({ payload }: Transaction): Reconfiguration {
  return fromCbor(reconfigurationCodec, payload, LIMITS.payloadBytes, 'change')
}

/**
 * Validates a reconfiguration transaction against the current manifest, and returns the reason if
 * it is invalid. Returns undefined if it is valid, or if the transaction is not a reconfiguration.
 * Every honest signer of the epoch gets the same result.
 */
export function validateReconfiguration(
  crypto: Crypto,
  manifest: Manifest,
  transaction: Transaction,
): string | undefined {
  if (!isReconfiguration(transaction.deps)) return undefined
  try {
    const reconfiguration = decodeReconfiguration(transaction)
    const { step } = reconfiguration
    if (reconfiguration.epoch !== manifest.epoch + 1)
      return `the reconfiguration leads to epoch ${reconfiguration.epoch}, but the current epoch is ${manifest.epoch}`
    const version = isFence(transaction.deps) ? 2 : 1
    const stepError = validateStepVersion(step, version) ?? validateStep(crypto, manifest, step)
    if (stepError !== undefined) return stepError
    // The approvals do not cover the keys, so a submitter could otherwise add or leave out one of them.
    if (transaction.deps.length !== keysOfStep(step, version).length)
      return `the step “${step.type}” needs the dependency keys ${keysOfStep(step, version).join(', ')}`
    const next = manifestAfter(manifest, step)
    if (reconfiguration.manifest !== next.manifestId)
      return 'the reconfiguration names a manifest that does not result from its step'
    return validateApprovals(crypto, manifest, next, reconfiguration, version)
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

/**
 * Returns the reason why a quorum of `manifest` has not approved the step that leads to `next`, or
 * undefined if it has.
 */
export function validateApprovals(
  crypto: Crypto,
  manifest: Manifest,
  next: Manifest,
  { step, approvals }: Pick<Reconfiguration, 'step' | 'approvals'>,
  version: ReconfigurationVersion,
): string | undefined {
  if (!isBitmap(approvals.signers, manifest.n)) return 'approvals of unknown signers'
  const count = countBits(approvals.signers)
  if (count < manifest.quorum) return `${count} signers approve, ${manifest.quorum} are needed`
  const entries = [{ message: approvalDigest(manifest, next, step, version), signers: approvals.signers }]
  const problem = validateSignatures(crypto, manifest, { entries, signature: approvals.signature })
  return problem === undefined ? undefined : `approvals with ${problem}`
}

/**
 * Whether the transaction is a reconfiguration to an epoch beyond the next one, so that only a
 * later epoch can order it.
 */
export function isFutureReconfiguration({ epoch }: Manifest, transaction: Transaction): boolean {
  if (!isReconfiguration(transaction.deps)) return false
  try {
    return decodeReconfiguration(transaction).epoch > epoch + 1
  } catch {
    return false
  }
}

/** Returns the reason why a step cannot be applied to this manifest, or undefined if it can. */
export function validateStep({ bls }: Crypto, manifest: Manifest, step: ReconfigurationStep): string | undefined {
  switch (step.type) {
    case 'renew':
      return undefined
    case 'retention':
      if (step.seconds === manifest.retentionSeconds) return `the retention period is ${step.seconds} s already`
      return step.seconds === 0 ? 'the retention period must be at least 1 s' : undefined
    case 'upgrade':
    case 'repair':
      return validateMachineStep(manifest.machine, step)
    case 'evict':
      return validateRemovedKey(manifest, step.publicKey)
    case 'admit':
      return manifest.n >= LIMITS.signers ? `more than ${LIMITS.signers} signers` : validateKeyProofs(bls, step.signer)
    case 'replace':
      return (
        validateRemovedKey(manifest, step.publicKey) ??
        validateSuccessor(manifest, step.signer) ??
        validateKeyProofs(bls, step.signer)
      )
    default:
      return unreachable(step)
  }
}

function validateRemovedKey(manifest: Manifest, publicKey: Uint8Array): string | undefined {
  return signerIndexOf(manifest, publicKey) < 0 ? 'the key to evict does not belong to any signer' : undefined
}

function validateSuccessor({ n, signers }: Manifest, { name, publicKey, linkKey }: SignerEntry): string | undefined {
  if (n === 1) return 'the only signer cannot be replaced, because no signer of the next epoch would hold the history'
  // A key that stayed would be treated both as evicted and as a signer while the epoch changes.
  return signers.some((signer) => equalBytes(signer.publicKey, publicKey) || equalBytes(signer.linkKey, linkKey))
    ? `signer ${name} has a key that is in the signer set already; a replacement needs new keys`
    : undefined
}

function validateKeyProofs(bls: Bls, signer: SignerEntry): string | undefined {
  return bls.isPublicKey(signer.publicKey) && bls.verifyAll(keyProofsOf(signer))
    ? undefined
    : `signer ${signer.name} does not prove that it holds its keys`
}

/** Returns the index of the signer with this public key, or −1 if it is not in the signer set. */
export function signerIndexOf(manifest: Manifest, publicKey: Uint8Array): number {
  return manifest.signers.findIndex((signer) => equalBytes(signer.publicKey, publicKey))
}
