/**
 * Takes part in the ballots of batches that this signer has committed (protocol/guard.md, GUARD-28
 * and GUARD-29). A signer that saw a NOTICE before the certificate holds it only as provisional. If
 * too few signers report the value as final, it needs another ballot, and so a quorum that
 * responds.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { AssistanceRules } from '../finality-interface.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Ballots } from '../recovery/ballots.js'
import type { SignerContext } from '../shared-signer-state.js'

/** How long the recovery state of a committed batch is kept, in recovery timeouts. */
const RETENTION_TIMEOUTS = 32

/** The help that this signer has given with one batch. */
interface Help {
  /** The signers that requested a ballot and were then sent the final certificate. */
  readonly notified: Set<number>
  /** The number of ballots that this signer has requested, and the earliest time for the next. */
  requests: number
  nextAt: number
}

export class Assistance implements AssistanceRules {
  readonly #help = new Map<Id, Help>()
  /** When the recovery state of each committed batch expires, earliest first. */
  readonly #retainedUntil = new Map<Id, number>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly ballots: Ballots,
    private readonly onExpired: (batchId: Id) => void,
  ) {}

  retain(batchId: Id): void {
    const { timers, now, manifest } = this.ctx
    this.#retainedUntil.delete(batchId)
    this.#retainedUntil.set(batchId, now + RETENTION_TIMEOUTS * manifest.timing.recoveryTimeoutMs)
    if (!timers.has('forget')) this.#discardExpired()
  }

  /**
   * A signer that has committed the batch has no timer that repeats its request. A sender that has
   * missed that request could lack a quorum for ever, and never leave its ballot (TIMEOUT-3).
   */
  repeatRequest(to: number, { batch, committed }: KnownBatch, ballot: number): void {
    const own = committed && this.ballots.ownTimeoutOf(batch.id)
    if (own && own.ballot > ballot && to !== this.ctx.self)
      this.ctx.send(to, { type: 'timeout', batchId: batch.id, ...own })
  }

  /**
   * Joins a signer that still needs a ballot after it was sent the certificate. Any Byzantine
   * signer can claim that, and every ballot creates work for all signers. The help therefore
   * advances by one ballot at a time, with exponential backoff.
   */
  onRequest(from: number, known: KnownBatch, ballot: number, hasJoined: boolean): void {
    const { batch, committed } = known
    if (!committed) return
    const { notified, nextAt } = this.#helpWith(batch.id)
    if (
      !hasJoined &&
      notified.has(from) &&
      this.ctx.now >= nextAt &&
      ballot >= this.ballots.requestedBallotOf(batch.id)
    )
      this.ballots.requestBallot(known, Math.min(ballot, this.ballots.ballotOf(batch.id) + 1))
    notified.add(from)
  }

  onOwnRequest(batchId: Id): void {
    const help = this.#helpWith(batchId)
    help.nextAt = this.ctx.now + this.ctx.manifest.timing.recoveryTimeoutMs * 2 ** Math.min(help.requests++, 4)
  }

  #helpWith(batchId: Id): Help {
    return getOrAdd(this.#help, batchId, () => ({ notified: new Set(), requests: 0, nextAt: Number.NEGATIVE_INFINITY }))
  }

  /** All batches share one timer, because there may be thousands of them. */
  #discardExpired(): void {
    const { timers, now, manifest } = this.ctx
    for (const [batchId, until] of this.#retainedUntil) {
      if (until > now)
        return timers.set('forget', Math.max(until, now + manifest.timing.recoveryTimeoutMs), () =>
          this.#discardExpired(),
        )
      this.#retainedUntil.delete(batchId)
      this.#help.delete(batchId)
      this.ballots.discard(batchId)
      this.onExpired(batchId)
    }
  }
}
