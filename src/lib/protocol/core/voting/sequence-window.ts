/**
 * Limits which sequence numbers of a root signer this signer admits (protocol/shares.md, *The window*).
 * Missing numbers count like undecided batches, so all honest signers allow the same few numbers. If
 * each counted only what it holds, a Byzantine root signer could fill each one with other batches. They
 * would refuse one another's copies, and every such batch could later delay a write by a recovery.
 *
 * A root signer gets no exception for skipped numbers, because it could use one at each honest signer.
 * An honest one skips numbers only after a loss of its store, and then has the epoch ended (LOSS-36).
 */
import type { Id } from '../../../base/bytes.js'
import { maxUnexecutedPerRoot } from '../../model/cluster-size-limits.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

export class SequenceWindow {
  /** An undecided batch can have a certificate that this signer is too far behind to apply. */
  readonly #certified = new WeakSet<Batch>()

  constructor(private readonly ctx: SignerContext) {}

  onCertified(batch: Batch): void {
    this.#certified.add(batch)
  }

  allows({ initiator, sequence }: Batch): boolean {
    if (this.#isOff) return true
    const { journal, manifest } = this.ctx
    const missing = this.#missingBelow(initiator, sequence)
    // If only lower numbers counted for a repeated one, a root signer could use all its numbers again, downwards.
    const isRepeated = this.#missingBelow(initiator, sequence + 1) === missing
    const countedAmong = (ids: Iterable<Id>): Batch[] =>
      [...ids]
        .flatMap((batchId) => journal.get(batchId)?.batch ?? [])
        .filter((other) => other.initiator === initiator && (isRepeated || other.sequence < sequence))
    const undecided = countedAmong(journal.undecided)
    // Twice the window, because this signer may not have learned yet that some batches are decided.
    if (missing + undecided.filter((other) => !this.#certified.has(other)).length >= 2 * manifest.window) return false
    // Committed batches must not take the room that PROPOSE-14 has for the missing ones.
    return missing + undecided.length + countedAmong(journal.waiting.keys()).length < maxUnexecutedPerRoot(manifest)
  }

  /**
   * A signer that has been away lacks numbers of honest root signers too. So does a snapshot from other
   * signers, and its numbers stay missing until the epoch ends (LOSS-38).
   */
  get #isOff(): boolean {
    const { journal, rules, upcalls } = this.ctx
    const lacksNumbers = !upcalls.certificates.hasCaughtUp || journal.stateSyncedCount > journal.epochStartPosition
    return lacksNumbers || !rules.missingNumbersCounted
  }

  /** Counts the numbers below `end` with which no batch has arrived. */
  #missingBelow(root: number, end: number): number {
    const { journal } = this.ctx
    let missing = Math.max(0, end - journal.nextSequence(root))
    for (const [from, to] of journal.sequenceGaps(root)) missing += Math.max(0, Math.min(to, end) - from)
    return missing
  }
}
