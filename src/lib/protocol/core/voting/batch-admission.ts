/**
 * Admits incoming batches (protocol/ballot-0.md, *Ballot 0*): validates each batch, processes each
 * root signer's batches in sequence order, and records their positions in the local arrival order.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { heightBytesOf, ID_BYTES } from '../../model/arrival-view.js'
import { validateTimestamp } from '../../model/batch-time.js'
import { isFence, isVersion1Reconfiguration } from '../../model/dependency-keys.js'
import { validateFairOrder } from '../../model/fair-order.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { validateRetentionInBatch } from '../../model/retention.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import { type Batch, isSignedBatch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { ChainLimiter } from './chain-limiter.js'
import { RootShareGate } from './root-share-gate.js'
import type { Voter } from './voter.js'

export class BatchAdmission {
  /** Absent unless root signers have shares. */
  readonly gate: RootShareGate | undefined
  /** Batches that wait for a batch with a lower sequence number, by root signer. */
  readonly #outOfSequence = new Map<number, Map<Id, Batch>>()
  readonly #invalid = new Set<Id>()
  /**
   * For each root signer, the sequence number up to which batches were last requested, and when.
   */
  readonly #lastSequenceRequests = new Map<number, { to: number; at: number }>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly voter: Voter,
    private readonly limiter: ChainLimiter,
  ) {
    const { rootShares } = ctx.options
    this.gate =
      rootShares &&
      new RootShareGate(ctx, rootShares, limiter, (batch) => this.#admitValid(batch, batch.initiator, true, true))
  }

  /** Marks a batch, such as one of another epoch, so that it is neither admitted nor fetched. */
  ignoreBatch(batchId: Id): void {
    // Dropping an old entry is safe: the batch is merely validated again if it reappears.
    dropOldest(this.#invalid.add(batchId), THRESHOLDS.invalidBatches)
  }

  isInvalid(batchId: Id): boolean {
    return this.#invalid.has(batchId)
  }

  /**
   * Admits a batch received from signer `from`, rejects it, or defers it until its proposing root
   * signer's earlier batches have arrived.
   *
   * `isHeld` means that a signer other than the root signer already holds the batch. The limits on
   * batches per root signer then only delay it. Otherwise a Byzantine root signer could use up its
   * quota at selected signers only, and those signers would never admit a batch that the others
   * have admitted.
   */
  admit(batch: Batch, from: number, isHeld = false): void {
    const { journal } = this.ctx
    if (journal.hasArrived(batch.id) || this.#invalid.has(batch.id)) return
    // An honest ancestor forwards a proposal before it verifies the signature (PROPOSE-3).
    if (!this.#isSigned(batch, isHeld || from === batch.initiator ? from : undefined)) return
    const problem = this.#validateBatch(batch)
    if (problem !== undefined) return this.#reject(batch, problem)
    // The signature is the root signer's claim to hold the batch. It could otherwise keep a stock
    // of batches just short of being needed, and release them one by one.
    if (isHeld && this.ctx.manifest.hasLockRound) this.limiter.addHolder(batch.id, batch.initiator)
    this.#admitValid(batch, from, isHeld, this.gate?.get(batch.id) !== undefined)
  }

  /** `hasWaited` means that the gate has held the batch, so its wait for lower numbers is over. */
  #admitValid(batch: Batch, from: number, isHeld: boolean, hasWaited: boolean): void {
    const { journal } = this.ctx
    if (isVersion1Reconfiguration(batch.keys) && this.#exceedsReconfigurationLimits(isHeld ? 15 / 16 : 3 / 4)) {
      // Postpone the reconfiguration, but do not mark its batch as invalid. Whether it
      // exceeds the size limits depends on how much history a signer has. If signers with a shorter
      // history have admitted the batch, this signer must be able to admit it later too.
      this.ctx.suspect(
        batch.initiator,
        'invalid-batch',
        'a reconfiguration whose arrival view would exceed the size limits',
        batch.id,
      )
      return this.ctx.upcalls.rounds.onBatchRejected(batch.id)
    }
    const isExcess = this.#openBatchesOf(batch.initiator) >= LIMITS.undecidedPerInitiator
    if (isExcess && !isHeld && !this.limiter.isNeeded(batch.id)) {
      this.ctx.suspect(batch.initiator, 'too-many-batches', 'more undecided batches than its window', batch.id)
      return this.ctx.upcalls.rounds.onBatchRejected(batch.id)
    }
    const early = this.#outOfSequence.get(batch.initiator)
    const outOfSequence = early ? early.size - Number(early.has(batch.id)) : 0
    if (this.limiter.refuses(batch, { from, isHeld, isExcess, outOfSequence }))
      return this.ctx.upcalls.rounds.onVotePostponed(batch.id)
    if (hasWaited) return this.#admitNow(batch)
    // While it waited, its vote could outgrow the limits that were checked above (PROPOSE-7).
    if (isVersion1Reconfiguration(batch.keys)) return this.#admitNow(batch)
    // While this fence waited, each further one would pass as the first too (PROPOSE-7).
    if (isFence(batch.keys) && journal.fences.length === 0 && this.limiter.isAtLimit(batch.initiator, outOfSequence))
      return this.#admitNow(batch)
    const isFull = (early?.size ?? 0) >= LIMITS.undecidedPerInitiator
    if (
      batch.sequence > journal.nextSequence(batch.initiator) &&
      !(isFull && (isHeld || this.limiter.isNeeded(batch.id)))
    )
      return this.#waitForSequence(batch, from)
    this.#admitNow(batch)
  }

  /**
   * Admits a validated batch even if earlier batches of the same proposer (root signer) are
   * missing. Then admits any buffered batches of that proposer that are now next in sequence.
   */
  #admitNow(batch: Batch): void {
    if (this.ctx.journal.hasArrived(batch.id)) return
    this.#recordAndVote(batch)
    this.#admitNextInSequence(batch.initiator)
  }

  /**
   * Admits a batch that has a valid certificate and therefore needs no vote. Returns false if the
   * proposing root signer's signature on the batch is invalid. The certificate does not cover that
   * signature, so without the check this signer could forward a badly signed batch to others.
   */
  admitCommitted(batch: Batch, from: number): boolean {
    if (this.ctx.journal.hasArrived(batch.id)) return true
    if (!this.#isSigned(batch, from)) return false
    this.recordArrival(batch)
    return true
  }

  /**
   * Returns the batch with this id if it is buffered because an earlier batch of the same proposer
   * (root signer) is missing.
   */
  outOfSequenceBatch(batchId: Id): Batch | undefined {
    for (const early of this.#outOfSequence.values()) {
      const batch = early.get(batchId)
      if (batch) return batch
    }
    return undefined
  }

  /**
   * Admits a buffered batch without waiting any longer for its proposing root signer's earlier
   * batches. Called when a PREPARE message or a certificate refers to the batch.
   */
  admitOutOfSequence(batchId: Id): void {
    const early = this.outOfSequenceBatch(batchId)
    if (early) this.#admitNow(early)
  }

  /**
   * Verifies the proposing root signer's signature on a batch. If the signature is invalid, the
   * signer `voucher` is blamed, but the batch id is not marked as invalid. The id does not cover the
   * signature, so a correctly signed copy with the same id may still arrive.
   */
  #isSigned(batch: Batch, voucher: number | undefined): boolean {
    const { manifest, crypto } = this.ctx
    const linkKey = manifest.signers[batch.initiator]?.linkKey
    if (linkKey && isSignedBatch(crypto.ed25519, linkKey, batch)) return true
    if (voucher !== undefined)
      this.ctx.suspect(voucher, 'invalid-batch', 'a batch that its root signer has not signed', batch.id)
    return false
  }

  #validateBatch(batch: Batch): string | undefined {
    const { crypto, manifest, journal, rules, fairThresholds, upcalls } = this.ctx
    if (batch.epoch !== manifest.epoch) return `epoch ${batch.epoch}`
    for (const transaction of batch.transactions) {
      const problem =
        this.ctx.validateTransaction(transaction, batch.transactions) ??
        (rules.expiriesBounded ? validateRetentionInBatch(manifest, journal.epochs.renewedAt, transaction) : undefined)
      if (problem !== undefined) return problem
    }
    return (
      validateTimestamp(manifest, batch) ??
      (rules.fairOrderChecked
        ? validateFairOrder(crypto.ed25519, manifest, batch, fairThresholds, upcalls.detector.onReport)
        : undefined)
    )
  }

  /**
   * Whether a vote on a version 1 reconfiguration would exceed the given fraction of the size
   * limits for votes. Such a vote is large because it states the log height of every dependency
   * key. An honest signer stops proposing these reconfigurations well before votes reach this size.
   */
  #exceedsReconfigurationLimits(fraction: number): boolean {
    const { journal } = this.ctx
    if (journal.logs.captureHeights().size > fraction * LIMITS.keysPerChange) return true
    const [keys, keyless] = [journal.logs.keys(), journal.keyless().length]
    return (
      keyless > fraction * LIMITS.pendingPerChange ||
      heightBytesOf(keys) + ID_BYTES * keyless > fraction * LIMITS.changeViewBytes
    )
  }

  #reject(batch: Batch, problem: string): void {
    this.ignoreBatch(batch.id)
    this.ctx.suspect(batch.initiator, 'invalid-batch', `invalid batch: ${problem}`, batch.id)
    this.ctx.upcalls.rounds.onBatchRejected(batch.id)
  }

  #waitForSequence(batch: Batch, from: number): void {
    const { timers, manifest } = this.ctx
    const early = getOrAdd(this.#outOfSequence, batch.initiator, () => new Map())
    if (early.has(batch.id) || early.size >= LIMITS.undecidedPerInitiator) return
    early.set(batch.id, batch)
    const { sequenceWaitMs } = manifest.timing
    const name = `sequence ${batch.id}`
    // Wait before fetching the proposing root signer's earlier batches. They are usually
    // still in flight, because each batch is relayed through a different tree of signers. On a
    // slow uplink, the extra copies would delay further batches, which would be fetched in turn.
    this.ctx.setAdaptiveTimer(name, (3 / 4) * sequenceWaitMs, () => {
      this.#requestEarlierBatches(batch, from)
      timers.set(name, this.ctx.now + sequenceWaitMs / 4, () => {
        early.delete(batch.id)
        this.#admitNow(batch)
      })
    })
  }

  /**
   * Requests the missing batches with lower sequence numbers from the same root signer, unless they
   * were requested recently. If more batches are missing than a root signer may have in flight,
   * this signer must have been offline, and it uses log synchronization instead.
   */
  #requestEarlierBatches({ initiator, sequence: to }: Batch, from: number): void {
    const { journal, self, now, manifest, upcalls } = this.ctx
    const next = journal.nextSequence(initiator)
    if (to - next > LIMITS.undecidedPerInitiator) return upcalls.logSync.catchUpFrom(from)
    const last = this.#lastSequenceRequests.get(initiator)
    const first = last && now < last.at + manifest.timing.sequenceWaitMs ? Math.max(next, last.to) : next
    if (first >= to) return
    this.#lastSequenceRequests.set(initiator, { to, at: now })
    for (const signer of new Set([from, initiator]))
      if (signer !== self) this.ctx.send(signer, { type: 'fetch-sequence', initiator, from: first, to })
  }

  /** Admits the waiting batches of a root signer that are now next in sequence. */
  #admitNextInSequence(initiator: number): void {
    const early = this.#outOfSequence.get(initiator)
    if (!early) return
    for (const batch of [...early.values()].sort((a, b) => a.sequence - b.sequence)) {
      if (batch.sequence > this.ctx.journal.nextSequence(initiator)) return
      early.delete(batch.id)
      this.ctx.timers.clear(`sequence ${batch.id}`)
      this.#recordAndVote(batch)
    }
  }

  #recordAndVote(batch: Batch): void {
    if (this.ctx.journal.hasArrived(batch.id)) return
    // The share is checked here, so that it also applies to a batch that has waited for its
    // sequence number.
    if (this.gate?.passes(batch) === false) return
    this.recordArrival(batch)
    this.voter.tryVote(batch.id)
  }

  /**
   * Records a batch's arrival without voting. For this signer's own batch, the caller votes with
   * `Voter.tryVote` after sending the batch out.
   */
  recordArrival(batch: Batch): void {
    this.ctx.persist({ type: 'batch', batch }, this.voter.references.get(batch.id))
    this.gate?.onBatchArrived(batch)
    this.ctx.events.onBatchArrived(batch)
  }

  /**
   * Counts the batches of a root signer that are undecided, or that arrived after a fence and are
   * not executed. The latter may never be executed, so they could otherwise pile up without limit.
   */
  #openBatchesOf(initiator: number): number {
    const { journal } = this.ctx
    let count = 0
    for (const batchId of journal.undecided) if (journal.get(batchId)?.batch.initiator === initiator) count++
    const [fence] = journal.fences
    if (fence === undefined) return count
    for (const batchId of journal.waiting.keys()) {
      const known = journal.get(batchId)
      if (known?.batch.initiator === initiator && known.frozen.pending.includes(fence)) count++
    }
    return count
  }
}
