/** Decides whether a signer may accept a new transaction from a client, apart from its load. */

import type { ExpiryDetail } from '../../../base/errors.js'
import { isReconfiguration, isVersion1Reconfiguration } from '../../model/dependency-keys.js'
import {
  addedSignerOf,
  decodeReconfiguration,
  isFutureReconfiguration,
  signerIndexOf,
} from '../../model/reconfiguration.js'
import { validateRetentionOnSubmission } from '../../model/retention.js'
import type { Transaction } from '../../model/transaction.js'
import { validateVersion1Limits } from '../formats/version-1-limits.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * The immediate response to a submitted transaction. See the `reply` effect in
 * `events-and-effects.ts`.
 */
export type SubmitResult =
  | { status: 'taken' | 'known' }
  | { status: 'rejected'; reason: string; detail?: ExpiryDetail }
  | { status: 'busy'; reason: string; afterMs?: number }

/** Returns the response that refuses a transaction, or undefined if the signer may accept it. */
export function refusalOf(ctx: SignerContext, transaction: Transaction): SubmitResult | undefined {
  const { manifest, journal, options, isInSignerSet, hasLostRecords } = ctx
  const busy = (reason: string): SubmitResult => ({ status: 'busy', reason })
  if (isFutureReconfiguration(manifest, transaction))
    return busy(`this signer is still in epoch ${manifest.epoch}; submit to a signer that has reached a later epoch`)
  const problem =
    validateExpiry(ctx, transaction) ??
    options.objection?.(transaction) ??
    ctx.validateTransaction(transaction) ??
    validateAddedSigner(ctx, transaction) ??
    validateRetention(ctx, transaction) ??
    (isVersion1Reconfiguration(transaction.deps) ? validateVersion1Limits(journal) : undefined)
  if (problem !== undefined)
    return { status: 'rejected', ...(typeof problem === 'string' ? { reason: problem } : problem) }
  if (!isInSignerSet) return busy(`this node is not a signer in epoch ${manifest.epoch}; submit to a node that is`)
  if (hasLostRecords || journal.isSuspended)
    return busy('this signer has lost part of its records and only follows the others; submit to another signer')
  return undefined
}

/** An evicted signer never votes again, and the next quorum may need it (EPOCH-22). */
function validateAddedSigner({ journal }: SignerContext, transaction: Transaction): string | undefined {
  const added = isReconfiguration(transaction.deps) && addedSignerOf(decodeReconfiguration(transaction).step)
  return added && journal.epochs.manifests.some((manifest) => signerIndexOf(manifest, added.publicKey) >= 0)
    ? `signer ${added.name} has the key of an evicted signer, so it could never vote; create new keys with: musig keys gen`
    : undefined
}

/** The reason for a rejection, with a detail if it is about the expiry. */
type Problem = string | { reason: string; detail: ExpiryDetail }

function validateRetention({ manifest, journal, time }: SignerContext, transaction: Transaction): Problem | undefined {
  const reason = validateRetentionOnSubmission(manifest, journal.epochs.renewedAt, transaction, time)
  if (reason === undefined || isReconfiguration(transaction.deps)) return reason
  return { reason, detail: transaction.expiry === null ? 'no-expiry' : 'far-expiry' }
}

function validateExpiry({ journal, time }: SignerContext, { deps, expiry }: Transaction): Problem | undefined {
  if (expiry !== null && isReconfiguration(deps)) return 'a reconfiguration must not have an expiry'
  const { renewedAt } = journal.epochs
  if (expiry === null || expiry >= Math.max(time, renewedAt)) return undefined
  if (expiry < time) return { reason: 'past its expiry', detail: 'past-expiry' }
  const reason = `past its expiry, because the cluster’s cut-off time is ${renewedAt - time} s ahead of this signer’s clock; for the way out, run: musig cluster status`
  return { reason, detail: 'past-cut-off' }
}

/**
 * Whether a clock that has just jumped ahead makes all these accepted transactions expired. A batch
 * of them would execute nothing, and would fix that time on their keys (CLOCK-11).
 */
export function isOutrunByClock(ctx: SignerContext, queued: readonly { transaction: Transaction }[]): boolean {
  return (
    ctx.isClockOnProbation &&
    queued.length > 0 &&
    queued.every(({ transaction: { expiry } }) => expiry !== null && expiry < ctx.time)
  )
}
