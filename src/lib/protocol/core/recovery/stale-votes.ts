/**
 * Lets a coordinator decide a batch although its votes lag far behind the logs
 * (protocol/recovery.md, *Stale votes*). The coordinator states its own log heights as the base of
 * the value, which then covers any number of executed batches without listing them.
 */
import { heightsOn, isViewTooOld, listsCollectable } from '../../model/arrival-view.js'
import type { Certificate, PromiseSet } from '../../model/certificate.js'
import type { Evaluation } from '../../model/evaluation.js'
import type { SignedPromise } from '../../model/message.js'
import { promisesThatFit, promisesThatFitLargeMessage } from '../../model/promise-size-limits.js'
import { votesToCount } from '../../model/promise-validation.js'
import type { BatchSummary } from '../../model/transaction.js'
import { omitsBatch, type Value } from '../../model/vote-tally.js'
import { withoutPaddedPromises } from '../round/padded-votes.js'
import type { SignerContext } from '../shared-signer-state.js'
import { type VerifiedJustification, valueFromPromises } from '../voting/derive-value-from-votes.js'

/**
 * Up to this ballot, a coordinator leaves out promises that look padded, and uses a stated base, a restated view
 * or a large message only if it has no quorum otherwise. An honest promise can look padded, so a later ballot
 * that left such promises out too might never decide the batch.
 */
const LAST_SELECTIVE_BALLOT = 2

/** Returns the promises that the ORDER of this ballot is built from (SELECT-2, SELECT-13, SELECT-19). */
export function promisesToCount<P extends SignedPromise>(
  { journal, manifest, self }: SignerContext,
  batch: BatchSummary,
  ballot: number,
  promises: ReadonlyMap<number, P>,
  certificate: Certificate | null,
): ReadonlyMap<number, P> {
  const scope = journal.scopeOf(batch.keys)
  const isLeftOut = ({ view, restated }: P) =>
    ballot > LAST_SELECTIVE_BALLOT
      ? listsCollectable(restated ?? view, journal.logs)
      : restated !== undefined || isViewTooOld(view, scope, journal.logs)
  const recent = new Map([...promises].filter(([, promise]) => !isLeftOut(promise)))
  const counted = recent.size >= manifest.quorum ? recent : promises
  if (ballot <= LAST_SELECTIVE_BALLOT) {
    // An honest promise can look padded, so the later ballots count all of them.
    const own = manifest.hasLockRound && counted === recent && recent.get(self)
    const unpadded = own ? withoutPaddedPromises(recent, own, batch.keys, journal) : counted
    return promisesThatFit(unpadded, manifest.quorum, certificate)
  }
  const heights = heightsOn(scope, journal.logs)
  return promisesThatFitLargeMessage(counted, manifest, certificate, (named) => journal.logs.isBelow(named, heights))
}

/**
 * Derives the value to propose, and returns it with the promise set that proves it. That set has a
 * stated base if no acceptable value follows without one (SELECT-14).
 */
export function selectValue(
  ctx: SignerContext,
  batch: BatchSummary,
  ballot: number,
  promises: PromiseSet,
  verified: readonly VerifiedJustification[],
): { promises: PromiseSet; evaluation: Evaluation<Value> } {
  const { journal } = ctx
  const scope = journal.scopeOf(batch.keys)
  const evaluation = valueFromPromises(ctx, batch, ballot, promises, verified)
  const hasStaleVote = votesToCount(promises).entries.some(({ view }) => isViewTooOld(view, scope, journal.logs))
  const needsBase =
    evaluation.type === 'read'
      ? (hasStaleVote || ballot > LAST_SELECTIVE_BALLOT) && omitsExecutedBatch(ctx, batch, evaluation.value)
      : hasStaleVote && evaluation.type === 'fault'
  // Once this batch is decided, the logs may contain batches that come after it.
  if (!needsBase || !ctx.rules.blockers || journal.isDecided(batch.id)) return { promises, evaluation }
  const withBase = { ...promises, base: heightsOn(scope, journal.logs) }
  return { promises: withBase, evaluation: valueFromPromises(ctx, batch, ballot, withBase, verified) }
}

function omitsExecutedBatch({ journal }: SignerContext, { keys }: BatchSummary, value: Value): boolean {
  for (const executed of journal.executedAbove(keys, value.base))
    if (omitsBatch(value, executed, journal.logs)) return true
  return false
}
