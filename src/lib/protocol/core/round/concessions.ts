/**
 * Lets a signer give up accepted values that were never decided, when they keep it from accepting
 * a forced value (protocol/recovery.md, *Conceding refused values*). Each of them may conflict with
 * the replacement of another, so the signer replaces them all in one step.
 */

import { countSigners } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { type Order, stripOrder } from '../../model/certificate.js'
import { isLongRecovery } from '../../model/long-recovery.js'
import { forcedValue } from '../../model/promise-validation.js'
import { isSameValue } from '../../model/signed-statement-digests.js'
import type { StandingValue } from '../../model/standing-value.js'
import { omitsBatch, type Value } from '../../model/vote-tally.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Justifications } from './justifications.js'

/** Returns the values that count for a conflicting batch in ACCEPT-6. */
export type StandingValues = (other: KnownBatch) => readonly StandingValue[]

/** Finds the batches that a value would leave unordered against the given batch. */
type FindUnordered = (known: KnownBatch, value: Value, standingValuesOf: StandingValues) => ReadonlyMap<Id, unknown>

function standingValueIn(order: Order): StandingValue {
  return { value: order.value, justification: { type: 'order', order } }
}

export class Concessions {
  /** For each undecided batch, the highest valid ORDER whose value counts as forced. */
  readonly #kept = new Map<Id, Order>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly justifications: Justifications,
  ) {}

  /** Keeps a validated ORDER, which this signer may refuse or be unable to accept for now. */
  keep(order: Order): void {
    if (this.#countsAsForced(order) && order.ballot > (this.#kept.get(order.batchId)?.ballot ?? 0))
      this.#kept.set(order.batchId, stripOrder(order))
  }

  discard(batchId: Id): void {
    this.#kept.delete(batchId)
  }

  /**
   * Whether a validated ORDER may be kept, accepted or conceded (NACK-10). A signer can be sure
   * only of its own ballots that their coordinator has left out no honest promise.
   */
  admits({ orders }: KnownBatch, { batchId, ballot, value }: Order): boolean {
    const { manifest, journal } = this.ctx
    if (!isLongRecovery(manifest, ballot)) return true
    const omitsBlocker = this.justifications
      .verifiedFor(batchId)
      .some(({ blockerId }) => !journal.isDecided(blockerId) && omitsBatch(value, blockerId, journal.logs))
    const recent = [...orders.values()].filter((own) => 2 * own.ballot > ballot)
    return !omitsBlocker || recent.every((own) => isSameValue(manifest.clusterId, own.value, value))
  }

  /**
   * Returns the kept ORDER messages that this signer must concede in order to accept a validated
   * ORDER (NACK-5). Returns undefined if its value is not forced, or some pair would stay unordered.
   */
  neededFor(proposed: Order, findUnordered: FindUnordered): Order[] | undefined {
    if (!this.ctx.rules.refusalsConceded || !this.#countsAsForced(proposed)) return undefined
    const planned = new Map([[proposed.batchId, proposed]])
    const standingValuesOf: StandingValues = (other) => {
      const order = planned.get(other.batch.id)
      if (order) return [standingValueIn(order)]
      const forced = [other.accepted, this.justifications.ownOrderOf(other)]
        .filter((one) => one !== undefined)
        .filter((one) => this.#countsAsForced(one))
      const superseded = (other.superseded ?? []).filter(({ ballot }) => forced.every((one) => one.ballot <= ballot))
      return this.justifications.standingValuesOf({ ...other, superseded })
    }
    // A concession replaces accepts, but not what this signer has proposed itself (NACK-11).
    const ownValuesOf: StandingValues = (other) => {
      const own = this.justifications.ownOrderOf(other)
      return own && !other.committed ? [standingValueIn(own)] : []
    }
    // The loop also visits the entries that it adds.
    for (const { batchId, value } of planned.values()) {
      const known = present(this.ctx.journal.get(batchId), 'the batch of a validated ORDER')
      if (findUnordered(known, value, ownValuesOf).size > 0) return undefined
      for (const named of findUnordered(known, value, standingValuesOf).keys()) {
        const replacement = planned.has(named) ? undefined : this.#replacementFor(named)
        if (!replacement) return undefined
        planned.set(named, replacement)
      }
    }
    return [...planned.values()].slice(1)
  }

  #countsAsForced({ batchId, proof }: Order): boolean {
    if (proof.type === 'votes') return false
    if (this.ctx.finality.accepts?.isAlwaysForced(batchId)) return true
    return forcedValue(this.ctx, proof.promises, countSigners(proof.promises.statements)) !== undefined
  }

  /** Returns the kept ORDER that may take the place of this signer's last accept (NACK-6). */
  #replacementFor(batchId: Id): Order | undefined {
    const known = this.ctx.journal.get(batchId)
    const kept = this.#kept.get(batchId)
    if (!known?.accepted || !kept || kept.ballot <= known.accepted.ballot) return undefined
    if (known.committed || known.provisional || !this.ctx.maySign(known) || !this.admits(known, kept)) return undefined
    return this.ctx.finality.accepts?.mayBeFinal(known.accepted) ? undefined : kept
  }
}
