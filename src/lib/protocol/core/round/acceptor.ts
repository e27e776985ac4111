/**
 * The Paxos acceptor (protocol/ballot-0.md, *Ballot 0*). It makes promises, and accepts or rejects
 * the value that a coordinator proposes in an ORDER message. The value is accepted if:
 * - it follows from the votes or promises in the message;
 * - all predecessor batches that it lists have arrived;
 * - this signer has promised no higher ballot;
 * - it leaves no two conflicting batches unordered.
 *
 * If the check needs batches that this signer has not received or executed yet, it is repeated
 * later. With a lock round (protocol/one-third.md), the signer endorses such a value instead, and
 * accepts the value of a lock.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'
import { type ArrivalView, findKeyAhead, isViewTooOld } from '../../model/arrival-view.js'
import {
  isSignedOrder,
  type Justification,
  justifiedBatchId,
  type Order,
  type PromiseSet,
  stripOrder,
} from '../../model/certificate.js'
import { isFence } from '../../model/dependency-keys.js'
import type { Evaluation } from '../../model/evaluation.js'
import { findPadding } from '../../model/find-order-padding.js'
import { ballotValueOf, type Lock } from '../../model/lock.js'
import type { SignedPromise } from '../../model/message.js'
import { justificationsThatFit } from '../../model/promise-size-limits.js'
import { LIMITS } from '../../model/protocol-limits.js'
import {
  isSameValue,
  orderPhaseOf,
  type PromiseStatement,
  promiseDigest,
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../../model/signed-statement-digests.js'
import { isBaseBeyond, MAX_LISTED_BATCHES, omitsBatch, type Value } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { HeldMessages, memoryOf } from '../held-messages.js'
import { type KnownBatch, lastAcceptOf, supportedOrdersOf } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { valueFromPromises, valueFromVotes } from '../voting/derive-value-from-votes.js'
import type { Voter } from '../voting/voter.js'
import type { FenceConditions } from '../voting/when-to-vote-on-reconfiguration.js'
import { Concessions, type StandingValues } from './concessions.js'
import type { Justifications } from './justifications.js'

/**
 * Called once with this signer's signature on its accept or endorsement, or with undefined if this
 * signer rejects the ORDER message or the lock.
 */
type AcceptCallback = (signature: Uint8Array | undefined) => void

/** The result of checking a value. `unjustified` names blockers whose justifications are needed. */
type Validation = Evaluation<true> | { type: 'unjustified'; ids: Id[] }

/** No signature covers the justifications in an ORDER, and unused ones are not verified. */
function withoutLargeJustifications(order: Order): Order {
  const { proof } = order
  const isLarge = proof.type === 'promises' && memoryOf(proof.promises.backings) > LIMITS.backingBytes
  return isLarge ? stripOrder(order) : order
}

export class Acceptor {
  /** The recorded ORDER messages and locks that are being signed, with the callbacks that wait. */
  readonly #signing = new Map<Order | Lock, AcceptCallback[]>()
  /** The callbacks that consider an ORDER message again, under the budget of its coordinator. */
  readonly #waiting = new HeldMessages(() => this.ctx.heldMemory, 1)
  readonly #concessions: Concessions

  constructor(
    private readonly ctx: SignerContext,
    private readonly voter: Voter,
    private readonly certificates: Certificates,
    private readonly fenceConditions: FenceConditions,
    private readonly justifications: Justifications,
  ) {
    this.#concessions = new Concessions(ctx, justifications)
  }

  /** Discards what this signer keeps in memory about the ballots of a batch. */
  discard(batchId: Id): void {
    this.#concessions.discard(batchId)
    this.#waiting.take(batchId)
  }

  /**
   * Decides whether to accept an ORDER message for a batch that has arrived, and passes the result
   * to `verdict`. If the decision needs batches that this signer has not received or executed yet,
   * `verdict` is called later, or never if those batches do not arrive.
   */
  considerOrder(order: Order, verdict: AcceptCallback): void {
    const { journal, manifest, crypto, finality } = this.ctx
    const known = journal.get(order.batchId)
    if (!known || this.ctx.isDone(known)) return
    const phase = orderPhaseOf(manifest)
    const last = supportedOrdersOf(known).at(-1)
    // Its promises may have reported an older accept since, so a signature would be evidence.
    if (last?.ballot === order.ballot && known.isConceded) return verdict(undefined)
    if (last?.ballot === order.ballot && this.ctx.rules.oneAccept)
      return this.#isSame(last.value, order.value) ? this.#sign(known, phase, last, verdict) : verdict(undefined)
    if (order.ballot < known.promised && this.ctx.rules.promisesKept) return verdict(undefined)
    const coordinator = this.ctx.coordinatorOf(known.batch, order.ballot)
    if (!isSignedOrder(crypto, manifest, coordinator, order)) return verdict(undefined)
    finality.announcements?.onOrderSeen(known, order)
    if (known.committed) finality.assistance?.retain(order.batchId)
    if (!this.ctx.maySign(known)) return verdict(undefined)
    const evaluation = this.#validateValue(known, order)
    const again = () =>
      this.#waiting.holdRetry(coordinator, order.batchId, order, () => this.considerOrder(order, verdict))
    if (evaluation.type === 'behind')
      return this.certificates.afterExecution(order.batchId, evaluation.on, coordinator, again())
    if (evaluation.type === 'missing') return this.certificates.fetchForRound(evaluation.ids, [coordinator], again())
    if (evaluation.type === 'unjustified') {
      // The coordinator may never respond, and the value may be false for another reason.
      this.ctx.upcalls.detector.onInvalidOrder(order)
      return this.justifications.request(coordinator, order.batchId, order.ballot, evaluation.ids, again())
    }
    if (evaluation.type === 'fault') {
      this.ctx.upcalls.detector.onInvalidOrder(order)
      this.ctx.suspect(
        coordinator,
        'invalid-order',
        `an order that does not follow: ${evaluation.fault}`,
        order.batchId,
      )
      return verdict(undefined)
    }
    if (!known.committed) this.ctx.upcalls.ballots.onProgress(order.batchId, order.ballot)
    // A value from an earlier ballot may refer to log positions that this signer has not reached
    // yet. Catch up first, because until then this signer cannot tell which batches the value
    // orders before this batch.
    const ahead = findKeyAhead(order.value.base, journal.logs)
    if (ahead) return this.certificates.afterExecution(order.batchId, ahead, coordinator, again())
    // Nodes that have collected such a predecessor would wait for it for ever (ACCEPT-5).
    if (order.value.predecessors.some((named) => journal.isOfEarlierEpoch(named))) return verdict(undefined)
    const missing = known.committed ? [] : order.value.predecessors.filter((named) => !journal.hasArrived(named))
    if (missing.length > 0) return this.certificates.fetchListed(missing, [coordinator], again())
    // A quorum has compared a locked value with all other batches. Every later ballot may have to
    // propose it, so a signer that refused it could block the batch for ever (LOCK-11).
    const isLocked = order.proof.type === 'promises' && order.proof.promises.endorsements !== undefined
    const mustCompare = !known.committed && !(isLocked && this.ctx.rules.locksPrevail)
    const conceded = mustCompare ? this.#compare(known, order, coordinator, verdict) : []
    if (!conceded) return
    if (mustCompare && manifest.hasLockRound && this.#wouldSpoilBallot(known, order))
      return this.ctx.timers.set(`accept ${order.batchId}`, this.ctx.now + manifest.timing.hopTimeoutMs / 4, again())
    const obstacle = finality.accepts?.findObstacle(known, order)
    if (obstacle?.type === 'unannounced') return verdict(undefined)
    if (obstacle?.type === 'wait') return this.ctx.waits.set(`accept ${order.batchId}`, obstacle.until, again())
    if (obstacle) {
      this.ctx.send(coordinator, { type: 'certificate', certificate: obstacle.by })
      return this.#reject(order, coordinator, [], verdict)
    }
    if (isFence(known.batch.keys) && mustCompare && !this.fenceConditions.mayAccept(order.batchId, order.value)) {
      return this.fenceConditions.awaitAccept(order.batchId, order.ballot, order.value, again())
    }
    this.#accept(known, order, conceded, verdict)
  }

  /**
   * Whether an endorsement would create a blocker that this signer's promise for another batch has
   * not reported. A Byzantine root signer could do that in every ballot, so the higher ballot goes
   * first. A batch on which no quorum has timed out may never be decided, and holds back nothing.
   */
  #wouldSpoilBallot({ batch }: KnownBatch, { ballot, value }: Order): boolean {
    const { journal, upcalls } = this.ctx
    return [...journal.pendingOn(batch.keys)].some((named) => {
      const other = journal.get(named)
      if (!other || other.committed || other.promised < 2) return false
      const goesFirst = other.promised > ballot || (other.promised === ballot && named < batch.id)
      const isOpen = other.endorsed?.at(-1)?.ballot !== other.promised
      return goesFirst && isOpen && omitsBatch(value, named, journal.logs) && upcalls.ballots.hasQuorumTimedOut(named)
    })
  }

  /**
   * Records and signs the accept or the endorsement of an ORDER message that passed every check.
   */
  #accept(known: KnownBatch, order: Order, conceded: readonly Order[], verdict: AcceptCallback): void {
    const { journal, manifest, rules } = this.ctx
    const lastBallot = supportedOrdersOf(known).at(-1)?.ballot
    invariant(this.ctx.maySign(known), 'a signer accepts only if it knows all that it has signed')
    invariant(order.ballot >= known.promised || !rules.promisesKept, 'an accept breaks no promise')
    invariant(order.ballot !== lastBallot || !rules.oneAccept, 'a signer accepts one value in a ballot')
    invariant(
      known.committed || order.value.predecessors.every((named) => journal.hasArrived(named)),
      'a signer can supply the predecessors of a value that it accepts',
    )
    for (const refused of conceded) this.ctx.persist({ type: 'concede', order: refused })
    const phase = orderPhaseOf(manifest)
    const stored = withoutLargeJustifications(order)
    this.ctx.persist({ type: phase, order: stored })
    // An executed batch is read from the archive, so the record may have updated another copy of
    // it.
    this.#sign(journal.get(order.batchId) ?? known, phase, stored, verdict)
  }

  /** Decides whether to accept a verified lock, and passes the result to `verdict` (LOCK-5). */
  considerLock(known: KnownBatch, lock: Lock, verdict: AcceptCallback): void {
    const { batch, acceptedLock: last, promised } = known
    if (this.ctx.isDone(known)) return
    if (!this.ctx.maySign(known) || (lock.ballot < promised && this.ctx.rules.promisesKept)) return verdict(undefined)
    if (last?.ballot === lock.ballot)
      return this.#isSame(last.value, lock.value) ? this.#sign(known, 'accept', last, verdict) : verdict(undefined)
    invariant(!last || last.ballot < lock.ballot || !this.ctx.rules.promisesKept, 'only a higher lock replaces a lock')
    this.ctx.persist({ type: 'accept-lock', batchId: batch.id, lock })
    this.ctx.upcalls.ballots.restartProgressTimer(batch.id)
    this.#sign(known, 'accept', lock, verdict)
  }

  /**
   * Records a promise for a ballot. A promise includes a vote, so the signer votes first if needed.
   */
  promise(known: KnownBatch, ballot: number): void {
    const batchId = known.batch.id
    invariant(this.ctx.maySign(known), 'a signer promises only if it knows all that it has signed')
    invariant(ballot > known.promised, 'a signer promises ballots in ascending order')
    this.voter.voteNow(batchId)
    this.ctx.persist({ type: 'promise', batchId, ballot })
  }

  /**
   * Builds the signed PROMISE message for a promise that is already recorded. `furtherBlockers` are
   * the unexecuted blockers whose justifications do not fit into it.
   */
  buildPromise(known: KnownBatch, ballot: number): { promise: SignedPromise; furtherBlockers: Id[] } | undefined {
    const { manifest, journal, finality } = this.ctx
    const { vote, batch } = known
    const accepted = this.ctx.rules.acceptedReported ? lastAcceptOf(known) : undefined
    invariant(known.promised === ballot, 'a promise is recorded before it is signed')
    invariant(!accepted || accepted.ballot < ballot, 'a promise reports an accept of a lower ballot')
    if (!vote) return undefined
    const certificate = finality.recovery?.certificateOf(known) ?? null
    const restated = certificate ? undefined : finality.recovery?.restate(known, vote.view)
    // If the batch is final, the promise need not list conflicting batches (blockers), because the
    // batch's certificate determines the value (recovery rule 0).
    const blockers = known.committed
      ? new Map<Id, Justification>()
      : new Map([
          ...this.justifications.verifiedFor(batch.id).map((one) => [one.blockerId, one.justification] as const),
          ...this.#executedSince(known, restated ?? vote.view),
          ...this.#blockers(known, known.provisional?.value),
        ])
    const justifications = justificationsThatFit(blockers.values(), manifest.n)
    const statement: PromiseStatement = {
      voteDigest: toHex(voteDigest(manifest, batch.id, vote.view)),
      accepted: accepted ? ballotValueOf(manifest, accepted) : null,
      blockers: justifications.map(justifiedBatchId).sort(),
      ...(restated && { restated }),
    }
    const promise = {
      ...statement,
      view: vote.view,
      voteSignature: vote.signature,
      value: accepted?.value ?? null,
      ...(accepted && 'endorsements' in accepted && { endorsements: accepted.endorsements }),
      backings: justifications,
      certificate,
      signature: this.ctx.sign(promiseDigest(manifest, batch.id, ballot, statement)),
    }
    for (const named of statement.blockers) blockers.delete(named)
    const furtherBlockers = [...blockers.keys()].filter((named) => !journal.isExecuted(named))
    return { promise, furtherBlockers: furtherBlockers.slice(0, MAX_LISTED_BATCHES) }
  }

  /**
   * Rejects an ORDER message if its value could leave two conflicting batches unordered, and
   * returns undefined. Otherwise returns the ORDER messages that an accept has to concede.
   */
  #compare(known: KnownBatch, order: Order, coordinator: number, verdict: AcceptCallback): Order[] | undefined {
    const { manifest, finality } = this.ctx
    if (finality.accepts?.mayContradictUnevaluated(known, order.value)) {
      this.ctx.upcalls.ballots.onOrderRejected(order.batchId, order.ballot, [])
      verdict(undefined)
      return undefined
    }
    const isAdmitted = this.#concessions.admits(known, order)
    if (isAdmitted) this.#concessions.keep(order)
    const counts = finality.accepts?.filterFor(known, order.value)
    const standingValuesOf =
      counts && ((other: KnownBatch) => this.justifications.standingValuesOf(other).filter(counts))
    const unordered = this.ctx.rules.neverUnordered
      ? this.#findUnorderedBatches(known, order.value, standingValuesOf)
      : new Map()
    if (isAdmitted && unordered.size === 0) return []
    const conceded = isAdmitted && this.#concessions.neededFor(order, this.#findUnorderedBatches.bind(this))
    if (conceded) return conceded
    const shown = [...unordered.values()].flatMap((justification) => justification ?? []).slice(0, 64)
    this.#reject(order, coordinator, justificationsThatFit(shown, manifest.n), verdict, unordered.keys())
    return undefined
  }

  #reject(
    { batchId, ballot }: Order,
    coordinator: number,
    justifications: Justification[],
    verdict: AcceptCallback,
    others: Iterable<Id> = [],
  ): void {
    this.ctx.send(coordinator, { type: 'refuse', batchId, ballot, backings: justifications })
    this.ctx.upcalls.ballots.onOrderRejected(batchId, ballot, others)
    verdict(undefined)
  }

  #isSame(one: Value, other: Value): boolean {
    return isSameValue(this.ctx.manifest.clusterId, one, other)
  }

  /** Signs a recorded value. A request that is repeated meanwhile shares the signature. */
  #sign(known: KnownBatch, phase: ValuePhase, recorded: Order | Lock, verdict: AcceptCallback): void {
    const { manifest } = this.ctx
    const last = phase === 'accept' ? lastAcceptOf(known) : known.endorsed?.at(-1)
    invariant(last?.ballot === recorded.ballot, 'a value is recorded before it is signed')
    invariant(
      phase === 'endorse' || 'endorsements' in recorded === manifest.hasLockRound,
      'with a lock round, a signer accepts only locks',
    )
    const waiting = getOrAdd(this.#signing, recorded, () => [])
    if (waiting.push(verdict) > 1) return
    const digest = valueDigest(manifest.clusterId, recorded.value)
    this.ctx.signInBackground(VALUE_DIGESTS[phase](manifest, known.batch.id, recorded.ballot, digest), (signature) => {
      this.#signing.delete(recorded)
      if (this.ctx.manifest.epoch !== manifest.epoch || this.ctx.isDone(known)) return
      for (const respond of waiting) respond(signature)
    })
  }

  /**
   * Checks that the value in an ORDER message follows from the votes (ballot 0) or promises (later
   * ballots) that the message carries.
   */
  #validateValue(known: KnownBatch, order: Order): Validation {
    const { proof } = order
    if (!this.ctx.rules.ordersChecked) return { type: 'read', value: true }
    if ((order.ballot === 0) !== (proof.type === 'votes')) return { type: 'fault', fault: 'the wrong kind of proof' }
    const padding = findPadding(this.ctx.manifest, known.batch, order)
    if (padding !== undefined) return { type: 'fault', fault: padding }
    const evaluation =
      proof.type === 'votes'
        ? valueFromVotes(this.ctx, known.batch, proof.votes)
        : this.#valueWithFetchedBlockers(known, order, proof.promises)
    if (evaluation.type !== 'read') return evaluation
    return this.#isSame(evaluation.value, order.value)
      ? { type: 'read', value: true }
      : { type: 'fault', fault: 'another value' }
  }

  /**
   * Derives the value from the promises of an ORDER message, with the blockers that it adds
   * without attaching their justifications (SELECT-18).
   */
  #valueWithFetchedBlockers(
    { batch }: KnownBatch,
    { ballot, value }: Order,
    promises: PromiseSet,
  ): Evaluation<Value> | { type: 'unjustified'; ids: Id[] } {
    const evaluation = valueFromPromises(this.ctx, batch, ballot, promises)
    if (evaluation.type !== 'read') return evaluation
    const unattached = new Set(promises.statements.flatMap(({ blockers }) => blockers))
    for (const justification of promises.backings) unattached.delete(justifiedBatchId(justification))
    const added = value.predecessors.filter((named) => omitsBatch(evaluation.value, named, this.ctx.journal.logs))
    if (added.length === 0 || !added.every((named) => unattached.has(named))) return evaluation
    const found = added.map((named) => this.justifications.find(batch, named))
    const verified = found.filter((one) => one !== undefined)
    if (verified.length < added.length) return { type: 'unjustified', ids: added.filter((_, i) => !found[i]) }
    return valueFromPromises(this.ctx, batch, ballot, promises, verified)
  }

  /**
   * Returns the conflicting batches that would be left unordered relative to this batch if the
   * proposed value were accepted. A conflicting batch is left unordered if the value does not list
   * it as a predecessor, and it cannot come after this batch either. It cannot come after if it is
   * already executed, or if its own value does not list this batch. Each result is mapped to the
   * certificate or ORDER message that proves this, unless that proof was pruned.
   */
  #findUnorderedBatches(
    known: KnownBatch,
    value: Value,
    standingValuesOf?: StandingValues,
  ): Map<Id, Justification | undefined> {
    const { journal } = this.ctx
    const found = new Map<Id, Justification | undefined>(
      this.#blockers(known, value, standingValuesOf).filter(([named]) => omitsBatch(value, named, journal.logs)),
    )
    for (const named of journal.executedAbove(known.batch.keys, value.base))
      if (omitsBatch(value, named, journal.logs)) found.set(named, this.#justificationOf(named))
    return found
  }

  /**
   * Returns the blockers of a batch: the unexecuted conflicting batches that must be ordered first,
   * because their own certified or accepted values do not list this batch as a predecessor. Each
   * comes with the certificate or order that proves it. `value` is the value that is expected for
   * this batch, if there is one.
   */
  #blockers(
    known: KnownBatch,
    value: Value | undefined,
    standingValuesOf: StandingValues = (other) => this.justifications.standingValuesOf(other),
  ): [Id, Justification][] {
    const { journal } = this.ctx
    const found: [Id, Justification][] = []
    const omitsThisBatch = (standing: Value) =>
      omitsBatch(standing, known.batch.id, journal.logs) &&
      !(value && isBaseBeyond(standing, value, known.batch.keys, journal.logs))
    for (const named of journal.pendingOn(known.batch.keys)) {
      const other = journal.get(named)
      if (named === known.batch.id || !other) continue
      if (!other.committed && !other.provisional && !this.ctx.rules.acceptedStands) continue
      const omitting = standingValuesOf(other).find((standing) => omitsThisBatch(standing.value))
      if (omitting) found.push([named, omitting.justification])
    }
    return found
  }

  /**
   * Returns the conflicting batches that this signer has executed beyond the log positions stated
   * in its vote on this batch, each with its certificate as proof. Executed batches cannot be
   * reordered, so this batch must be ordered after them. A stale vote lacks too many to report, and
   * the base of the value covers them instead.
   */
  #executedSince({ batch }: KnownBatch, view: ArrivalView): [Id, Justification][] {
    const { journal } = this.ctx
    if (isViewTooOld(view, journal.scopeOf(batch.keys), journal.logs)) return []
    const since = [...journal.executedAbove(batch.keys, view.heights)]
    return since.flatMap((named) => {
      const justification = this.#justificationOf(named)
      return justification ? [[named, justification]] : []
    })
  }

  #justificationOf(batchId: Id): Justification | undefined {
    return this.justifications.standingValueOf(this.ctx.journal.get(batchId))?.justification
  }
}
