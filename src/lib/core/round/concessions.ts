/**
 * Lets a signer give up accepted values that were never decided, when they keep it from accepting
 * a forced value (protocol/recovery.md, *Conceding refused values*). Each of them may conflict with
 * the replacement of another, so the signer replaces them all in one step.
 */
import { countSigners } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SynchronyGuard } from '../finality/synchrony-guard.js'
import type { KnownBatch } from '../journal/batch-state.js'
import { type Order, stripOrder } from '../model/certificate.js'
import { forcedValue } from '../model/promise-validation.js'
import { isSameValue } from '../model/signed-statement-digests.js'
import type { Value } from '../model/vote-tally.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Justifications, StandingValue } from './justifications.js'

/** Returns the values that count for a conflicting batch in ACCEPT-6. */
export type StandingValues = (other: KnownBatch) => readonly StandingValue[]

/** Finds the batches that a value would leave unordered against the given batch. */
type FindUnordered = (known: KnownBatch, value: Value, standingValuesOf: StandingValues) => ReadonlyMap<Id, unknown>

export class Concessions {
  /** For each undecided batch, the highest valid ORDER whose value counts as forced. */
  readonly #kept = new Map<Id, Order>()
  /** For each undecided batch, the last ballots whose ORDER was allowed to displace the kept one. */
  readonly #displacing = new Map<Id, number[]>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly guard: SynchronyGuard,
    private readonly justifications: Justifications,
  ) {}

  /** Keeps a validated ORDER, which this signer may refuse or be unable to accept for now. */
  keep(order: Order): void {
    if (this.#countsAsForced(order) && order.ballot > (this.#kept.get(order.batchId)?.ballot ?? 0))
      this.#kept.set(order.batchId, stripOrder(order))
  }

  discard(batchId: Id): void {
    this.#kept.delete(batchId)
    this.#displacing.delete(batchId)
  }

  /**
   * Whether a validated ORDER may be kept or accepted (NACK-9). Either would keep this signer from
   * conceding the kept one, which the same coordinators must not achieve again and again.
   */
  admits({ batch, accepted }: KnownBatch, order: Order): boolean {
    const { ballot, value } = order
    const { clusterId, asyncByzantineBound } = this.ctx.manifest
    const kept = this.#kept.get(batch.id)
    if (!kept || !accepted || kept.ballot <= accepted.ballot || ballot < kept.ballot) return true
    if ([accepted.value, value].some((other) => isSameValue(clusterId, kept.value, other))) return true
    // Honest coordinators repeat a changed value, and would push the one that changed it off the list.
    if (this.#isForced(order) && !isSameValue(clusterId, accepted.value, value)) return true
    const last = this.#displacing.get(batch.id) ?? []
    if (last.includes(ballot)) return true
    const coordinator = this.ctx.coordinatorOf(batch, ballot)
    if (last.some((earlier) => this.ctx.coordinatorOf(batch, earlier) === coordinator)) return false
    this.#displacing.set(batch.id, [ballot, ...last].slice(0, asyncByzantineBound))
    return true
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
      if (order) return [{ value: order.value, justification: { type: 'order', order } }]
      const isLastForced = other.accepted && this.#countsAsForced(other.accepted)
      return this.justifications.standingValuesOf(isLastForced ? { ...other, superseded: [] } : other)
    }
    // The loop also visits the entries that it adds.
    for (const { batchId, value } of planned.values()) {
      const known = present(this.ctx.journal.get(batchId), 'the batch of a validated ORDER')
      for (const named of findUnordered(known, value, standingValuesOf).keys()) {
        const replacement = planned.has(named) ? undefined : this.#replacementFor(named)
        if (!replacement) return undefined
        planned.set(named, replacement)
      }
    }
    return [...planned.values()].slice(1)
  }

  #countsAsForced(order: Order): boolean {
    if (order.proof.type === 'votes') return false
    // A fence may wait for the very batch that its outdated accept blocks (EPOCH-43), so too few
    // signers would ever accept a new value to force it.
    return (this.ctx.isGuarded && this.ctx.journal.fences.includes(order.batchId)) || this.#isForced(order)
  }

  #isForced({ proof }: Order): boolean {
    if (proof.type === 'votes') return false
    return forcedValue(this.ctx, proof.promises, countSigners(proof.promises.statements)) !== undefined
  }

  /** Returns the kept ORDER that may take the place of this signer's last accept (NACK-6). */
  #replacementFor(batchId: Id): Order | undefined {
    const known = this.ctx.journal.get(batchId)
    const kept = this.#kept.get(batchId)
    if (!known?.accepted || !kept || kept.ballot <= known.accepted.ballot) return undefined
    if (known.committed || known.lock || !this.ctx.maySign(known)) return undefined
    // With more than f_a Byzantine signers, only the guard shows that the old value is not final.
    const mayBeFinal =
      this.ctx.isGuarded &&
      (!this.guard.hasWaitedAbove(batchId, known.accepted.ballot) ||
        this.certificates.unevaluatedVotesOf(batchId).length > 0)
    return mayBeFinal ? undefined : kept
  }
}
