/**
 * Defines and verifies locks (protocol/one-third.md). With the tolerance 1/3, signers endorse an
 * ORDER message instead of accepting it, and accept only a value that a quorum has endorsed.
 */
import { countSigners } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { type MultiSignature, validateMultiSignatureForm } from '../../base/bls/multi-signature.js'
import type { Id } from '../../base/bytes.js'
import { type Decoded, object } from '../../base/codec.js'
import { type Manifest, validateSignatures } from './manifest.js'
import {
  ballotCodec,
  bitmapCodec,
  blsSignatureCodec,
  endorseDigest,
  type PromiseStatement,
  valueDigest,
} from './signed-statement-digests.js'
import { valueCodec } from './vote-tally.js'

export const endorsementsCodec = object({ signers: bitmapCodec, signature: blsSignatureCodec })
export type Endorsements = Decoded<typeof endorsementsCodec>

/** A value that a quorum has endorsed in one ballot. It decides nothing until a quorum accepts it. */
export const lockCodec = object({ ballot: ballotCodec, value: valueCodec, endorsements: endorsementsCodec })
export type Lock = Decoded<typeof lockCodec>

/** A ballot and the digest of its value, as a promise reports them. */
export type BallotValue = NonNullable<PromiseStatement['accepted']>

export function ballotValueOf({ clusterId }: Manifest, { ballot, value }: Omit<Lock, 'endorsements'>): BallotValue {
  return { ballot, valueDigest: valueDigest(clusterId, value) }
}

/** Returns the endorsements of a value as a multi-signature. */
export function endorsedSignatureOf(
  manifest: Manifest,
  batchId: Id,
  endorsed: BallotValue,
  { signers, signature }: Endorsements,
): MultiSignature {
  const message = endorseDigest(manifest, batchId, endorsed.ballot, endorsed.valueDigest)
  return { entries: [{ message, signers }], signature }
}

/** Verifies the endorsements of any number of signers. Returns the reason if they are invalid. */
export function validateEndorsements(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  ballot: number,
  { valueDigest, ...endorsements }: Endorsements & { valueDigest: Id },
): string | undefined {
  if (!manifest.hasLockRound) return 'the cluster has no lock round'
  const signature = endorsedSignatureOf(manifest, batchId, { ballot, valueDigest }, endorsements)
  return validateSignatures(crypto, manifest, signature)
}

/** Checks that endorsements claim a quorum, without verifying their signature. */
export function validateLockForm({ n, quorum }: Manifest, endorsements: MultiSignature): string | undefined {
  const count = countSigners(endorsements.entries)
  return count < quorum ? `${count} endorsements, ${quorum} are needed` : validateMultiSignatureForm(n, endorsements)
}

/** Returns the reason why a lock is invalid, or undefined. */
export function validateLock(crypto: Crypto, manifest: Manifest, batchId: Id, lock: Lock): string | undefined {
  return validateReportedLock(crypto, manifest, batchId, ballotValueOf(manifest, lock), lock.endorsements)
}

/**
 * Checks the endorsements beside an accept that promises report (LOCK-7). They must prove that
 * accept in a cluster with a lock round, and must be absent in every other case.
 */
export function validateReportedLock(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  accepted: BallotValue | null,
  endorsements: Endorsements | undefined,
): string | undefined {
  if (!accepted || !manifest.hasLockRound) return endorsements && 'endorsements that belong to no lock'
  if (!endorsements) return 'an accept without its endorsements'
  const signature = endorsedSignatureOf(manifest, batchId, accepted, endorsements)
  const problem = validateLockForm(manifest, signature) ?? validateSignatures(crypto, manifest, signature)
  return problem && `an invalid lock: ${problem}`
}

/** Returns the first accept of the highest ballot that these promises report. */
export function highestAccept(promises: Iterable<PromiseStatement>): BallotValue | null {
  let highest: BallotValue | null = null
  for (const { accepted } of promises) if (accepted && accepted.ballot > (highest?.ballot ?? -1)) highest = accepted
  return highest
}
