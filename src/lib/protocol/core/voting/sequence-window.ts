/**
 * Limits which sequence numbers of a root signer this signer admits (protocol/shares.md, *The window*).
 * Missing numbers count like undecided batches, so all honest signers allow the same few numbers. If
 * each counted only what it holds, a Byzantine root signer could fill each one with other batches. They
 * would refuse one another's copies, and every such batch could later delay a write by a recovery.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { maxUnexecutedPerRoot } from '../../model/cluster-size-limits.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

/** An honest root signer skips numbers only after it has lost its store, so a skip is rarely excused. */
const SKIP_INTERVAL_MS = 600_000

/** The numbers of one root signer from which on missing ones count. */
interface Starts {
  latest: number
  /** Applies to the batches below the latest start, which must still be able to reach every signer. */
  previous: number
  movedAt: number
}

export class SequenceWindow {
  readonly #starts = new Map<number, Starts>()
  /** An undecided batch can have a certificate that this signer is too far behind to apply. */
  readonly #certified = new WeakSet<Batch>()
  /** The latest batch that was admitted although too many numbers were missing. */
  #exception: { batchId: Id; at: number } | undefined

  constructor(private readonly ctx: SignerContext) {}

  allows(batch: Batch): boolean {
    if (this.#isOff || this.#fits(batch, this.#missingBelow(batch))) return true
    // The first batch after an honest skip needs this exception. All root signers share it, or each
    // colluder could give every signer a private batch.
    return this.#isExceptionFree && this.#fits(batch, 0)
  }

  /** Must be called when a batch is admitted because `allows` has allowed it. */
  onAllowed(batch: Batch): void {
    if (this.#isOff || this.#fits(batch, this.#missingBelow(batch))) return
    this.#exception = { batchId: batch.id, at: this.ctx.now }
  }

  /**
   * Stops counting the numbers below a certified batch, if a whole window of them is missing. Either
   * this signer is behind, or the root signer has skipped them (LOSS-16).
   */
  onCertified(batch: Batch): void {
    const { manifest, now } = this.ctx
    const { initiator, sequence } = batch
    const starts = this.#startsFor(batch)
    this.#certified.add(batch)
    if (this.#missingIn(initiator, starts.latest, sequence) < manifest.window) return
    // A Byzantine root signer could otherwise hide further batches below each certified one.
    if (now < starts.movedAt + SKIP_INTERVAL_MS && this.#missingIn(initiator, starts.previous, starts.latest) > 0)
      return
    this.#starts.set(initiator, { latest: sequence, previous: starts.latest, movedAt: now })
  }

  /** A signer that is far behind lacks the numbers and certificates of honest root signers too. */
  get #isOff(): boolean {
    return !this.ctx.rules.missingNumbersCounted || this.ctx.upcalls.certificates.isFarBehind
  }

  get #isExceptionFree(): boolean {
    const { journal, now } = this.ctx
    if (!this.#exception) return true
    return journal.isExecuted(this.#exception.batchId) || now >= this.#exception.at + SKIP_INTERVAL_MS
  }

  #fits({ initiator, sequence }: Batch, missing: number): boolean {
    const { journal, manifest } = this.ctx
    const lowerAmong = (ids: Iterable<Id>): Batch[] =>
      [...ids]
        .flatMap((batchId) => journal.get(batchId)?.batch ?? [])
        .filter((other) => other.initiator === initiator && other.sequence <= sequence)
    const undecided = lowerAmong(journal.undecided)
    // Twice the window, because this signer may not have learned yet that some batches are decided.
    if (missing + undecided.filter((other) => !this.#certified.has(other)).length >= 2 * manifest.window) return false
    // Committed batches must not take the room that PROPOSE-14 has for the missing ones.
    return missing + undecided.length + lowerAmong(journal.waiting.keys()).length < maxUnexecutedPerRoot(manifest)
  }

  #missingBelow(batch: Batch): number {
    const { latest, previous } = this.#startsFor(batch)
    if (batch.sequence < previous) return Number.POSITIVE_INFINITY
    return this.#missingIn(batch.initiator, batch.sequence < latest ? previous : latest, batch.sequence)
  }

  /** Counts the numbers from `start` up to, but not including, `end` with which no batch has arrived. */
  #missingIn(root: number, start: number, end: number): number {
    const { journal } = this.ctx
    let missing = Math.max(0, end - Math.max(start, journal.nextSequence(root)))
    for (const [from, to] of journal.sequenceGaps(root))
      missing += Math.max(0, Math.min(to, end) - Math.max(from, start))
    return missing
  }

  #startsFor(batch: Batch): Starts {
    return getOrAdd(this.#starts, batch.initiator, () => ({
      latest: this.#firstStartFor(batch),
      previous: 0,
      movedAt: Number.NEGATIVE_INFINITY,
    }))
  }

  /** The starts are not durable, so this derives one from the journal and the first batch of a run. */
  #firstStartFor({ initiator, sequence }: Batch): number {
    const { journal, manifest } = this.ctx
    // A snapshot from other signers lacks the numbers of its batches (LOSS-38).
    if (journal.stateSyncedCount > journal.epochStartPosition) return Math.max(0, sequence - manifest.window)
    const next = journal.nextSequence(initiator)
    return this.#missingIn(initiator, 0, next) < manifest.window ? 0 : next
  }
}
