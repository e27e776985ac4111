/**
 * Verifies a snapshot that a node has downloaded but does not trust yet. The node executes the
 * batches after the snapshot on a trial, and compares the trial's state with signed state digests,
 * until more signers than can be Byzantine have confirmed it.
 *
 * Signers under load are rarely at the same point of the order. Each signer therefore reports its
 * own point, and the node advances to these points in turn: it executes exactly the batches that
 * the signer had executed, holds back all others, and compares digests.
 */
import { backoffMs } from '../../base/backoff.js'
import type { Id } from '../../base/bytes.js'
import type { Effect, Event, ExecutedBatch } from '../core/events-and-effects.js'
import { canVouchForHandover } from '../core/journal/handover.js'
import type { NodeContext } from '../core/node-context.js'
import type { Learner } from '../following/learner.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { MessageOf } from '../model/message.js'
import { type StateStatement, stateDigest } from '../model/signed-statement-digests.js'

export interface TrialDigests extends StateStatement {
  epochsDigest: Id
}

/** A STATE message, with the digest from the preceding STATE-EPOCHS. */
type StateResponse = MessageOf<'state'> & { epochsDigest: Id }
type ReportedDigests = Omit<StateResponse, 'type' | 'from' | 'ids'>

/** A downloaded snapshot that runs apart from the node's own state, and that no reader sees. */
export interface Trial {
  readonly learner: Pick<Learner, 'journal' | 'beyondReach' | 'distrusted' | 'reportedCounts' | 'wakeAt'>
  /** Passes an event to the learner. Returns its effects, except for records. */
  step(event: Event): Effect[]
  /** Queues a batch that the learner has ordered. */
  execute(executed: ExecutedBatch): void
  /** Returns the digests after all queued batches, or undefined while some are being executed. */
  digests(): TrialDigests | undefined
}

export interface SnapshotVerificationOptions {
  ctx: NodeContext
  trial: Trial
  /** How many batches the snapshot contains. */
  executed: number
  /** The signer that made the snapshot. */
  provider: number
  /** How many signers must confirm the snapshot; its provider counts as one. */
  needed: number
  /** How many the node's operator requires, even where fewer than `needed` would do. */
  confirm: number
  /** Whether these signers are enough witnesses in the snapshot's epoch, or in the one before. */
  includesHonestSigner: (signers: readonly number[]) => boolean
  /** How many signers must have executed a batch before the trial does. */
  witnesses: number
  /** Returns the linked signers. */
  signers: () => Iterable<number>
  /** If the node is a signer, returns the other signers to which it has no link. */
  absent: () => number[]
  /** Returns the link key of a signer, or empty bytes if it has left the signer set. */
  linkKeyOf: (signer: number) => Uint8Array
  /** Called when enough signers have confirmed the state that the state machine has reached. */
  confirmed: (signers: readonly number[]) => void
  /** Called when the snapshot cannot be verified. */
  failed: (reason: string) => void
  /** Called when the snapshot may be true, but is outdated or lacks an early batch of the others. */
  unusable: () => void
}

/**
 * A point of the order that a signer reported, and the batches that the node must still execute to
 * reach it.
 */
interface Target {
  signer: number
  missing: Set<Id>
  /** The position at which the signer's list begins. */
  from: number
  chosenAt: number
  /**
   * The signer's signed state digests at that point. Undefined if the signer had executed more
   * batches than it could list, so that this target is only an intermediate step.
   */
  statement: ReportedDigests | undefined
}

/**
 * How many batch ids before the snapshot's point the node also requests. Signers may execute
 * independent batches in different orders, and this bounds the difference that a snapshot may have.
 */
export const LOOKBACK = { batches: 2048 }
/**
 * In milliseconds: how long the node waits for a response before it asks the same signer again, and
 * how long it waits for the batches up to a signer's point.
 */
const RESPONSE_TIMEOUT_MS = 60_000
export const TARGET_MS = 30_000
/** What each point that gave no verdict adds to the pause of its signer, for each Byzantine signer. */
const PAUSE_STEP_MS = 2_000
/**
 * The delay between requests for state digests, in milliseconds. It doubles up to the maximum while
 * there is no progress.
 */
const RETRY_MS = { first: 500, max: 8_000 }
/** The longest delay before the node asks a signer that was behind again. */
const BEHIND_RETRY_MS = 4_000
/** How often the node checks whether the trial has executed up to a target, in milliseconds. */
const POLL_MS = 10
/** The memory for batches that are held back, and what a transaction adds to its own size. */
const MAX_HELD_BYTES = 64 * 1024 * 1024
const TRANSACTION_OVERHEAD_BYTES = 512

export class SnapshotVerification {
  readonly #options: SnapshotVerificationOptions
  readonly #verdictsBySigner = {
    confirmed: new Set<number>(),
    contradicted: new Set<number>(),
    unsound: new Set<number>(),
  }
  /** For each signer that has reported other digests for the same batches, the number of these. */
  readonly #differedAt = new Map<number, number>()
  readonly #requestedAt = new Map<number, number>()
  readonly #responses = new Map<number, StateResponse>()
  /** The signers whose latest point, when it arrived, lacked a batch that the trial had executed. */
  readonly #behind = new Set<number>()
  /** For each signer, how many of its points gave no verdict, and until when no other is followed. */
  readonly #pauses = new Map<number, { count: number; until: number }>()
  /** The batches that each signer has listed as executed in its latest response. */
  readonly #listed = new Map<number, ReadonlySet<Id>>()
  /** For each signer, the position in its log up to which the trial has applied what it listed. */
  readonly #cursors = new Map<number, number>()
  /**
   * Batches that the learner has ordered but that are not applied yet, in order, and their keys.
   */
  readonly #held = new Map<Id, ExecutedBatch>()
  #heldKeys = new Set<string>()
  /** Batches that were applied since the snapshot. */
  readonly #applied = new Set<Id>()
  /** When each signer last lost its link during the verification. */
  readonly #disconnectedAt = new Map<number, number>()
  /** How many batches the trial had executed when it last waited in vain for a target. */
  #stalledAt: number | undefined
  #heldBytes = 0
  #target: Target | undefined
  #retries = 0
  #isFinished = false

  constructor(options: SnapshotVerificationOptions) {
    this.#options = options
    this.#verdictsBySigner.confirmed.add(options.provider)
  }

  start(): void {
    this.#decide()
    this.advance()
  }

  /** The number of batches that the state machine has executed, including those in the snapshot. */
  get executed(): number {
    return this.#options.executed + this.#applied.size
  }

  /** The signers that have confirmed the state which follows from the snapshot. */
  get confirmed(): readonly number[] {
    return [...this.#verdictsBySigner.confirmed].sort((a, b) => a - b)
  }

  get contradicted(): readonly number[] {
    return [...this.#verdictsBySigner.contradicted].sort((a, b) => a - b)
  }

  /** Stops the verification without a result. */
  stop(): void {
    this.#isFinished = true
    for (const name of ['target', 'again', 'witnesses', 'behind']) this.#options.ctx.timers.clear(name)
  }

  /**
   * Handles a batch that the learner has ordered: applies it if the current target needs it, and
   * holds it otherwise.
   */
  onBatchOrdered(executed: ExecutedBatch): void {
    if (this.#isFinished) return
    const endsEpoch = isReconfiguration(executed.batch.keys)
    if (!endsEpoch && this.#target?.missing.has(executed.batch.id)) this.#tryApply(executed)
    else this.#hold(executed)
    // Statements of an epoch that has ended are useless, so nothing is held back for them.
    if (endsEpoch || this.#heldBytes > MAX_HELD_BYTES) this.#applyAllHeld(endsEpoch)
    this.advance()
  }

  #applyAllHeld(endsEpoch: boolean): void {
    this.#finishTarget(() => {})
    if (this.#isFinished) return
    for (const executed of this.#takeHeld())
      if (endsEpoch || this.#hasWitnesses(executed)) this.#apply(executed)
      else this.#hold(executed)
    this.#retries = 0
  }

  /** SNAP-29. The learner has checked a batch with keys, by the heads of their logs. */
  #hasWitnesses({ batch }: ExecutedBatch): boolean {
    if (batch.keys.length > 0) return true
    return [...this.#listed.values()].filter((ids) => ids.has(batch.id)).length >= this.#options.witnesses
  }

  /** Requests new lists, also from signers that have a verdict, and then tries again. */
  #awaitWitnesses(): void {
    const { ctx, signers } = this.#options
    if (ctx.timers.has('witnesses')) return
    this.#requestStates(signers())
    ctx.timers.set('witnesses', ctx.now + RETRY_MS.first, () => {
      this.#applyUpToTarget()
      this.advance()
    })
  }

  #takeHeld(): ExecutedBatch[] {
    const held = [...this.#held.values()]
    this.#held.clear()
    this.#heldKeys = new Set()
    this.#heldBytes = 0
    return held
  }

  /** Whether so many signers are reachable that they could confirm the snapshot. */
  get hasEnoughSigners(): boolean {
    return this.#areEnough([...new Set([...this.#options.signers(), ...this.confirmed])])
  }

  /** Whether enough signers are reachable only with those that are behind the trial. */
  get isTooFarAhead(): boolean {
    const others = [...this.#options.signers()].filter((signer) => !this.#behind.has(signer))
    return this.hasEnoughSigners && !this.#areEnough([...new Set([...others, ...this.confirmed])])
  }

  /** SNAP-18 and SNAP-28. */
  #areEnough(signers: readonly number[]): boolean {
    const { needed, confirm, trial, includesHonestSigner } = this.#options
    if (signers.length >= needed) return true
    return (
      signers.length >= confirm && canVouchForHandover(trial.learner.journal, signers) && includesHonestSigner(signers)
    )
  }

  disconnected(signer: number): void {
    this.#disconnectedAt.set(signer, this.#options.ctx.now)
    this.#requestedAt.delete(signer)
    this.#responses.delete(signer)
    // The signer may return with the order of a snapshot.
    this.#cursors.delete(signer)
  }

  /** Handles a signer's signed statement of its state digests. */
  onState(from: number, message: StateResponse): void {
    if (this.#isFinished || !this.#requestedAt.delete(from)) return
    this.#listed.set(from, new Set(message.ids))
    const unapplied = message.ids.findIndex((batchId) => !this.#isApplied(batchId))
    this.#cursors.set(from, message.from + (unapplied < 0 ? message.ids.length : unapplied))
    this.#responses.set(from, message)
    if (this.#targetOf(from, message) === 'behind') this.#markBehind(from)
    else this.#behind.delete(from)
    this.advance()
  }

  /** Keeps asking during the wait for another point, or an invented point could end the turn. */
  #markBehind(signer: number): void {
    const { ctx, signers } = this.#options
    this.#behind.add(signer)
    if (ctx.timers.has('behind')) return
    ctx.timers.set('behind', ctx.now + BEHIND_RETRY_MS, () =>
      this.#requestStates([...signers()].filter((other) => this.#behind.has(other))),
    )
  }

  /** Advances to the next point that a signer reported, or requests new reports. */
  advance(): void {
    while (!this.#isFinished && !this.#target) {
      const next = this.#nextTarget()
      if (!next) break
      this.#goTo(next)
    }
    const { timers, now } = this.#options.ctx
    if (this.#isFinished || this.#target || timers.has('again')) return
    this.#requestStates([...this.#options.signers()].filter((signer) => !this.#hasVerdict(signer)))
    timers.set('again', now + backoffMs(RETRY_MS, this.#retries), () => {
      if (this.#options.trial.learner.beyondReach !== undefined) return this.#options.unusable()
      this.#retries++
      this.#decide()
      this.advance()
    })
  }

  #isApplied(batchId: Id): boolean {
    return this.#applied.has(batchId) || this.#options.trial.learner.journal.prunedBatchOf(batchId) !== undefined
  }

  #hasVerdict(signer: number): boolean {
    return Object.values(this.#verdictsBySigner).some((signers) => signers.has(signer))
  }

  #requestStates(signers: Iterable<number>): void {
    const { ctx, executed } = this.#options
    for (const signer of signers) {
      if (ctx.now - (this.#requestedAt.get(signer) ?? Number.NEGATIVE_INFINITY) < RESPONSE_TIMEOUT_MS) continue
      this.#requestedAt.set(signer, ctx.now)
      // Another signer's point can take the trial far past a batch that it leaves out (SNAP-35).
      const from = Math.min(this.#cursors.get(signer) ?? executed - LOOKBACK.batches, this.executed - LOOKBACK.batches)
      ctx.send(signer, { type: 'lasting-state-request', from: Math.max(0, from) })
    }
  }

  /**
   * Returns the nearest reported point that lies ahead. Points behind the node are useless, because
   * it cannot undo batches.
   */
  #nextTarget(): Target | undefined {
    const { now } = this.#options.ctx
    const responses = [...this.#responses].sort(([, a], [, b]) => a.executed - b.executed)
    for (const [signer, response] of responses) {
      this.#responses.delete(signer)
      const target = this.#targetOf(signer, response)
      if (typeof target === 'string') continue
      if (target.missing.size === 0 || now >= (this.#pauses.get(signer)?.until ?? now)) return target
    }
    return undefined
  }

  #targetOf(signer: number, { from, ids, ...statement }: StateResponse): Target | 'behind' | 'useless' {
    // The list starts later than requested if the signer is in a later epoch.
    if (from > this.executed || this.#hasVerdict(signer)) return 'useless'
    const missing = new Set(ids.filter((batchId) => !this.#isApplied(batchId)))
    const target = { signer, missing, from, chosenAt: this.#options.ctx.now }
    if (from + ids.length < statement.executed)
      return missing.size > 0 ? { ...target, statement: undefined } : 'useless'
    // If the counts add up, the batches are the same, unless this node lacks one before the list.
    return this.executed + missing.size === statement.executed ? { ...target, statement } : 'behind'
  }

  #goTo(target: Target): void {
    const { timers, now } = this.#options.ctx
    this.#target = target
    timers.clear('again')
    timers.set('target', now + TARGET_MS, () => {
      this.#stalledAt = this.executed
      this.#finishTarget(() => {})
      this.advance()
    })
    this.#applyUpToTarget()
  }

  /** SNAP-31: whether the batches up to an unreached target may be waiting for this signer. */
  #isWaitedFor(): boolean {
    if (this.#stalledAt !== this.executed) return false
    const { ctx, trial, needed, absent } = this.#options
    const { confirmed, contradicted } = this.#verdictsBySigner
    const { manifest, epochStartPosition } = trial.learner.journal
    // A signer that has confirmed counts already, and a Byzantine one can close its link at will.
    const isAnotherAbsent = absent().some(
      (signer) =>
        !confirmed.has(signer) && ctx.now - (this.#disconnectedAt.get(signer) ?? Number.NEGATIVE_INFINITY) >= TARGET_MS,
    )
    if (!isAnotherAbsent || contradicted.size > 0 || manifest.n > 2 * ctx.byzantineBound) return false
    // A response that has arrived meanwhile may contradict the trial.
    if ([...this.#responses.values()].some(({ executed }) => executed === this.executed)) return false
    return confirmed.size + 1 >= needed && this.executed >= epochStartPosition && trial.digests() !== undefined
  }

  #applyUpToTarget(): void {
    for (const executed of this.#takeHeld()) {
      if (this.#target?.missing.has(executed.batch.id)) this.#tryApply(executed)
      else this.#hold(executed)
    }
    this.#compareAtTarget()
  }

  #hold(executed: ExecutedBatch): void {
    const { id, keys, bytes, txIds } = executed.batch
    this.#heldBytes += bytes.length + TRANSACTION_OVERHEAD_BYTES * txIds.length
    this.#held.set(id, executed)
    for (const key of keys) this.#heldKeys.add(key)
  }

  #tryApply(executed: ExecutedBatch): void {
    const { batch } = executed
    if (batch.keys.some((key) => this.#heldKeys.has(key))) {
      // The list lacks an earlier batch on one of these keys. It may begin after that batch.
      this.#hold(executed)
      return this.#finishTarget(() => {})
    }
    if (!this.#hasWitnesses(executed)) {
      this.#hold(executed)
      return this.#awaitWitnesses()
    }
    this.#apply(executed)
    this.#target?.missing.delete(batch.id)
    this.#compareAtTarget()
  }

  #apply(executed: ExecutedBatch): void {
    this.#options.trial.execute(executed)
    this.#applied.add(executed.batch.id)
  }

  /** Compares the state digests once the trial has reached the target signer's point. */
  #compareAtTarget(): void {
    if (!this.#target || this.#target.missing.size > 0) return
    const { ctx, trial, linkKeyOf } = this.#options
    const { signer, statement, from } = this.#target
    const { journal } = trial.learner
    const { confirmed, contradicted, unsound } = this.#verdictsBySigner
    this.#retries = 0
    if (!statement || this.executed < journal.epochStartPosition) return this.#finishTarget(() => {})
    // The signature covers the epoch, which only the point of the statement reveals.
    const signed = stateDigest(journal.manifest, statement)
    if (!ctx.crypto.ed25519.verify(linkKeyOf(signer), signed, statement.signature))
      return this.#finishTarget(() => unsound.add(signer))
    const own = trial.digests()
    if (own && isSameState(own, statement)) return this.#finishTarget(() => confirmed.add(signer))
    // Otherwise the counts may match by coincidence (SNAP-17).
    if (own && (from <= journal.epochStartPosition || own.pastDigest === statement.pastDigest))
      this.#differedAt.set(signer, this.executed)
    if (own) return this.#finishTarget(() => contradicted.add(signer))
    ctx.timers.set('target', ctx.now + POLL_MS, () => {
      this.#compareAtTarget()
      this.advance()
    })
  }

  #finishTarget(verdict: (signer: number) => void): void {
    if (this.#target) verdict(this.#target.signer)
    if (this.#target && !this.#hasVerdict(this.#target.signer)) this.#pause(this.#target)
    this.#target = undefined
    this.#options.ctx.timers.clear('target')
    this.#decide()
  }

  /**
   * An invented point can take the trial past the points of all honest signers. The pause leaves
   * them time, even if all Byzantine signers take turns (SNAP-34).
   */
  #pause({ signer, chosenAt }: Target): void {
    const { now, byzantineBound } = this.#options.ctx
    const count = (this.#pauses.get(signer)?.count ?? 0) + 1
    this.#pauses.set(signer, { count, until: chosenAt + byzantineBound * (now - chosenAt + count * PAUSE_STEP_MS) })
  }

  #decide(): void {
    if (this.#isFinished) return
    if (this.#verdictsBySigner.contradicted.size > this.#options.ctx.byzantineBound) return this.#fail()
    if (this.#areEnough(this.confirmed) || this.#isWaitedFor()) this.#succeed()
  }

  #succeed(): void {
    const { ctx, confirmed } = this.#options
    this.stop()
    // Until now, the epoch under which the signatures were verified may have been false.
    for (const signer of this.#verdictsBySigner.unsound)
      ctx.suspect(signer, 'invalid-snapshot', 'a statement of its state that it did not sign')
    // The state at an earlier point may have had a forgery that a later batch has overwritten.
    const suspects = this.contradicted.filter((signer) => this.#differedAt.get(signer) === this.executed)
    for (const signer of suspects)
      ctx.suspect(
        signer,
        'other-state',
        `a state that differs from the one that ${this.#verdictsBySigner.confirmed.size} signers report`,
      )
    confirmed(this.confirmed)
  }

  #fail(): void {
    const { ctx, failed, unusable } = this.#options
    this.stop()
    if (this.#differedAt.size <= ctx.byzantineBound) return unusable()
    failed(`signers ${this.contradicted.join(', ')} report a different state`)
  }
}

function isSameState(own: TrialDigests, other: ReportedDigests): boolean {
  const digests = ['orderDigest', 'machineDigest', 'pastDigest', 'epochsDigest'] as const
  return digests.every((digest) => own[digest] === other[digest])
}
