/**
 * Decides which valid batches a signer turns away for now, so that Byzantine root signers cannot
 * prolong a chain of dependencies without end, or pile up more batches than a vote can list
 * (protocol/ballot-0.md, *Pausing admission*). Nothing here is durable: after a restart, the same
 * chain causes the same pause again.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { pendingLimitInPromise } from '../../model/arrival-view.js'
import { maxUnexecutedPerRoot } from '../../model/cluster-size-limits.js'
import { isFence } from '../../model/dependency-keys.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { Batch } from '../../model/transaction.js'
import type { Journal } from '../journal/journal.js'
import type { SignerContext } from '../shared-signer-state.js'

/** How many missing batches are remembered for each holder. */
const MAX_REMEMBERED_BATCHES = 16_384

/** Whether the journal holds at least `count` unexecuted batches of a root signer. */
export function holdsUnexecuted(journal: Journal, root: number, count: number): boolean {
  const { undecided, waiting } = journal
  if (undecided.size + waiting.size < count) return false
  return [...undecided, ...waiting.keys()].filter((id) => journal.get(id)?.batch.initiator === root).length >= count
}

/** How a batch has reached this signer. */
export interface Delivery {
  readonly from: number
  /** Whether it came in a HAVE message from another signer than its root signer. */
  readonly isHeld: boolean
  /** Whether it exceeds the limit on its root signer's undecided batches. */
  readonly isExcess: boolean
  /** How many other batches of its root signer wait for a lower sequence number. */
  readonly outOfSequence: number
}

export class ChainLimiter {
  /** When each unexecuted batch arrived, or when this signer started if that was later. */
  readonly #arrivedAt = new Map<Id, number>()
  /** The missing batches that a verified certificate or value names. */
  readonly #named = new Set<Id>()
  /** The latest of those for which the fetcher had no room among its needs. */
  readonly #listed = new Set<Id>()
  /** For each signer, the missing batches that it claims to hold. */
  readonly #heldBy = new Map<number, Set<Id>>()
  /** For each root signer, its batches that were turned away, except fences and with the guard. */
  readonly #turnedAway = new Map<number, Set<Id>>()
  /** By supplier and root signer, the excess batches that have passed since the first fence. */
  readonly #suppliedAfterFence = new Map<string, Set<Id>>()
  /** The first fence that each signer has supplied and that this signer did not hold. */
  readonly #firstFenceFrom = new Map<number, Id>()

  constructor(private readonly ctx: SignerContext) {}

  start(): void {
    const { journal, now } = this.ctx
    for (const batchId of [...journal.undecided, ...journal.waiting.keys()]) this.#arrivedAt.set(batchId, now)
  }

  onBatchArrived({ id }: Batch): void {
    this.#arrivedAt.set(id, this.ctx.now)
    for (const ids of [this.#named, this.#listed, ...this.#heldBy.values(), ...this.#turnedAway.values()])
      ids.delete(id)
  }

  onBatchesExecuted(ids: readonly Id[]): void {
    for (const batchId of ids) this.#arrivedAt.delete(batchId)
  }

  /** Exempts batches from all limits. A verified certificate or value must name them. */
  markNeeded(ids: readonly Id[]): void {
    for (const batchId of ids) if (!this.ctx.journal.hasArrived(batchId)) this.#named.add(batchId)
  }

  /** Like `markNeeded`, for missing batches that may be invented. Later ones displace them. */
  markListed(ids: readonly Id[]): void {
    for (const batchId of ids) this.#listed.add(batchId)
    dropOldest(this.#listed, MAX_REMEMBERED_BATCHES)
  }

  /** Notes that a signer has sent HAVE, TIMEOUT or NOTICE for a missing batch. */
  addHolder(batchId: Id, signer: number): void {
    dropOldest(getOrAdd(this.#heldBy, signer, () => new Set()).add(batchId), MAX_REMEMBERED_BATCHES)
  }

  isHolder(batchId: Id, signer: number): boolean {
    return this.#heldBy.get(signer)?.has(batchId) === true
  }

  /**
   * Whether an honest signer holds the batch, provided that a quorum is honest. The synchrony guard
   * is safe only if no more holders than these are required (protocol/why.md, *Pausing admission*).
   */
  isNeeded(batchId: Id): boolean {
    if (this.#named.has(batchId) || this.#listed.has(batchId)) return true
    const holders = [...this.#heldBy.values()].filter((ids) => ids.has(batchId))
    return holders.length > Math.max(1, this.ctx.manifest.crashBound)
  }

  /** Whether to turn a batch away for now. */
  refuses(batch: Batch, delivery: Delivery): boolean {
    const { id, initiator, keys } = batch
    if (this.isNeeded(id) || !this.#exceedsLimits(batch, delivery)) return false
    if (!isFence(keys) && !this.ctx.isGuarded)
      dropOldest(getOrAdd(this.#turnedAway, initiator, () => new Set()).add(id), MAX_REMEMBERED_BATCHES)
    return true
  }

  /**
   * Whether another copy of a batch from this signer would change nothing. The copy of a further
   * holder does count, because enough holders make the batch needed.
   */
  wouldRefuseAgain(batchId: Id, signer: number): boolean {
    if (!this.isHolder(batchId, signer)) return false
    for (const [root, ids] of this.#turnedAway)
      if (ids.has(batchId)) return !this.isNeeded(batchId) && this.isAtLimit(root, 0)
    return false
  }

  #exceedsLimits(batch: Batch, delivery: Delivery): boolean {
    const { keys, initiator } = batch
    const { from, isExcess } = delivery
    const { journal, manifest, rules } = this.ctx
    const holdsFence = journal.fences.length > 0
    if (!rules.chainsLimited || (isFence(keys) && !holdsFence)) return false
    if (this.#exceedsPile(batch, delivery)) return true
    // Most ordinary batches pass after a fence, because the end of the epoch ends their chains.
    const isAfterFence = holdsFence && !isFence(keys)
    if (isAfterFence && (!isExcess || this.#fitsAllowance(from, initiator, batch))) return false
    // An honest root signer proposes one fence in an epoch.
    const isRationed = isExcess || journal.fences.some((fenceId) => journal.get(fenceId)?.batch.initiator === initiator)
    const isPaused = holdsFence ? !isAfterFence && this.#hasCertifiedFence() : this.#prolongsChain(initiator)
    return isPaused || (isRationed && !this.ctx.passesRateLimit('excess batch', from, manifest.timing.hopTimeoutMs))
  }

  /** Whether this signer holds too many unexecuted batches of the root signer (PROPOSE-14). */
  #exceedsPile({ id, keys, initiator }: Batch, { from, isHeld, outOfSequence }: Delivery): boolean {
    const { finality } = this.ctx
    // Each honest signer may have begun with another fence, and one must reach them all.
    if (isFence(keys) && isHeld && getOrAdd(this.#firstFenceFrom, from, () => id) === id) return false
    if (finality.epochs?.mayHoldUpFence(keys)) return false
    return this.isAtLimit(initiator, outOfSequence)
  }

  /** Whether a root signer has reached the limit of PROPOSE-14, with its batches out of sequence. */
  isAtLimit(root: number, outOfSequence: number): boolean {
    return holdsUnexecuted(this.ctx.journal, root, maxUnexecutedPerRoot(this.ctx.manifest) - outOfSequence)
  }

  /**
   * An honest signer may be the only one to hold as many batches as a root signer's limit. Each pair
   * of Byzantine signers has this allowance too, so it ends well before a vote is full.
   */
  #fitsAllowance(supplier: number, root: number, { id: batchId, keys }: Batch): boolean {
    const { journal, manifest } = this.ctx
    if (journal.undecided.size + journal.waiting.size >= pendingLimitInPromise(keys, manifest.quorum) / 2) return false
    const supplied = getOrAdd(this.#suppliedAfterFence, `${supplier} ${root}`, () => new Set())
    if (supplied.size < LIMITS.undecidedPerInitiator) supplied.add(batchId)
    return supplied.has(batchId)
  }

  #hasCertifiedFence(): boolean {
    const { journal } = this.ctx
    return journal.fences.some((fenceId) => journal.isDecided(fenceId) || journal.get(fenceId)?.provisional)
  }

  /** Whether a committed batch waits for a batch of this root signer that arrived much later. */
  #prolongsChain(root: number): boolean {
    const { journal, manifest, now } = this.ctx
    const seen = new Set<Id>()
    // The oldest batch comes first, so no batch has to be visited twice.
    for (const [first, firstAt] of this.#arrivedAt) {
      const lateFrom = firstAt + manifest.timing.recoveryTimeoutMs
      if (lateFrom >= now) break
      const open = [first]
      for (let batchId = open.pop(); batchId !== undefined; batchId = open.pop()) {
        const arrivedAt = this.#arrivedAt.get(batchId)
        if (arrivedAt === undefined || seen.has(batchId)) continue
        seen.add(batchId)
        const known = journal.get(batchId)
        if (known?.batch.initiator === root && arrivedAt > lateFrom) return true
        open.push(...(known?.committed?.value.predecessors ?? []))
      }
    }
    return false
  }
}
