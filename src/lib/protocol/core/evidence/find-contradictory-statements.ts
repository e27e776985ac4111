/**
 * Searches the signed statements (votes, accepts, promises and ORDER messages) that this signer has
 * observed for any that contradict a given statement (protocol/evidence.md). Signatures are
 * verified later, in `evidence-verifier.ts`.
 */
import { overlaps } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import { deniesAccept, findVoteContradiction } from '../../model/evidence.js'
import type { StatementDigest } from '../../model/evidence-gossip-messages.js'
import type { Batch } from '../../model/transaction.js'
import type { Journal } from '../journal/journal.js'
import type { BatchObservations, Observation, ObservationCache } from './signed-statement-cache.js'
import type { Statement } from './statement-parsing.js'

/**
 * Whether two statements about one batch contradict each other, so that no honest signer signs
 * both.
 */
export function contradict(one: Statement | StatementDigest, other: Statement | StatementDigest): boolean {
  if (one.type === 'accept' && other.type === 'promise')
    return one.ballot < other.ballot && deniesAccept(other.accepted, one.ballot, one.valueDigest)
  if (one.type === 'promise') return other.type === 'accept' && contradict(other, one)
  if (one.type === 'vote') return other.type === 'vote' && one.digest !== other.digest
  return one.type === other.type && one.ballot === other.ballot && one.valueDigest !== other.valueDigest
}

/**
 * Yields the observed statements that contradict the given statement, concern the same batch, and
 * were signed by at least one of the given signers.
 */
export function* findContradictions(
  { statements }: BatchObservations,
  statement: Statement | StatementDigest,
  signers: Uint8Array,
): Generator<Observation> {
  for (const other of statements.values()) {
    if (!contradict(statement, other.statement)) continue
    for (const held of other.held) if (overlaps(held.signers, signers)) yield held
  }
}

/**
 * The maximum number of log entries that are scanned to find the conflicting batches executed since
 * a vote was cast. An honest signer's vote is never further behind the log than this.
 */
const MAX_SCANNED_HEIGHTS = 4096

/**
 * Returns the batches that conflict with this batch and that the voter may not have executed when
 * it voted. Only votes on those batches can contradict the vote on this batch. The result holds the
 * conflicting batches that are still unexecuted locally, and those that lie beyond the log heights
 * stated in the vote.
 */
export function conflictingBatchesOf(
  journal: Journal,
  { id, keys }: Pick<Batch, 'id' | 'keys'>,
  { heights }: ArrivalView,
): Set<Id> {
  const conflicting = new Set(journal.pendingOn(keys))
  for (const above of journal.logs.above(keys, heights, MAX_SCANNED_HEIGHTS)) conflicting.add(above)
  conflicting.delete(id)
  return conflicting
}

/**
 * Given a vote on a batch, yields the same signers' votes on other batches that contradict it.
 * `view` is the content of the given vote: the conflicting batches that the voters received
 * earlier.
 */
export function* findContradictoryVotes(
  { memory, journal }: { memory: ObservationCache; journal: Journal },
  batch: Batch,
  view: ArrivalView,
  signers: Uint8Array,
  conflicting: ReadonlySet<Id> = conflictingBatchesOf(journal, batch, view),
): Generator<{ other: Batch; held: Observation }> {
  for (const otherId of conflicting) {
    const isBefore = view.pending.includes(otherId)
    for (const { statement, held: parts } of memory.get(otherId)?.statements.values() ?? []) {
      if (statement.type !== 'vote') continue
      const held = parts.filter((one) => overlaps(one.signers, signers))
      // A signer's votes on batches A and B are consistent if exactly one of the two votes lists
      // the other batch as having arrived earlier. This is the usual case when many batches share a
      // key.
      if (held.length === 0 || isBefore !== statement.view.pending.includes(batch.id)) continue
      const summary = journal.summaryOf(otherId)
      if (
        !summary ||
        !findVoteContradiction(journal.manifest, { batch, view }, { batch: summary, view: statement.view })
      )
        continue
      // Load the full batch, possibly from disk, only once a contradiction has been found.
      const other = journal.get(otherId)?.batch
      if (other) for (const one of held) yield { other, held: one }
    }
  }
}
