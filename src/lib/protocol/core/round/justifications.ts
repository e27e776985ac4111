/**
 * Finds, verifies and keeps the justifications of a batch's blockers (protocol/recovery.md,
 * *Fetching justifications*). Only the first ones fit into a PROMISE or an ORDER. The others are
 * named by the id of their batch, and the signer that needs one fetches it.
 */

import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { RequiredHeight } from '../../model/arrival-view.js'
import { type Justification, justifiedBatchId, type Order, rankOf } from '../../model/certificate.js'
import { maxMessageBytes } from '../../model/cluster-size-limits.js'
import type { Evaluation } from '../../model/evaluation.js'
import { isLongRecovery } from '../../model/long-recovery.js'
import type { MessageOf } from '../../model/message.js'
import { justificationsWithin } from '../../model/promise-size-limits.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { type StandingValue, standingByCertificate, standingByOrder } from '../../model/standing-value.js'
import type { Batch } from '../../model/transaction.js'
import { omitsBatch } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import { HeldMessages } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { VerifiedJustification } from '../voting/derive-value-from-votes.js'

/** The bytes of justifications in one response. Every ORDER that a signer accepts is smaller. */
function responseBytes(n: number): number {
  return maxMessageBytes(n) - 256
}

/** Whether this signer could supply a justification to the signers that request it (SELECT-15). */
function fitsIntoResponse(justification: Justification, n: number): boolean {
  return justificationsWithin([justification], responseBytes(n)).length > 0
}

/** Selects the justifications for a response, which is large only if one justification is. */
function responseWith(justifications: readonly Justification[], n: number): Justification[] {
  const ordinary = justificationsWithin(justifications, LIMITS.messageBytes - 256)
  return ordinary.length > 0 ? ordinary : justificationsWithin(justifications, responseBytes(n)).slice(0, 1)
}

interface PendingRequest {
  readonly ballot: number
  /** The blockers for which the response may still supply a justification. */
  readonly ids: Set<Id>
  retry: () => void
}

/** What this signer knows about the blockers of one batch. */
class Blockers {
  readonly verified = new Map<Id, VerifiedJustification>()
  /** The received justifications that prove nothing, so that none is verified twice. */
  readonly rejected = new WeakSet<Justification>()
  /** The latest request to each signer. */
  readonly requests = new Map<number, PendingRequest>()
}

export class Justifications {
  readonly #blockers = new Map<Id, Blockers>()
  /** The responses, which may have to wait for batches to arrive or to be executed. */
  readonly #responses = new HeldMessages<Justification[]>(() => this.ctx.heldMemory, 1)

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
  ) {}

  /**
   * Returns the value that this signer currently assumes for a batch. For a committed batch, that
   * is the committed value. Otherwise it is the value of the provisional certificate or
   * the value that this signer last accepted, whichever comes from the higher ballot.
   */
  standingValueOf(known: KnownBatch | undefined): StandingValue | undefined {
    if (!known) return undefined
    const { accepted } = known
    const binding = this.ctx.finality.bindingOf(known)
    const holds = binding && (known.committed || !accepted || rankOf(binding.certificate) >= accepted.ballot)
    return holds ? standingByCertificate(binding) : accepted && standingByOrder(accepted)
  }

  /**
   * Also returns the earlier values that a hidden quorum may support, and the value that this
   * signer has proposed in a long recovery (NACK-11).
   */
  standingValuesOf(known: KnownBatch): StandingValue[] {
    const standing = this.standingValueOf(known)
    const values = standing ? [standing] : []
    if (known.committed) return values
    const own = this.ownOrderOf(known)
    return [...values, ...this.ctx.finality.earlierValuesOf(known), ...(own ? [standingByOrder(own)] : [])]
  }

  /** Returns the last ORDER that this signer has sent for a batch, if that was in a long recovery. */
  ownOrderOf({ orders }: KnownBatch): Order | undefined {
    return [...orders.values()].findLast(({ ballot }) => isLongRecovery(this.ctx.manifest, ballot))
  }

  /** Returns the justifications that this signer has verified for the blockers of a batch. */
  verifiedFor(batchId: Id): VerifiedJustification[] {
    return [...(this.#blockers.get(batchId)?.verified.values() ?? [])].filter((one) => !one.isOutdated(this.ctx))
  }

  /** Returns a justification for a blocker of a batch, if this signer holds one. */
  find(batch: Batch, blockerId: Id): VerifiedJustification | undefined {
    const { verified } = this.#blockersOf(batch.id)
    if (verified.get(blockerId)?.isOutdated(this.ctx)) verified.delete(blockerId)
    const held = verified.has(blockerId) ? undefined : this.#findHeld(batch.id, blockerId)
    if (held) this.#verify(batch, held)
    return verified.get(blockerId)
  }

  /**
   * Looks in the journal, and among the ORDER messages that justify this blocker of other batches.
   * A Byzantine coordinator could otherwise make this signer keep a large ORDER for each batch.
   */
  #findHeld(batchId: Id, blockerId: Id): Justification | undefined {
    const { journal } = this.ctx
    const blocker = journal.get(blockerId)
    for (const { value, justification } of blocker ? this.standingValuesOf(blocker) : [])
      if (omitsBatch(value, batchId, journal.logs)) return justification
    for (const { verified } of this.#blockers.values()) {
      const held = verified.get(blockerId)?.justification
      if (held?.type === 'order' && omitsBatch(held.order.value, batchId, journal.logs)) return held
    }
    return undefined
  }

  #verify(batch: Batch, justification: Justification): Evaluation<VerifiedJustification> {
    const evaluation = VerifiedJustification.of(this.ctx, justification, batch)
    if (evaluation.type === 'read')
      this.#blockersOf(batch.id).verified.set(evaluation.value.blockerId, evaluation.value)
    return evaluation
  }

  /**
   * Verifies the justifications that a signer has sent, and keeps the valid ones. Returns false if
   * this signer must first receive or execute batches to evaluate some. It then calls `retry`.
   */
  receive(from: number, batch: Batch, justifications: readonly Justification[], retry?: () => void): boolean {
    const { rejected } = this.#blockersOf(batch.id)
    const missing: Id[] = []
    let behindOn: RequiredHeight | undefined
    for (const justification of justifications) {
      const held = this.find(batch, justifiedBatchId(justification))?.justification
      // A certificate replaces an ORDER message, because only it can void a fast certificate.
      if (rejected.has(justification) || held?.type === 'certificate' || held?.type === justification.type) continue
      const evaluation = fitsIntoResponse(justification, this.ctx.manifest.n)
        ? this.#verify(batch, justification)
        : undefined
      if (!evaluation || evaluation.type === 'fault') rejected.add(justification)
      else if (evaluation.type === 'missing') missing.push(...evaluation.ids)
      else if (evaluation.type === 'behind' && !held) behindOn ??= evaluation.on
    }
    this.certificates.missing.request(missing, [from])
    if (retry) this.certificates.missing.afterArrival(missing.slice(-1), [from], retry)
    if (retry && behindOn) this.certificates.afterExecution(batch.id, behindOn, from, retry)
    return missing.length === 0 && !behindOn
  }

  /**
   * Asks a signer for the first of these justifications, and calls `retry` when it has supplied
   * one. Until then, that signer is not asked again in the same ballot.
   */
  request(holder: number, batchId: Id, ballot: number, blockerIds: readonly Id[], retry: () => void): void {
    const { requests } = this.#blockersOf(batchId)
    const pending = requests.get(holder)
    if (pending?.ballot === ballot) {
      pending.retry = retry
      return
    }
    const ids = blockerIds.slice(0, LIMITS.idsPerFetch)
    this.#responses.take(batchId, holder)
    requests.set(holder, { ballot, ids: new Set(ids), retry })
    this.ctx.send(holder, { type: 'justifications-request', batchId, ids })
  }

  onRequest(from: number, { batchId, ids }: MessageOf<'justifications-request'>): void {
    if (!this.ctx.journal.hasArrived(batchId)) return
    const verified = this.#blockers.get(batchId)?.verified
    const held = [...new Set(ids)].flatMap(
      (blockerId) => verified?.get(blockerId)?.justification ?? this.#findHeld(batchId, blockerId) ?? [],
    )
    this.ctx.send(from, { type: 'justifications', batchId, backings: responseWith(held, this.ctx.manifest.n) })
  }

  onResponse(from: number, { batchId, backings }: MessageOf<'justifications'>): void {
    const request = this.#blockers.get(batchId)?.requests.get(from)
    if (!request) return
    const response = backings.filter((justification) => request.ids.delete(justifiedBatchId(justification)))
    this.#responses.hold(from, batchId, response, response)
    this.#evaluateResponse(from, batchId)
  }

  #evaluateResponse(from: number, batchId: Id): void {
    const requests = this.#blockers.get(batchId)?.requests
    const request = requests?.get(from)
    const batch = this.ctx.journal.get(batchId)?.batch
    const response = this.#responses.get(from, batchId)
    if (!requests || !request || !batch || !response) return
    this.receive(from, batch, response, () => this.#evaluateResponse(from, batchId))
    if (!response.some((justification) => this.find(batch, justifiedBatchId(justification)))) return
    requests.delete(from)
    this.#responses.take(batchId, from)
    request.retry()
  }

  discard(batchId: Id): void {
    this.#blockers.delete(batchId)
    this.#responses.take(batchId)
  }

  #blockersOf(batchId: Id): Blockers {
    return getOrAdd(this.#blockers, batchId, () => new Blockers())
  }
}
