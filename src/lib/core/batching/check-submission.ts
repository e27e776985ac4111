/** Decides whether a signer may accept a new transaction from a client, apart from its load. */
import { validateVersion1Limits } from '../journal/legacy-reconfiguration-limits.js'
import { isVersion1Reconfiguration } from '../model/dependency-keys.js'
import { isFutureReconfiguration } from '../model/reconfiguration.js'
import { validateRetentionOnSubmission } from '../model/retention.js'
import type { Transaction } from '../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * The immediate response to a submitted transaction. See the `reply` effect in
 * `events-and-effects.ts`.
 */
export type SubmitResult =
  | { status: 'taken' | 'known' }
  | { status: 'rejected'; reason: string }
  | { status: 'busy'; reason: string; afterMs?: number }

/** Returns the response that refuses a transaction, or undefined if the signer may accept it. */
export function refusalOf(ctx: SignerContext, transaction: Transaction): SubmitResult | undefined {
  const { manifest, journal, options, isInSignerSet, hasLostRecords, time } = ctx
  const busy = (reason: string): SubmitResult => ({ status: 'busy', reason })
  if (isFutureReconfiguration(manifest, transaction))
    return busy(`this signer is still in epoch ${manifest.epoch}; submit to a signer that has reached a later epoch`)
  const { expiry } = transaction
  const problem =
    (expiry !== null && expiry < Math.max(time, journal.epochs.renewedAt) ? 'past its expiry' : undefined) ??
    options.objection?.(transaction) ??
    ctx.validateTransaction(transaction) ??
    validateRetentionOnSubmission(manifest, journal.epochs.renewedAt, transaction, time) ??
    (isVersion1Reconfiguration(transaction.deps) ? validateVersion1Limits(journal) : undefined)
  if (problem !== undefined) return { status: 'rejected', reason: problem }
  if (!isInSignerSet) return busy(`this node is not a signer in epoch ${manifest.epoch}; submit to a node that is`)
  if (hasLostRecords)
    return busy('this signer has lost part of its records and only follows the others; submit to another signer')
  return undefined
}
