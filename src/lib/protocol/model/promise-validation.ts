/**
 * Validates the promises collected in a recovery ballot, and determines whether they oblige the
 * coordinator to propose a previously accepted value (protocol/recovery.md, *Recovery*). The checks
 * that need the logs of executed batches are in `voting/derive-value-from-votes.ts`.
 */
import { countBits, overlaps } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { signersOf } from '../../base/bls/multi-signature.js'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { checksTimestamps } from './batch-time.js'
import { type PromiseSet, validateVoteSet } from './certificate.js'
import { highestAccept, validateReportedLock } from './lock.js'
import { type Manifest, validateSignatures } from './manifest.js'
import { promiseDigest, valueDigest, voteDigest } from './signed-statement-digests.js'
import type { VoteSet } from './vote-set.js'
import type { Value } from './vote-tally.js'

/** Verifies the aggregate signature of promises. Returns the reason if it is invalid. */
export function validatePromiseSignatures(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  { ballot, statements, signature }: Pick<PromiseSet, 'statements' | 'signature'> & { ballot: number },
): string | undefined {
  const entries = statements.map((statement) => ({
    message: promiseDigest(manifest, batchId, ballot, statement),
    signers: statement.signers,
  }))
  return validateSignatures(crypto, manifest, { entries, signature })
}

/**
 * Checks the signatures in a set of promises, and that each promise refers to the vote that the set
 * contains for the same signer. Returns the reason if the set is invalid.
 */
export function validatePromiseSet(
  ctx: { manifest: Manifest; crypto: Crypto },
  batchId: Id,
  ballot: number,
  promises: PromiseSet,
): string | undefined {
  const { manifest, crypto } = ctx
  if (manifest.deltaMs === 0 && promises.statements.some(({ restated }) => restated))
    return 'a restated view without the synchrony guard'
  if (!checksTimestamps(manifest) && promises.statements.some(({ restated }) => restated?.untimely))
    return 'a restated verdict on a timestamp in a cluster without a time bound'
  const voteError = validateVoteSet(crypto, manifest, batchId, promises.votes)
  if (voteError !== undefined) return `votes: ${voteError}`
  const promiseError = validatePromiseSignatures(crypto, manifest, batchId, { ...promises, ballot })
  if (promiseError !== undefined) return `promises: ${promiseError}`
  if (!equalBytes(signersOf(promises.votes), signersOf({ entries: promises.statements })))
    return 'the votes and the promises come from different signers'
  for (const { view, signers } of promises.votes.entries) {
    const digest = toHex(voteDigest(manifest, batchId, view))
    for (const statement of promises.statements) {
      if (statement.voteDigest !== digest && overlaps(statement.signers, signers))
        return 'a promise that refers to a different vote than its signer cast'
    }
  }
  return validateReportedLock(crypto, manifest, batchId, highestAccept(promises.statements), promises.endorsements)
}

/**
 * Returns the votes of a valid promise set as they are counted: a restated view takes the place of
 * its signer's vote (RESTART-22). The signature of the result no longer verifies.
 */
export function votesToCount({ votes, statements }: PromiseSet): VoteSet {
  if (!statements.some(({ restated }) => restated)) return votes
  const entries = statements.flatMap(({ restated, signers }) => {
    const view = restated ?? votes.entries.find((entry) => overlaps(entry.signers, signers))?.view
    return view ? [{ view, signers }] : []
  })
  return { ...votes, entries }
}

/**
 * Applies recovery rule 1: a value that enough promises report as accepted may already have been
 * decided, so the coordinator must propose it again. Returns that value, or undefined if there is
 * none. Returns `missing` if the promises name such a value by its digest but the value itself is
 * not attached.
 */
export function forcedValue(
  { manifest }: { manifest: Manifest },
  promises: PromiseSet,
  m: number,
): Value | 'missing' | undefined {
  // With a lock round, one report suffices, because a quorum's endorsements prove it (LOCK-8).
  const forced = manifest.hasLockRound
    ? highestAccept(promises.statements)?.valueDigest
    : oftenReportedValue(manifest, promises, m)
  if (!forced) return undefined
  return promises.values.find((value) => valueDigest(manifest.clusterId, value) === forced) ?? 'missing'
}

/** Returns the digest of the value that enough of the `m` promises report (SELECT-4). */
function oftenReportedValue(manifest: Manifest, { statements }: PromiseSet, m: number): Id | undefined {
  const { n, quorum, asyncByzantineBound } = manifest
  const reports = new Map<Id, number>()
  for (const { accepted, signers } of statements) {
    if (accepted) reports.set(accepted.valueDigest, (reports.get(accepted.valueDigest) ?? 0) + countBits(signers))
  }
  const needed = Math.max(1, m - (n - quorum) - asyncByzantineBound)
  return [...reports].find(([, count]) => count >= needed)?.[0]
}
