/**
 * The coordinator of a recovery ballot (protocol/recovery.md, *Recovery*). It sends PREPARE once
 * enough signers have requested its ballot, sends ORDER for the value that the promises require,
 * and assembles the certificate from the accepts. `derive-value-from-votes.ts` derives the value.
 */

import { bitmapOf, isBitmap, setBitsOf } from '../../../base/bitmap.js'
import { jointSignature } from '../../../base/bls/multi-signature.js'
import { type Id, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'
import { findKeyAhead, pendingLimitInPromise, validateView } from '../../model/arrival-view.js'
import { isTimestampChecked } from '../../model/batch-time.js'
import { entriesWithCancellingKeys } from '../../model/cancelling-keys.js'
import type { Order, PromiseSet } from '../../model/certificate.js'
import { type Lock, validateReportedLock } from '../../model/lock.js'
import { validateSignatures } from '../../model/manifest.js'
import {
  type CoordinatorMessage,
  type Message,
  type MessageOf,
  makeAcceptMessage,
  type SignedPromise,
} from '../../model/message.js'
import { validateJustifications } from '../../model/promise-size-limits.js'
import { type ResponseSum, TREE_BALLOT } from '../../model/response-sums.js'
import {
  orderPhaseOf,
  prepareDigest,
  promiseDigest,
  timeoutDigest,
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../../model/signed-statement-digests.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { HeldMessages } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Justifications } from '../round/justifications.js'
import { isSilentRoot } from '../round/silent-root.js'
import type { SignerContext } from '../shared-signer-state.js'
import { promiseOf } from './add-up-responses.js'
import { promiseSetOf } from './aggregate-promises-into-proof.js'
import { BallotTree, takesTree } from './ballot-tree.js'
import { BlockerCollector } from './collect-blockers.js'
import type { BallotForwarder } from './forward-along-tree.js'
import { distinctShares, type Share, type ShareKind, ShareVerifier } from './share-verifier.js'
import { promisesToCount, selectValue } from './stale-votes.js'
import { hasEnoughTimeouts } from './timeout-proof.js'

const INVALID_PROMISE = 'an invalid PROMISE'

/** A signer's signed TIMEOUT. */
export interface Timeout {
  ballot: number
  signature: Uint8Array
}

/** The state of this signer's attempt to decide a batch as the coordinator of one ballot. */
interface BallotAttempt {
  readonly ballot: number
  readonly prepare: MessageOf<'prepare'>
  readonly promises: Map<number, SignedPromise & Share>
  /** For each signer, the blockers that did not fit into its promise. */
  readonly furtherBlockers: Map<number, readonly Id[]>
  /**
   * Whether the coordinator has stopped waiting for promises from all signers. After that timeout,
   * a quorum of promises is enough.
   */
  isDue?: boolean
  /** The wait for justifications, which begins once the wait for promises has ended. */
  justificationWait?: 'running' | 'over'
  order?: Order
  lock?: Lock
  /** The responses to the ORDER, or to the lock once there is one. */
  readonly accepts: Map<number, Share>
  isCertified?: boolean
  /** The signers that get the ballot's messages directly, because the tree did not reach them. */
  readonly unreached: Set<number>
  /** Whether the tree has supplied an invalid sum. Its later sums are ignored. */
  hasInvalidSum?: boolean
}

/** Returns the ballot's latest request. */
function requestOf({ prepare, order, lock }: BallotAttempt): CoordinatorMessage {
  if (lock) return { type: 'lock', batchId: prepare.batchId, lock }
  return order ? { type: 'order', order } : prepare
}

export class Coordinator {
  readonly #attempts = new Map<Id, BallotAttempt>()
  /** Each entry can remove a received promise, or a list of further blockers, from its attempt. */
  readonly #heldPromises = new HeldMessages(
    () => this.ctx.heldMemory,
    1,
    (remove: () => void) => remove(),
  )
  readonly #heldBlockers = new HeldMessages(
    () => this.ctx.heldMemory,
    1,
    (remove: () => void) => remove(),
  )
  readonly #verifier: ShareVerifier
  readonly #blockers: BlockerCollector

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly forwarder: BallotForwarder,
    justifications: Justifications,
  ) {
    this.#blockers = new BlockerCollector(ctx, justifications)
    this.#verifier = new ShareVerifier(ctx)
  }

  /** Discards this signer's coordinator state for a batch. */
  discardAttempt(batchId: Id): void {
    this.#attempts.delete(batchId)
    this.#releaseResponses(batchId)
    this.ctx.timers.clear(`promises ${batchId}`)
    this.ctx.timers.clear(`justifications ${batchId}`)
    this.ctx.timers.clear(`unreached ${batchId}`)
  }

  /** Empties an attempt that has ended, because waiting callbacks may still refer to it. */
  #releaseResponses(batchId: Id): void {
    for (const held of [this.#heldPromises, this.#heldBlockers]) for (const remove of held.take(batchId)) remove()
  }

  /** Whether a TIMEOUT that requests a ballot of this coordinator may be kept. */
  mayKeepTimeout(from: number, batchId: Id, timeout: Timeout): boolean {
    return this.#verifier.mayKeep(from, timeout, this.#timeoutKind(batchId))
  }

  /**
   * Sends PREPARE if this signer coordinates the ballot and enough signers have requested exactly
   * that ballot. This requirement keeps a coordinator from starting a ballot on its own. Invalid
   * requests are removed from `timeouts`.
   */
  prepare(known: KnownBatch, ballot: number, timeouts: Map<number, Timeout>): void {
    const joint = this.#mayStart(known, ballot) && this.#sumOfTimeouts(known.batch.id, ballot, timeouts)
    if (joint) this.#start(known, ballot, joint)
  }

  #mayStart(known: KnownBatch, ballot: number): boolean {
    return (
      this.ctx.maySign(known) &&
      this.ctx.coordinatorOf(known.batch, ballot) === this.ctx.self &&
      (this.#attempts.get(known.batch.id)?.ballot ?? 0) < ballot &&
      known.promised < ballot
    )
  }

  #start(known: KnownBatch, ballot: number, timeouts: MessageOf<'prepare'>['timeouts']): void {
    const { crypto, manifest, options } = this.ctx
    const batchId = known.batch.id
    invariant(this.#mayStart(known, ballot), 'a signer starts only its own ballots, and each only once')
    const signature = crypto.ed25519.sign(options.linkSecretKey, prepareDigest(manifest, batchId, ballot))
    const prepare = { type: 'prepare', batchId, ballot, timeouts, signature } as const
    const attempt: BallotAttempt = {
      ballot,
      prepare,
      promises: new Map(),
      furtherBlockers: new Map(),
      accepts: new Map(),
      unreached: new Set(),
    }
    this.#releaseResponses(batchId)
    this.#attempts.set(batchId, attempt)
    this.#request(known, attempt, prepare)
    // A signer that the tree does not reach still gets a full timeout for its promise.
    const treeMs = takesTree(this.ctx, ballot) ? new BallotTree(this.ctx, known.batch).roundTripMs : 0
    this.ctx.setAdaptiveTimer(`promises ${batchId}`, treeMs + this.#waitMs(known, ballot), () => {
      attempt.isDue = true
      this.#tryIssueOrder(known, attempt)
    })
  }

  /**
   * Liveness needs all honest signers' responses only eventually, so the first ballots wait briefly
   * (SELECT-1). An attacker could otherwise let ballot 1 fail, and then cost a second by its silence.
   */
  #waitMs({ batch }: KnownBatch, ballot: number): number {
    const { hasLockRound, timing } = this.ctx.manifest
    const isBrief = ballot <= (hasLockRound ? 2 : 1)
    return isBrief ? Math.min(timing.hopTimeoutMs, this.ctx.levelWaitMs(batch)) : timing.hopTimeoutMs
  }

  /** Sends a PREPARE, ORDER or LOCK to all signers. Those that the tree misses get a direct copy. */
  #request(known: KnownBatch, attempt: BallotAttempt, message: CoordinatorMessage): void {
    if (!takesTree(this.ctx, attempt.ballot)) return this.ctx.sendAll(message)
    this.ctx.send(this.ctx.self, message)
    this.#sendToOthers(known, attempt, message)
    if (attempt.hasInvalidSum) return this.#requestDirectly(attempt)
    const { roundTripMs } = new BallotTree(this.ctx, known.batch)
    this.ctx.setAdaptiveTimer(`unreached ${known.batch.id}`, roundTripMs, () => this.#requestDirectly(attempt))
  }

  #sendToOthers(known: KnownBatch, { ballot, unreached }: BallotAttempt, message: CoordinatorMessage): void {
    const { self, manifest } = this.ctx
    const isTree = takesTree(this.ctx, ballot)
    if (isTree) this.forwarder.sendDown(known, message)
    for (const signer of isTree ? unreached : manifest.signers.keys())
      if (signer !== self) this.ctx.send(signer, message)
  }

  /** Sends the ballot's latest request to the signers whose response the tree has not supplied. */
  #requestDirectly(attempt: BallotAttempt): void {
    const { order, prepare, promises, accepts, unreached, isCertified } = attempt
    if (isCertified || this.#attempts.get(prepare.batchId) !== attempt) return
    for (const signer of this.ctx.connected)
      if (!(order ? accepts : promises).has(signer) && !unreached.has(signer))
        this.#sendDirectly(attempt, signer, requestOf(attempt))
  }

  #sendDirectly({ unreached }: BallotAttempt, signer: number, message: CoordinatorMessage): void {
    unreached.add(signer)
    this.ctx.send(signer, message)
  }

  /** Returns the verified sum of the requests for a ballot, if enough of them are valid. */
  #sumOfTimeouts(
    batchId: Id,
    ballot: number,
    timeouts: Map<number, Timeout>,
  ): MessageOf<'prepare'>['timeouts'] | undefined {
    const { crypto, manifest, byzantineBound } = this.ctx
    const requests = new Map([...timeouts].filter(([, timeout]) => timeout.ballot === ballot))
    if (requests.size <= byzantineBound) return undefined
    const shares = new Map([...requests].map(([signer, { signature }]) => [signer, signature]))
    const joint = jointSignature(crypto.bls, manifest.n, timeoutDigest(manifest, batchId, ballot), shares)
    if (joint && hasEnoughTimeouts(this.ctx, { batchId, ballot, timeouts: joint })) return joint
    if (!this.#verifier.dropInvalid(requests, this.#timeoutKind(batchId))) return undefined
    for (const signer of shares.keys()) if (!requests.has(signer)) timeouts.delete(signer)
    return this.#sumOfTimeouts(batchId, ballot, timeouts)
  }

  /** Resends PREPARE and ORDER to a reconnected signer that has not responded to them yet. */
  onConnected(signer: number): void {
    for (const attempt of this.#attempts.values()) {
      const { prepare, promises, order, accepts, isCertified } = attempt
      if (isCertified) continue
      // Send PREPARE before ORDER, because a signer may have to announce the ballot before it
      // accepts.
      if (order ? !accepts.has(signer) : !promises.has(signer)) this.#sendDirectly(attempt, signer, prepare)
      if (order && !accepts.has(signer)) this.#sendDirectly(attempt, signer, requestOf(attempt))
    }
  }

  /**
   * After a signer disconnects, rechecks the ballots that this signer coordinates, because they may
   * have been waiting only for the disconnected signer.
   */
  onDisconnected(): void {
    for (const [batchId, attempt] of this.#attempts) {
      const known = this.ctx.journal.get(batchId)
      if (known && !attempt.order) this.#tryIssueOrder(known, attempt)
    }
  }

  /** Resends PREPARE to a signer that requests the same ballot again and so must have missed it. */
  resendPrepare(signer: number, batchId: Id, ballot: number): void {
    const attempt = this.#attempts.get(batchId)
    if (attempt?.ballot === ballot && !attempt.order && !attempt.promises.has(signer))
      this.#sendDirectly(attempt, signer, attempt.prepare)
  }

  onBlockers(from: number, { batchId, ballot, ids }: MessageOf<'blockers'>): void {
    const attempt = this.#attempts.get(batchId)
    if (attempt?.ballot !== ballot || attempt.furtherBlockers.has(from)) return
    this.#heldBlockers.hold(from, batchId, ids, () => attempt.furtherBlockers.delete(from))
    attempt.furtherBlockers.set(from, ids)
  }

  onPromise(from: number, { batchId, ballot, promise }: MessageOf<'promise'>): void {
    const { journal, manifest } = this.ctx
    const known = journal.get(batchId)
    const attempt = this.#attempts.get(batchId)
    // Such a promise still counts, because only justified blockers reach a value (SELECT-15).
    if (promise.blockers.length > promise.backings.length)
      this.ctx.suspect(from, 'invalid-promise', 'a PROMISE that names a blocker without a justification', batchId)
    if (!known || this.ctx.isDone(known) || attempt?.ballot !== ballot || attempt.order || attempt.promises.has(from))
      return
    const fits =
      toHex(voteDigest(manifest, batchId, promise.view)) === promise.voteDigest &&
      (promise.accepted?.valueDigest ?? null) === (promise.value && valueDigest(manifest.clusterId, promise.value))
    if (!fits || (promise.restated && !this.ctx.finality.recovery))
      return this.ctx.suspect(from, 'invalid-promise', INVALID_PROMISE, batchId)
    if (!this.#verifier.mayKeep(from, promise, this.#promiseKind(batchId, ballot))) return
    const { keys } = known.batch
    const [isChecked, maxPending] = [isTimestampChecked(manifest, keys), pendingLimitInPromise(keys, manifest.quorum)]
    const problem =
      validateView(promise.view, batchId, keys, isChecked, maxPending) ??
      (promise.restated && validateView(promise.restated, batchId, keys, isChecked, maxPending)) ??
      validateJustifications(promise, manifest.n) ??
      this.#validateLockOf(batchId, attempt, promise)
    if (problem !== undefined) return this.ctx.suspect(from, 'invalid-promise', `a PROMISE with ${problem}`, batchId)
    if (promise.certificate?.batchId === batchId)
      this.ctx.finality.recovery?.onPromisedCertificate(from, promise.certificate)
    if (this.#attempts.get(batchId) !== attempt) return
    this.#heldPromises.hold(from, batchId, promise, () => attempt.promises.delete(from))
    attempt.promises.set(from, promise)
    this.#tryIssueOrder(known, attempt)
  }

  /** Verifies the lock that a promise reports, unless an earlier promise has the same one. */
  #validateLockOf(batchId: Id, { promises }: BallotAttempt, promise: SignedPromise): string | undefined {
    const { crypto, manifest, rules } = this.ctx
    const lockOf = ({ accepted, endorsements: proof }: SignedPromise) =>
      proof && [accepted?.ballot, accepted?.valueDigest, toHex(proof.signers), toHex(proof.signature)].join()
    const lock = lockOf(promise)
    if (!rules.reportedLocksVerified || (lock && [...promises.values()].some((one) => lockOf(one) === lock)))
      return undefined
    return validateReportedLock(crypto, manifest, batchId, promise.accepted, promise.endorsements)
  }

  /** Handles the sums that have reached the top of the ballot's tree. */
  onSums(known: KnownBatch, sums: readonly ResponseSum[]): void {
    const [first] = sums
    if (first?.type === 'timeout') {
      const proof = {
        batchId: known.batch.id,
        ballot: TREE_BALLOT,
        timeouts: { signers: first.signers, signature: first.signature },
      }
      if (this.#mayStart(known, TREE_BALLOT) && hasEnoughTimeouts(this.ctx, proof))
        this.#start(known, TREE_BALLOT, proof.timeouts)
      return
    }
    const attempt = this.#attempts.get(known.batch.id)
    if (attempt?.ballot !== TREE_BALLOT || attempt.isCertified || attempt.hasInvalidSum) return
    attempt.hasInvalidSum = !sums.every((sum) => this.#keepSum(known, attempt, sum))
    if (attempt.hasInvalidSum) this.#requestDirectly(attempt)
    if (attempt.order) this.#certify(known, attempt, attempt.order)
    else this.#tryIssueOrder(known, attempt)
  }

  /** Keeps a sum if it is still needed. Returns false if it is invalid. */
  #keepSum({ batch }: KnownBatch, attempt: BallotAttempt, sum: ResponseSum): boolean {
    const { manifest } = this.ctx
    const { order, promises, accepts } = attempt
    const phase = this.#phaseOf(attempt)
    const signers = setBitsOf(sum.signers)
    const keep = <T extends Share>(shares: Map<number, T>, share: T & Required<Share>, kind: ShareKind<T>) => {
      if (signers.some((signer) => shares.has(signer))) return true
      if (!this.#verifier.isValidSum(share, kind)) return false
      for (const signer of signers) shares.set(signer, share)
      return true
    }
    if (sum.type === phase && order) return keep(accepts, sum, this.#acceptKind(order, phase))
    if (sum.type !== 'promise' || order) return true
    // A sum cannot carry the endorsements that prove an accept.
    if (manifest.hasLockRound && sum.accepted) return false
    const promise = { ...promiseOf(manifest, batch.id, sum), signers: sum.signers }
    return (
      validateView(sum.view, batch.id, batch.keys, isTimestampChecked(manifest, batch.keys)) === undefined &&
      keep(promises, promise, this.#promiseKind(batch.id, TREE_BALLOT))
    )
  }

  /**
   * Returns the promise and the accept that the given signer has sent directly in the ballot that
   * this signer currently coordinates for a batch.
   */
  messagesFrom(signer: number, batchId: Id): Message[] {
    const attempt = this.#attempts.get(batchId)
    if (!attempt) return []
    const { ballot, promises, accepts, order } = attempt
    const promise = promises.get(signer)
    const accept = accepts.get(signer)
    return [
      ...(promise && !promise.signers ? [{ type: 'promise' as const, batchId, ballot, promise }] : []),
      ...(order && accept && !accept.signers
        ? [makeAcceptMessage(this.ctx.manifest, order, signer, accept.signature, this.#phaseOf(attempt))]
        : []),
    ]
  }

  /** Returns the lock of the ballot that this signer currently coordinates for a batch. */
  lockOf(batchId: Id): Lock | undefined {
    return this.#attempts.get(batchId)?.lock
  }

  /**
   * Sends an ORDER message that proposes the value derived from the promises. This requires a
   * quorum of promises. The coordinator also waits until all connected signers have promised or a
   * timeout has expired.
   */
  #tryIssueOrder(known: KnownBatch, attempt: BallotAttempt): void {
    const { manifest, self } = this.ctx
    const batchId = known.batch.id
    if (this.ctx.isDone(known) || attempt.order || this.#attempts.get(batchId) !== attempt) return
    // The batch may have been executed and pruned while a withheld promise was awaited.
    if (!this.ctx.journal.get(batchId)) return
    this.#dropPromisesBeforeEpoch(known, attempt)
    // Wait for the promises of all connected signers, not just a quorum. Promises can force the
    // coordinator to repeat a previously accepted value. With only a quorum of promises, Byzantine
    // signers could force two conflicting batches to repeat incompatible values in every ballot, so
    // that neither is decided. With all promises, at most one of the two values can be forced.
    const isAwaited = [...this.ctx.connected, self].some(
      (signer) => !attempt.promises.has(signer) && !(attempt.ballot === 1 && isSilentRoot(this.ctx, signer)),
    )
    const waits = isAwaited && !attempt.isDue && this.ctx.rules.waitsForAll
    if (attempt.promises.size < manifest.quorum || waits) return
    if (attempt.isDue) this.#dropUnevaluablePromises(known, attempt)
    const { batch } = known
    const { ballot } = attempt
    const certificate = this.ctx.finality.recovery?.certificateOf(known) ?? null
    const fitting = promisesToCount(this.ctx, batch, ballot, attempt.promises, certificate)
    const again = () => this.#tryIssueOrder(known, attempt)
    const votes = [...fitting.values()].map(({ view, restated }) => ({ view: restated ?? view, count: 1 }))
    const { verified, isComplete } = this.#blockers.collect(batch, attempt, votes, certificate !== null, again)
    if (!isComplete && attempt.justificationWait !== 'over') return this.#awaitJustifications(known, attempt)
    const listing = this.#blockers.withAllListed(batchId, ballot, fitting, verified)
    const summed = promiseSetOf(this.ctx, batchId, ballot, listing, certificate, verified)
    const retryWithoutInvalid = () => {
      if (this.#dropInvalidPromises(batchId, attempt) || (summed && this.#dropCancellingPromises(attempt, summed)))
        again()
    }
    if (!summed) return retryWithoutInvalid()
    // The evaluation begins by verifying the sum of the votes and the sum of the promises.
    const { promises, evaluation } = selectValue(this.ctx, batch, ballot, summed, verified)
    const others = [...attempt.promises.keys()].filter((signer) => signer !== self)
    if (evaluation.type === 'behind')
      return this.certificates.afterExecution(batchId, evaluation.on, others[0] ?? self, again)
    if (evaluation.type === 'missing') return this.certificates.missing.afterArrival(evaluation.ids, others, again)
    if (evaluation.type === 'fault') return retryWithoutInvalid()
    const missing = evaluation.value.predecessors.filter((named) => !this.ctx.journal.hasArrived(named))
    if (missing.length > 0) return this.#fetchPredecessors(missing, attempt, again)
    const record = (backings: PromiseSet['backings']) =>
      this.ctx.recordOrder({
        batchId,
        ballot,
        value: evaluation.value,
        proof: { type: 'promises', promises: { ...promises, backings } },
      })
    // If the justifications make the message too large, the other signers fetch them.
    const order = record(promises.backings) ?? record([])
    // If the ORDER is still too large, give up this ballot. Another signer will coordinate the
    // next ballot.
    if (!order) return
    attempt.order = order
    this.#request(known, attempt, { type: 'order', order })
  }

  /**
   * Asks first the signers whose votes list a batch. A single honest signer may hold it, and asking
   * all others before that one would outlast the ballot.
   */
  #fetchPredecessors(missing: readonly Id[], { promises }: BallotAttempt, retry: () => void): void {
    const voters = [...promises]
      .filter(([signer]) => signer !== this.ctx.self)
      .map(([signer, { view, restated }]) => ({ signer, listed: new Set((restated ?? view).pending) }))
    const requests = new Map<string, { holders: number[]; ids: Id[] }>()
    for (const batchId of missing) {
      const listing = voters.filter(({ listed }) => listed.has(batchId))
      const holders = [...new Set([...listing, ...voters])].map(({ signer }) => signer)
      getOrAdd(requests, holders.join(), () => ({ holders, ids: [] as Id[] })).ids.push(batchId)
    }
    for (const { ids, holders } of requests.values()) this.certificates.fetchListed(ids, holders, retry)
  }

  #awaitJustifications(known: KnownBatch, attempt: BallotAttempt): void {
    if (attempt.justificationWait) return
    attempt.justificationWait = 'running'
    this.ctx.setAdaptiveTimer(`justifications ${known.batch.id}`, this.#waitMs(known, attempt.ballot), () => {
      attempt.justificationWait = 'over'
      this.#tryIssueOrder(known, attempt)
    })
  }

  #phaseOf({ lock }: BallotAttempt): ValuePhase {
    return lock ? 'accept' : orderPhaseOf(this.ctx.manifest)
  }

  #dropInvalidPromises(batchId: Id, { ballot, promises }: BallotAttempt): boolean {
    return this.#verifier.dropInvalid(promises, this.#promiseKind(batchId, ballot))
  }

  /** Drops the promises that make a sum of valid shares invalid (SUM-4). Returns true if it did. */
  #dropCancellingPromises({ promises }: BallotAttempt, { votes, statements }: PromiseSet): boolean {
    const { crypto, manifest } = this.ctx
    const before = promises.size
    for (const { signers } of entriesWithCancellingKeys(crypto, manifest, [...votes.entries, ...statements]))
      for (const signer of setBitsOf(signers)) promises.delete(signer)
    return promises.size < before
  }

  /** Drops promises whose votes give heights from before this epoch (EPOCH-24). */
  #dropPromisesBeforeEpoch({ batch }: KnownBatch, { promises }: BallotAttempt): void {
    const { journal } = this.ctx
    const scope = journal.scopeOf(batch.keys)
    for (const [signer, { view, restated }] of promises)
      if (journal.logs.isBeforeEpoch((restated ?? view).heights, scope)) promises.delete(signer)
  }

  /**
   * Drops promises whose votes refer to batches which this signer has not executed, provided
   * that a quorum of promises remains. A Byzantine signer may have invented those batches, and
   * waiting for them would make every ballot fail.
   */
  #dropUnevaluablePromises(known: KnownBatch, attempt: BallotAttempt): void {
    const { promises } = attempt
    const isEvaluable = ({ view, restated }: SignedPromise) =>
      findKeyAhead((restated ?? view).heights, this.ctx.journal.logs) === undefined
    const unevaluable = [...promises].filter(([, promise]) => !isEvaluable(promise)).map(([signer]) => signer)
    // An invalid promise must not count towards the quorum that remains.
    if (unevaluable.length > 0) this.#dropInvalidPromises(known.batch.id, attempt)
    const remaining = promises.size - unevaluable.filter((signer) => promises.has(signer)).length
    if (remaining < this.ctx.manifest.quorum) return
    for (const signer of unevaluable) promises.delete(signer)
  }

  onAccept(from: number, { type: phase, batchId, ballot, accepts }: MessageOf<ValuePhase>): void {
    const { journal, manifest } = this.ctx
    const attempt = this.#attempts.get(batchId)
    if (!accepts || !attempt?.order || attempt.ballot !== ballot || accepts.ballot !== ballot) return
    const known = journal.get(batchId)
    if (!known || this.ctx.isDone(known) || attempt.isCertified || phase !== this.#phaseOf(attempt)) return
    const [signer, ...rest] = isBitmap(accepts.signers, manifest.n) ? setBitsOf(accepts.signers) : []
    if (
      signer !== from ||
      rest.length > 0 ||
      accepts.valueDigest !== valueDigest(manifest.clusterId, attempt.order.value)
    )
      return
    const share = { signature: accepts.signature }
    if (attempt.accepts.has(from) || !this.#verifier.mayKeep(from, share, this.#acceptKind(attempt.order, phase)))
      return
    attempt.accepts.set(from, share)
    this.#certify(known, attempt, attempt.order)
  }

  /** Assembles and sends the lock or the certificate, if a quorum of the responses is valid. */
  #certify(known: KnownBatch, attempt: BallotAttempt, order: Order): void {
    const { manifest, crypto } = this.ctx
    const { batchId, ballot, value } = order
    if (attempt.accepts.size < manifest.quorum) return
    const digest = valueDigest(manifest.clusterId, value)
    const signature = crypto.bls.aggregate(
      distinctShares(manifest.n, attempt.accepts).map(([share]) => share.signature),
    )
    const joint = signature && { signers: bitmapOf(manifest.n, attempt.accepts.keys()), signature }
    const phase = this.#phaseOf(attempt)
    const message = VALUE_DIGESTS[phase](manifest, batchId, ballot, digest)
    if (!joint || validateSignatures(crypto, manifest, { entries: [{ message, signers: joint.signers }], signature })) {
      if (this.#verifier.dropInvalid(attempt.accepts, this.#acceptKind(order, phase)))
        this.#certify(known, attempt, order)
      return
    }
    if (phase === 'endorse') {
      attempt.lock = { ballot, value, endorsements: joint }
      attempt.accepts.clear()
      return this.#request(known, attempt, { type: 'lock', batchId, lock: attempt.lock })
    }
    const certificate = { type: 'slow' as const, epoch: manifest.epoch, batchId, ballot, value, ...joint }
    invariant(!attempt.isCertified && attempt.order === order, 'a ballot certifies the value of its ORDER, once')
    invariant(attempt.lock || !manifest.hasLockRound, 'with a lock round, a lock precedes the certificate')
    attempt.isCertified = true
    this.certificates.decide(certificate)
    this.#sendToOthers(known, attempt, { type: 'certificate', certificate })
  }

  #timeoutKind(batchId: Id): ShareKind<Timeout> {
    return {
      batchId,
      suspicion: { code: 'invalid-share', reason: 'TIMEOUT with an invalid signature' },
      signaturesOf: ({ ballot, signature }) => [
        { message: timeoutDigest(this.ctx.manifest, batchId, ballot), signature },
      ],
    }
  }

  #promiseKind(batchId: Id, ballot: number): ShareKind<SignedPromise> {
    const { manifest } = this.ctx
    return {
      batchId,
      suspicion: { code: 'invalid-promise', reason: INVALID_PROMISE },
      signaturesOf: (promise) => [
        { message: voteDigest(manifest, batchId, promise.view), signature: promise.voteSignature },
        { message: promiseDigest(manifest, batchId, ballot, promise), signature: promise.signature },
      ],
    }
  }

  #acceptKind({ batchId, ballot, value }: Order, phase: ValuePhase): ShareKind<Share> {
    const { manifest } = this.ctx
    const digest = valueDigest(manifest.clusterId, value)
    return {
      batchId,
      suspicion: { code: `invalid-${phase}-share`, reason: `invalid ${phase} share` },
      signaturesOf: ({ signature }) => [
        { message: VALUE_DIGESTS[phase](manifest, batchId, ballot, digest), signature },
      ],
    }
  }
}
