/**
 * Holds back the batches that do not fit their root signer's share or window (protocol/shares.md). To
 * the protocol, a batch that waits here is a delayed message, and a dropped one is a lost message.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { isTimestampChecked, timestampMsOf } from '../../model/batch-time.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { type Batch, sizeOf } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { RootShares } from '../shares/root-shares.js'
import type { ChainLimiter } from './chain-limiter.js'
import { SequenceWindow } from './sequence-window.js'

/** Twice the default window. Further batches are fetched again when they time out (PROPOSE-13). */
const MAX_WAITING_PER_ROOT = 8
const MAX_DROPPED_PER_ROOT = 16_384
/** At this age, in time bounds, a batch is untimely even at a signer whose clock lags a little. */
const IDLE_AGE = 1.5
/** Receipts cause a `tick`. Room that comes with time alone is noticed at this interval. */
export const SHARE_RECHECK_MS = 250
/** Up to this size of all copies together, the other signers are asked for a batch at once. */
const CHEAP_COPIES_BYTES = 512 * 1024

export class RootShareGate {
  /** By root signer. No inner map is empty. */
  readonly #waiting = new Map<number, Map<Id, Batch>>()
  /** By root signer, the batches for which there was no place among those. */
  readonly #dropped = new Map<number, Set<Id>>()
  readonly #window: SequenceWindow

  constructor(
    private readonly ctx: SignerContext,
    private readonly shares: RootShares,
    private readonly limiter: ChainLimiter,
    private readonly admit: (batch: Batch) => void,
  ) {
    this.#window = new SequenceWindow(ctx)
  }

  get isHolding(): boolean {
    return this.#waiting.size > 0
  }

  get(batchId: Id): Batch | undefined {
    for (const waiting of this.#waiting.values()) if (waiting.has(batchId)) return waiting.get(batchId)
    return undefined
  }

  /** Returns whether a valid batch may be admitted now. Otherwise it is offered again later. */
  passes(batch: Batch): boolean {
    if (this.#isExempt(batch) || this.#fits(batch)) return true
    const waiting = getOrAdd(this.#waiting, batch.initiator, () => new Map())
    if (waiting.size >= MAX_WAITING_PER_ROOT)
      dropOldest(getOrAdd(this.#dropped, batch.initiator, () => new Set()).add(batch.id), MAX_DROPPED_PER_ROOT)
    else if (!waiting.has(batch.id)) {
      waiting.set(batch.id, batch)
      this.#askWhoHasAdmitted(batch)
    }
    // The root signer counts as a holder once another signer supplies the batch (PROPOSE-12), but
    // this signer will not ask for that copy.
    this.limiter.addHolder(batch.id, batch.initiator)
    this.ctx.upcalls.rounds.onVotePostponed(batch.id)
    this.#recheckLater()
    return false
  }

  /**
   * The others supply only batches that they have admitted, so their copies make a batch needed
   * (SHARE-7). Without them, a signer whose state machine merely lags would vote only after a
   * recovery timeout, and while f signers are down, every write would wait for that.
   */
  #askWhoHasAdmitted(batch: Batch): void {
    const { connected, manifest, timers, now } = this.ctx
    const ask = () => {
      for (const signer of this.get(batch.id) ? connected : [])
        if (signer !== batch.initiator && !this.limiter.isHolder(batch.id, signer))
          this.ctx.send(signer, { type: 'fetch', ids: [batch.id] })
    }
    const isVoteRequired = connected.size < manifest.quorum
    if (isVoteRequired || connected.size * batch.bytes.length <= CHEAP_COPIES_BYTES) ask()
    // Ask after a wait too, because the others may not have had the batch at first. A large batch
    // is only requested then, since the others may decide it meanwhile without this signer's vote.
    timers.set(`admitted ${batch.id}`, now + this.ctx.levelWaitMs(batch), ask)
  }

  /** Whether another copy of a batch from this signer would change nothing (SYNC-26). */
  wouldHoldAgain(batchId: Id, signer: number): boolean {
    if (!this.isHolding || !this.limiter.isHolder(batchId, signer) || this.limiter.isNeeded(batchId)) return false
    return [...this.#waiting].some(
      ([root, waiting]) =>
        waiting.has(batchId) || (waiting.size >= MAX_WAITING_PER_ROOT && this.#dropped.get(root)?.has(batchId)),
    )
  }

  onBatchArrived(batch: Batch): void {
    const { self } = this.ctx
    this.#remove(batch)
    this.#dropped.get(batch.initiator)?.delete(batch.id)
    if (batch.initiator !== self && isOverfilled(batch))
      this.ctx.suspect(
        batch.initiator,
        'oversized-batch',
        'flooding with larger batches than any honest signer proposes',
        batch.id,
      )
  }

  onCertificateSeen(batchId: Id): void {
    const { journal, timers, now } = this.ctx
    const known = journal.undecided.has(batchId) && journal.get(batchId)
    if (!known) return
    this.#window.onCertified(known.batch)
    if (this.#waiting.has(known.batch.initiator)) timers.setIfEarlier('shares', now, () => this.recheck())
  }

  /** Offers the waiting batches that fit by now. */
  recheck(): void {
    for (const waiting of [...this.#waiting.values()])
      for (const batch of [...waiting.values()].sort((a, b) => a.sequence - b.sequence))
        if ((this.#isExempt(batch) || this.#fits(batch)) && this.#remove(batch)) this.admit(batch)
    this.#recheckLater()
  }

  #recheckLater(): void {
    const { timers, now } = this.ctx
    if (this.isHolding) timers.setIfEarlier('shares', now + SHARE_RECHECK_MS, () => this.recheck())
  }

  #remove({ id, initiator }: Batch): boolean {
    const waiting = this.#waiting.get(initiator)
    if (!waiting?.delete(id)) return false
    this.ctx.timers.clear(`admitted ${id}`)
    if (waiting.size === 0) this.#waiting.delete(initiator)
    return true
  }

  /** A needed batch has passed the gate of some honest signer, and other batches may wait for it. */
  #isExempt({ id, keys }: Batch): boolean {
    return isReconfiguration(keys) || this.limiter.isNeeded(id)
  }

  #fits(batch: Batch): boolean {
    const { journal, manifest, now, timeMs } = this.ctx
    // An old batch will execute nothing, so it needs no room for its transactions. That does not
    // hold for a batch with a timestamp in the future, which can still become timely.
    const isOld = timeMs - timestampMsOf(batch) > IDLE_AGE * (manifest.timeBoundMs ?? 0)
    const isIdle = isOld && isTimestampChecked(manifest, batch.keys)
    return this.shares.hasRoomFor(journal, batch, now, isIdle) && this.#window.allows(batch)
  }
}

/** No client can cause this, because `prefixThatFits` fills only half of a batch (SHARE-8). */
function isOverfilled({ bytes, transactions }: Batch): boolean {
  const limit = LIMITS.batchBytes / 2
  return (
    bytes.length > limit && transactions.length > 1 && transactions.reduce((sum, one) => sum + sizeOf(one), 0) > limit
  )
}
