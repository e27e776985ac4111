/**
 * Lets a signer of a large, guarded cluster consider the ORDER messages of one conflict together
 * (protocol/guard.md, GUARD-47). Their NOTICE messages then share one write on each link, and delay
 * no ORDER on its way down. For safety, a gathered ORDER is like one that is still on its way.
 */
import type { Id } from '../../../base/bytes.js'
import type { Order } from '../../model/certificate.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { OpenRounds } from './open-rounds.js'
import type { Round } from './round-state.js'

/** The wait is this share of the conflict wait, which a parent allows for each level (WAIT-6). */
const CONFLICT_SHARE = 1 / 4
/** The longest wait, as a fraction of `hopTimeoutMs`. */
const MAX_HOPS = 1 / 16

export class GatheredOrders {
  readonly #batchIds = new Set<Id>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly rounds: OpenRounds,
    private readonly consider: (round: Round, order: Order) => void,
  ) {}

  /** Takes the first ORDER of a round, which has been forwarded already. */
  add(round: Round, order: Order): void {
    const { manifest, isGuarded, voteSets, timers, now } = this.ctx
    const conflictWaitMs = isGuarded ? this.ctx.conflictWaitMs(round.batch) : 0
    if (conflictWaitMs === 0) return this.consider(round, order)
    // The result is cached, so the wait is used for work that would otherwise delay the NOTICE.
    if (order.proof.type === 'votes') voteSets.validate(order.batchId, order.proof.votes)
    this.#batchIds.add(order.batchId)
    const waitMs = Math.min(CONFLICT_SHARE * conflictWaitMs, MAX_HOPS * manifest.timing.hopTimeoutMs)
    timers.setIfEarlier('orders', now + waitMs, () => this.#considerAll())
    this.recheck(round)
  }

  /** Ends the wait if each batch that conflicts with that of this round has an ORDER or a certificate. */
  recheck({ batch }: Round): void {
    const { journal, timers, now } = this.ctx
    if (this.#batchIds.size === 0) return
    const isAwaited = (id: Id) => {
      const round = this.rounds.get(id)
      return journal.undecided.has(id) && !round?.order && !round?.passed
    }
    const conflict = [...journal.pendingOn(batch.keys)]
    if (conflict.some((id) => this.#batchIds.has(id)) && !conflict.some(isAwaited))
      timers.setIfEarlier('orders', now, () => this.#considerAll())
  }

  #considerAll(): void {
    for (const batchId of this.#batchIds) {
      this.#batchIds.delete(batchId)
      const round = this.rounds.get(batchId)
      if (round?.order && this.ctx.journal.undecided.has(batchId)) this.consider(round, round.order)
    }
  }
}
