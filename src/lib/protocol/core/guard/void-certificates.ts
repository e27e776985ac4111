/**
 * Finds the fast certificates that a conflicting decision overrides (protocol/guard.md, GUARD-16).
 *
 * Byzantine signers can hide a fast certificate for a batch B until a conflicting batch W has a
 * slow one, and neither lists the other. Committing both would leave them unordered. No honest
 * signer objected to W, so none held B as final. The certificate for B is *void*, and B is decided
 * again.
 */
import type { Id } from '../../../base/bytes.js'
import type { Batch } from '../../model/transaction.js'
import { isBaseBeyond, omitsBatch, type Value } from '../../model/vote-tally.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Returns the final certificate of a batch, or else its provisional one unless that is void. */
export function bindingOf(ctx: SignerContext, known: KnownBatch): Decision | undefined {
  const { committed, provisional } = known
  return committed ?? (provisional && batchesVoiding(ctx, known, provisional).next().done ? provisional : undefined)
}

export function* batchesVoiding(
  { journal, rules }: SignerContext,
  { batch }: KnownBatch,
  { certificate, value }: Decision,
): Generator<Id> {
  if (certificate.type !== 'fast' || !rules.fastIsVoid) return
  for (const named of conflictsOf(journal, batch, value)) {
    const other = journal.get(named)
    const pruned = journal.prunedBatchOf(named)
    // A pruned conflicting batch has already been executed, so it cannot have this batch as a
    // predecessor. If the type of its certificate is unknown, assume the slow path: had both
    // batches been certified on the fast path, one of them would list the other as a predecessor.
    if (pruned && pruned.isFast !== true && omitsBatch(value, named, journal.logs)) yield named
    const held = other?.committed ?? other?.provisional
    if (held?.certificate.type !== 'slow' || isBaseBeyond(held.value, value, batch.keys, journal.logs)) continue
    if (omitsBatch(held.value, batch.id, journal.logs) && omitsBatch(value, named, journal.logs)) yield named
  }
}

/**
 * Yields the batches of the same epoch that conflict with this batch. Executed batches up to the
 * log positions in `value.base` are skipped, because the value already orders them before this
 * batch. Batches of other epochs are skipped too, because epochs are executed one after another.
 * So are fences, which quorum intersection alone orders against every batch.
 */
export function* conflictsOf(journal: Journal, { id: batchId, epoch, keys }: Batch, value: Value): Iterable<Id> {
  // In the first epoch, skip looking up each batch's epoch, because that may require a disk read.
  const isFirstEpoch = journal.epochs.reconfigurations.length === 0
  const counts = (named: Id) =>
    named !== batchId &&
    !journal.fences.includes(named) &&
    (isFirstEpoch || (journal.get(named)?.batch.epoch ?? epoch) === epoch)
  for (const named of journal.pendingOn(keys)) if (counts(named)) yield named
  for (const named of journal.executedAbove(keys, value.base)) if (counts(named)) yield named
}
