/**
 * Starts garbage-collection epochs without an operator (protocol/retention.md). When one is due,
 * the signers take turns to request approvals of a cut-off time, and the first that has a quorum
 * submits the reconfiguration. Approvals never contradict each other, so nothing here is durable.
 * In a cluster without retention, this component acts only after a signer has lost its records.
 */
import { bitmapOf } from '../../../base/bitmap.js'
import { CLOCK_PROBATION_MS } from '../../model/clock-jumps.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { validateSignatures } from '../../model/manifest.js'
import type { MessageOf } from '../../model/message.js'
import { approvalDigest, makeReconfigurationTransaction, manifestAfter } from '../../model/reconfiguration.js'
import type { RenewalReason } from '../../model/renewal-allowance.js'
import { clockMarginSeconds, cutOffAt, renewalDueAt } from '../../model/retention.js'
import type { BatchProposer } from '../batching/batch-proposer.js'
import { EARLY_CUT_OFF_SLACK_SECONDS, earlyCutOff, nextRenewalAt } from '../journal/next-garbage-collection-time.js'
import type { SignerContext } from '../shared-signer-state.js'
import { END_EPOCH, END_EPOCH_AFTER_LOSS, RenewalAfterLoss } from './renewal-after-loss.js'

/** A reconfiguration is identified by its epoch, so it needs no random nonce. */
const NONCE = Uint8Array.of(0)

/** This signer's request for approvals of one cut-off time. */
interface Attempt {
  time: number
  /** The time on the events' clock at which the signer gives up and tries a later cut-off time. */
  until: number
  /** The signers that have responded. Each is heard once, so invalid responses cost little. */
  responded: Set<number>
  approvals: Map<number, Uint8Array>
}

export class AutomaticRenewal {
  #attempt: Attempt | undefined
  /** When this signer started or entered the epoch, on the events' clock. */
  #startedAt: number | undefined
  /** Since when a garbage-collection epoch has been due, on the events' clock. */
  #dueSince: number | undefined
  /** Until when this signer leaves the garbage-collection epoch to another that has asked. */
  #yieldsUntil = Number.NEGATIVE_INFINITY
  /** The signers to which this signer has yielded. It yields once to each in an epoch. */
  readonly #yieldedTo = new Set<number>()
  /** Alternates with each failed attempt, because only a due cut-off time needs right clocks. */
  #isLossFirst = false
  readonly #afterLoss: RenewalAfterLoss

  constructor(
    private readonly ctx: SignerContext,
    private readonly proposer: BatchProposer,
  ) {
    this.#afterLoss = new RenewalAfterLoss(ctx)
  }

  /** Requests approvals if it is this signer's turn, and checks again periodically. */
  poll(): void {
    const { manifest, timers, now, connected } = this.ctx
    const { retentionSeconds, timing, quorum } = manifest
    if (retentionSeconds === undefined && !this.#afterLoss.isWanted) return
    this.#startedAt ??= now
    timers.set('renewal', now + timing.hopTimeoutMs, () => this.poll())
    this.#afterLoss.ask()
    if (this.#attempt && now >= this.#attempt.until) {
      this.#attempt = undefined
      this.#isLossFirst = !this.#isLossFirst
    }
    const early = this.ctx.options.earlyRenewal?.isWanted() ? this.#earlyCutOff : undefined
    const afterLoss = this.#cutOffAfterLoss
    const time = (this.#isLossFirst ? afterLoss : undefined) ?? early ?? this.#dueCutOff ?? afterLoss
    if (time === undefined || connected.size + 1 < quorum) {
      this.#dueSince = undefined
      return
    }
    this.#dueSince ??= now
    // A signer with waiting clients does not wait for its turn, because other signers may be idle.
    const isUrgent = early !== undefined || this.proposer.awaitsRenewal
    const isBefore = (other: number) => this.#isAhead(other) && !this.#afterLoss.isWantedBy(other)
    const ahead = isUrgent ? 0 : [...connected].filter(isBefore).length
    if (now < Math.max(this.#yieldsUntil, this.#dueSince + ahead * this.#turnMs)) return
    this.#attempt ??= { time, until: now + this.#turnMs, responded: new Set(), approvals: new Map() }
    const request = { type: 'renewal-request', epoch: manifest.epoch, time: this.#attempt.time } as const
    for (const signer of [this.ctx.self, ...connected])
      if (!this.#attempt.responded.has(signer)) this.ctx.send(signer, request)
  }

  /** Polls at once if a transaction waits for the next epoch and no request is in flight. */
  hurry(): void {
    if (!this.#attempt && this.proposer.awaitsRenewal) this.poll()
  }

  /** Approves a cut-off time if this signer's own clock allows it, or if a loss calls for it. */
  onRequest(from: number, { epoch, time }: MessageOf<'renewal-request'>): void {
    const { manifest, journal, isNonVoting, self, now } = this.ctx
    if (epoch !== manifest.epoch) return
    if (time === END_EPOCH) return this.#onAskedToEnd(from, 'any')
    if (time === END_EPOCH_AFTER_LOSS) return this.#onAskedToEnd(from, 'loss')
    const isAfterLoss = time === journal.epochs.renewedAt && this.#afterLoss.isWanted
    const isEarly = !isAfterLoss && !this.#isAcceptable(time)
    // Approvals contradict nothing, so the signer that waits for the epoch gives one too.
    if (isNonVoting && !(isAfterLoss && journal.isSuspended)) return
    if (isEarly && !this.#isAcceptableEarly(time)) return
    if (!this.ctx.passesRateLimit('renewal', from, manifest.timing.hopTimeoutMs / 2)) return
    if (isEarly && !this.ctx.options.earlyRenewal?.isUseful(time)) return
    this.ctx.send(from, { type: 'renewal-approval', epoch, time, signature: this.ctx.sign(this.#digestOf(time)) })
    // Of two signers that ask at the same time, only the one whose turn comes first continues.
    if (from === self || (this.#attempt && !this.#isAhead(from))) return
    if (this.#yieldedTo.has(from) && this.ctx.rules.yieldsOnce) return
    this.#yieldedTo.add(from)
    this.#yieldsUntil = now + this.#turnMs
    this.#attempt = undefined
  }

  #onAskedToEnd(from: number, reason: RenewalReason): void {
    const wasWanted = this.#afterLoss.isWanted
    this.#afterLoss.onAsked(from, reason)
    if (!wasWanted && this.#afterLoss.isWanted) this.poll()
  }

  /** Counts an approval, and submits the reconfiguration when a quorum has approved. */
  onApproval(from: number, { epoch, time, signature }: MessageOf<'renewal-approval'>): void {
    const { crypto, manifest } = this.ctx
    const attempt = this.#attempt
    if (epoch !== manifest.epoch || attempt?.time !== time || attempt.responded.has(from)) return
    attempt.responded.add(from)
    const entries = [{ message: this.#digestOf(time), signers: bitmapOf(manifest.n, [from]) }]
    if (validateSignatures(crypto, manifest, { entries, signature }) !== undefined)
      return this.ctx.suspect(from, 'invalid-approval', 'an invalid approval of a garbage-collection epoch')
    if (attempt.approvals.set(from, signature).size < manifest.quorum) return
    this.#attempt = undefined
    const step = { type: 'renew', time } as const
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, attempt.approvals, NONCE, 2)
    if (transaction && !this.#isReconfiguring) this.proposer.submitOwn(transaction)
  }

  /** How long one signer may try before the next one does. */
  get #turnMs(): number {
    return this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /** Whether a signer's turn comes before this signer's. The order rotates with each epoch. */
  #isAhead(signer: number): boolean {
    const { epoch, n } = this.ctx.manifest
    return (signer + epoch) % n < (this.ctx.self + epoch) % n
  }

  get #dueCutOff(): number | undefined {
    const { manifest, time } = this.ctx
    const { retentionSeconds } = manifest
    const isDue = retentionSeconds !== undefined && this.#isDue(retentionSeconds)
    return isDue ? cutOffAt(retentionSeconds, time) : undefined
  }

  /** The epoch after a loss keeps the cut-off time, so it needs no clock and expires nothing. */
  get #cutOffAfterLoss(): number | undefined {
    const { journal, isNonVoting } = this.ctx
    return this.#afterLoss.isWanted && !isNonVoting && !this.#isReconfiguring ? journal.epochs.renewedAt : undefined
  }

  #isDue(retentionSeconds: number): boolean {
    const { journal, isNonVoting } = this.ctx
    if (isNonVoting || this.ctx.time < renewalDueAt(retentionSeconds, journal.epochs.renewedAt)) return false
    const isScheduled = nextRenewalAt(journal) !== undefined && this.#trustsClock(retentionSeconds)
    return (isScheduled || this.#isAwaited) && !this.#isReconfiguring
  }

  /** Whether a transaction waits for the epoch. Its expiry shows that its client has this time. */
  get #isAwaited(): boolean {
    const { ctx, proposer } = this
    if (!proposer.awaitsRenewal) return false
    if (!ctx.isClockOnProbation) return true
    const pooled = Array.from(ctx.upcalls.pool?.arrivals ?? [], ({ transaction }) => transaction)
    // A deferred transaction shows nothing, because its expiry can be years ahead (CLOCK-12).
    return [...proposer.queued, ...pooled].some(({ expiry }) => expiry !== null && expiry >= ctx.time)
  }

  /** Whether the clock has run long enough since a jump or the start to set a cut-off time. */
  #trustsClock(retentionSeconds: number): boolean {
    const { isClockOnProbation, journal, now } = this.ctx
    const waitMs = Math.min(1000 * clockMarginSeconds(retentionSeconds), CLOCK_PROBATION_MS)
    return !isClockOnProbation && (journal.epochs.renewedAt === 0 || now >= (this.#startedAt ?? now) + waitMs)
  }

  /** Whether some reconfiguration of this epoch is queued, in flight or executed. */
  get #isReconfiguring(): boolean {
    return this.proposer.isEpochEnding || this.proposer.waiting.some(({ deps }) => isReconfiguration(deps))
  }

  #isAcceptable(cutOff: number): boolean {
    const { manifest, journal, rules } = this.ctx
    const { retentionSeconds } = manifest
    if (retentionSeconds === undefined) return false
    const [own, margin] = [cutOffAt(retentionSeconds, this.ctx.time), clockMarginSeconds(retentionSeconds)]
    return (
      (cutOff <= own + margin || !rules.cutOffPassed) &&
      (cutOff >= own - margin || !rules.cutOffRecent) &&
      (cutOff >= journal.epochs.renewedAt + retentionSeconds || !rules.cutOffsApart)
    )
  }

  get #earlyCutOff(): number | undefined {
    const { journal, time, isNonVoting, isClockOnProbation } = this.ctx
    return isNonVoting || isClockOnProbation || this.#isReconfiguring ? undefined : earlyCutOff(journal, time)
  }

  #isAcceptableEarly(cutOff: number): boolean {
    const { manifest, journal, options } = this.ctx
    const own = options.earlyRenewal && this.#earlyCutOff
    if (own === undefined || manifest.retentionSeconds === undefined) return false
    const margin = clockMarginSeconds(manifest.retentionSeconds)
    return (
      cutOff <= own + EARLY_CUT_OFF_SLACK_SECONDS &&
      cutOff >= Math.max(own - margin / 2, journal.epochs.renewedAt + margin)
    )
  }

  #digestOf(time: number): Uint8Array {
    const { manifest } = this.ctx
    const step = { type: 'renew', time } as const
    return approvalDigest(manifest, manifestAfter(manifest, step), step, 2)
  }
}
