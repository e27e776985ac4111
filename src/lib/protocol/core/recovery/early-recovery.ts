/**
 * Requests a ballot long before the recovery timeout for a batch that holds up other batches
 * (protocol/recovery.md, *Blocking batches*). The progress timeout of `ballots.ts` runs
 * independently, so liveness does not depend on this file or on its limits.
 */
import type { Id } from '../../../base/bytes.js'
import { rankOf } from '../../model/certificate.js'
import type { Batch } from '../../model/transaction.js'
import type { KnownBatch } from '../journal/batch-state.js'
import { rootHeardAt } from '../round/silent-root.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * A signer starts no early recovery while it takes part in this many recoveries. Half of them are
 * reserved for predecessors of committed batches, because any signer can claim the slow path.
 */
export const MAX_RECOVERIES = 8
/** The factor by which the wait grows with each ballot or repeated request. */
const BACKOFF = 4
/** How long a root signer stays distrusted, in recovery timeouts. */
const DISTRUST_TIMEOUTS = 4
/** How long commits are gathered before the waits are shortened, as a fraction of `hopTimeoutMs`. */
const SHORTENING_HOPS = 1 / 16

interface BallotControl {
  ballotOf(batchId: Id): number
  isRecovering(batchId: Id): boolean
  hasValidOrder(batchId: Id): boolean
  requestNextBallot(known: KnownBatch): void
}

export class EarlyRecovery {
  /** The undecided or missing batches that hold up others, and whether each is a predecessor. */
  readonly #blocking = new Map<Id, boolean>()
  /** When the current wait of each blocking batch began. */
  readonly #waitingSince = new Map<Id, number>()
  /** The number of early requests for each undecided batch that has had one. */
  readonly #requests = new Map<Id, number>()
  /** The batches whose wait is over, and for whose recovery there is no room yet. */
  readonly #queued = new Map<Id, KnownBatch>()
  /** For each root signer whose batch needed recovery, until when its batches get less time. */
  readonly #distrustedUntil = new Map<number, number>()
  /** The blocking batches whose wait began while their root signer was distrusted. */
  readonly #hurried = new Set<Id>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly ballots: BallotControl,
  ) {}

  onBlocking(batchId: Id, isPredecessor: boolean): void {
    const { journal, rules } = this.ctx
    if (!rules.shortWaits || journal.isDecided(batchId)) return
    const wasPredecessor = this.#blocking.get(batchId)
    this.#blocking.set(batchId, wasPredecessor || isPredecessor)
    if (wasPredecessor === undefined) this.restartWait(batchId, this.#idleSince(batchId))
    else if (isPredecessor) this.#scheduleQueue()
  }

  /** The clients of a dead root signer will send their transactions again, and wait for its batches. */
  onCoordinatorGone(batchId: Id): void {
    if (!this.ctx.manifest.hasLockRound) return
    this.onBlocking(batchId, false)
    this.restartWait(batchId)
  }

  /** The time for which its root signer has been silent counts towards a batch's first wait. */
  #idleSince(batchId: Id): number {
    const batch = this.ballots.ballotOf(batchId) === 0 ? this.ctx.journal.get(batchId)?.batch : undefined
    return (batch && rootHeardAt(this.ctx, batch)) ?? this.ctx.now
  }

  /** Starts the wait of a blocking batch again, because the batch has arrived or made progress. */
  restartWait(batchId: Id, since = this.ctx.now): void {
    const { journal } = this.ctx
    const known = this.#blocking.has(batchId) && journal.undecided.has(batchId) && journal.get(batchId)
    if (!known) return
    if (this.#isDistrusted(known.batch.initiator)) this.#hurried.add(batchId)
    this.#queued.delete(batchId)
    this.#waitingSince.set(batchId, since)
    this.#checkLater(known, since)
  }

  /** A root signer or coordinator can run into debt during its ballot, which shortens the wait. */
  #checkLater(known: KnownBatch, since: number): void {
    const { timers, now, options } = this.ctx
    const { batch } = known
    const dueAt = Math.max(now, since + this.#waitMs(batch))
    const at = options.rootShares ? Math.min(dueAt, now + Math.max(1, this.ctx.levelWaitMs(batch))) : dueAt
    timers.set(`early ${batch.id}`, at, () => this.#check(known, since))
  }

  /** The wait is computed again, because it grows when the signers become overloaded. */
  #check(known: KnownBatch, since: number): void {
    const { manifest, now, connected, options, timers } = this.ctx
    const { recoveryTimeoutMs } = manifest.timing
    const { id } = known.batch
    const waitMs = this.#waitMs(known.batch)
    if (waitMs >= recoveryTimeoutMs) return
    if (!this.ctx.maySign(known) || connected.size + 1 < manifest.quorum) {
      // Checks are frequent with shares, so a brief partition would leave the batch to TIMEOUT-1.
      if (options.rootShares && now < since + recoveryTimeoutMs)
        timers.set(`early ${id}`, now + Math.max(1, this.ctx.levelWaitMs(known.batch)), () => this.#check(known, since))
      return
    }
    if (now < since + waitMs) return this.#checkLater(known, since)
    this.#queued.set(id, known)
    this.#scheduleQueue()
  }

  /**
   * The wait of a conflict shrinks as its batches are committed (TIMEOUT-11). A root signer could
   * otherwise block all keys for the recovery timeout, with one abandoned batch that names them. The
   * shorter wait counts from now, because the signers have been busy with the other batches.
   */
  #shortenWaits(): void {
    const { journal, timers, now } = this.ctx
    for (const [id, since] of this.#waitingSince) {
      const known = journal.undecided.has(id) && !this.#queued.has(id) && journal.get(id)
      if (known) timers.setIfEarlier(`early ${id}`, now + this.#waitMs(known.batch), () => this.#check(known, since))
    }
  }

  /** The short delay gathers the batches whose waits end together. */
  #scheduleQueue(): void {
    const { timers, now } = this.ctx
    if (this.#queued.size > 0) timers.setIfEarlier('early queue', now + 1, () => this.#requestQueued())
  }

  /** The batches are taken in the order of their ids, so that all signers choose the same ones. */
  #requestQueued(): void {
    const { journal } = this.ctx
    const running = new Set(
      [...journal.undecided].filter((id) => this.#requests.has(id) || this.ballots.isRecovering(id)),
    )
    for (const [id, known] of [...this.#queued].sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (!running.has(id) && running.size >= MAX_RECOVERIES / (this.#blocking.get(id) ? 1 : 2)) continue
      running.add(id)
      this.#queued.delete(id)
      this.#requests.set(id, (this.#requests.get(id) ?? 0) + 1)
      this.ballots.requestNextBallot(known)
    }
  }

  #waitMs(batch: Batch): number {
    const { acceptDelayMs, manifest, options, now } = this.ctx
    const levelMs = this.ctx.levelWaitMs(batch)
    const ballot = this.ballots.ballotOf(batch.id)
    const tries = Math.max(ballot, this.#requests.get(batch.id) ?? 0)
    const coordinator = this.ctx.coordinatorOf(batch, ballot)
    const isInDebt = options.rootShares?.isInDebt(manifest, coordinator, now)
    // A ballot without its coordinator needs only the time in which a quorum requests it (TIMEOUT-3).
    // A debtor is skipped like that in ballot 1, because further debt would not deter it (DEBT-10).
    if (this.#isGone(coordinator) || (isInDebt && ballot === 1))
      return (levelMs / (ballot === 0 ? 4 : 2)) * BACKOFF ** (tries - ballot)
    if (tries === 0 && (isInDebt || this.#isDistrusted(batch.initiator)))
      return this.ballots.hasValidOrder(batch.id) ? levelMs + acceptDelayMs : levelMs / 2
    const levels = this.ctx.treeOf(batch).depthBelow(batch.initiator) + 2
    // The ballots of coordinators without a debt still get ever longer (DEBT-10).
    const backoffs = ballot > 0 && isInDebt ? tries - ballot : tries
    return Math.min((levels * levelMs + acceptDelayMs) * BACKOFF ** backoffs, manifest.timing.recoveryTimeoutMs)
  }

  /**
   * Whether a coordinator is known to be unreachable (TIMEOUT-16). With the ordinary backoff, three
   * dead coordinators in a row would block a key for half a minute.
   */
  #isGone(coordinator: number): boolean {
    const { manifest, connected, self } = this.ctx
    return manifest.hasLockRound && coordinator !== self && !connected.has(coordinator)
  }

  #isDistrusted(root: number): boolean {
    return this.ctx.now < (this.#distrustedUntil.get(root) ?? Number.NEGATIVE_INFINITY)
  }

  onBatchCommitted(batchId: Id): void {
    const { journal, manifest, timers, now } = this.ctx
    const wasBlocking = this.#blocking.delete(batchId)
    if (this.ctx.hasConflictWaits && this.#blocking.size > 0)
      timers.setIfEarlier('early shorten', now + SHORTENING_HOPS * manifest.timing.hopTimeoutMs, () =>
        this.#shortenWaits(),
      )
    if (!wasBlocking) return
    timers.clear(`early ${batchId}`)
    this.#queued.delete(batchId)
    this.#waitingSince.delete(batchId)
    this.#requests.delete(batchId)
    this.#scheduleQueue()
    const { batch, committed } = journal.get(batchId) ?? {}
    // The period is never extended or renewed by a recovery that the short wait has caused.
    if (this.#hurried.delete(batchId)) return
    if (batch && committed && rankOf(committed.certificate) > 0 && !this.#isDistrusted(batch.initiator))
      this.#distrustedUntil.set(batch.initiator, now + DISTRUST_TIMEOUTS * manifest.timing.recoveryTimeoutMs)
  }
}
