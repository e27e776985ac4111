/**
 * Limits which sequence numbers of a root signer this signer admits (protocol/shares.md, *The window*).
 * Missing numbers count like undecided batches, so all honest signers allow the same few numbers. If
 * each counted only what it holds, a Byzantine root signer could fill each one with other batches. They
 * would refuse one another's copies, and every such batch could later delay a write by a recovery.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { maxUnexecutedPerRoot, windowOf } from '../../model/cluster-size-limits.js'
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

/** A batch that was admitted although too many numbers were missing. */
interface Exception {
  batchId: Id
  sequence: number
  at: number
}

export class SequenceWindow {
  readonly #starts = new Map<number, Starts>()
  /** An undecided batch can have a certificate that this signer is too far behind to apply. */
  readonly #certified = new WeakSet<Batch>()
  /** By root signer. A shared one could be kept in use by an attacker, and keep out an honest skip for ever. */
  readonly #exceptions = new Map<number, Exception>()

  constructor(private readonly ctx: SignerContext) {}

  allows(batch: Batch): boolean {
    if (this.#isOff || this.#fits(batch, this.#missingBelow(batch))) return true
    const exception = this.#exceptionOf(batch.initiator)
    if (!exception) return this.#fits(batch, 0)
    // The first batches after an honest skip may reach each signer in another order. Unless the lowest
    // one passes everywhere, none of them may find a quorum.
    const distance = exception.sequence - batch.sequence
    return distance > 0 && distance < windowOf(this.ctx.manifest) && this.#fits(batch, 0)
  }

  /** Must be called when a batch is admitted because `allows` has allowed it. */
  onAllowed(batch: Batch): void {
    const { id: batchId, initiator, sequence } = batch
    if (this.#isOff || this.#fits(batch, this.#missingBelow(batch)) || this.#exceptionOf(initiator)) return
    this.#exceptions.set(initiator, { batchId, sequence, at: this.ctx.now })
  }

  /**
   * Stops counting the numbers below a certified batch, if a whole window of them is missing. Either
   * this signer is behind, or the root signer has skipped them (LOSS-16).
   */
  onCertified(batch: Batch): void {
    const { manifest, now } = this.ctx
    const { initiator, sequence } = batch
    const starts = this.#startsOf(initiator)
    this.#certified.add(batch)
    if (this.#missingIn(initiator, starts.latest, sequence) < manifest.window) return
    // A Byzantine root signer could otherwise hide further batches below each certified one.
    if (now < starts.movedAt + SKIP_INTERVAL_MS && this.#missingIn(initiator, starts.previous, starts.latest) > 0)
      return
    this.#starts.set(initiator, { latest: sequence, previous: starts.latest, movedAt: now })
  }

  /**
   * A signer that is far behind lacks numbers of honest root signers too. So does a snapshot from other
   * signers, and its numbers stay missing until the epoch ends (LOSS-38).
   */
  get #isOff(): boolean {
    const { journal, rules, upcalls } = this.ctx
    const lacksNumbers = upcalls.certificates.isFarBehind || journal.stateSyncedCount > journal.epochStartPosition
    return lacksNumbers || !rules.missingNumbersCounted
  }

  /** Returns a root signer's exception while it is in use. */
  #exceptionOf(root: number): Exception | undefined {
    const { journal, now } = this.ctx
    const exception = this.#exceptions.get(root)
    const isInUse = exception && !journal.isExecuted(exception.batchId) && now < exception.at + SKIP_INTERVAL_MS
    return isInUse ? exception : undefined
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
    const { latest, previous } = this.#startsOf(batch.initiator)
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

  /** The starts are not durable, so the first one of a run follows from the journal. */
  #startsOf(root: number): Starts {
    return getOrAdd(this.#starts, root, () => {
      const { journal, manifest } = this.ctx
      const next = journal.nextSequence(root)
      const latest = this.#missingIn(root, 0, next) < manifest.window ? 0 : next
      return { latest, previous: 0, movedAt: Number.NEGATIVE_INFINITY }
    })
  }
}
