/**
 * Keeps the state of each round while it is needed, and bounds the memory that a Byzantine
 * signer can fill with rounds that never end (protocol/messages.md, *Held messages*).
 */

import type { Id } from '../../../base/bytes.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import type { Order } from '../../model/certificate.js'
import type { Batch } from '../../model/transaction.js'
import { HeldMessages } from '../held-messages.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import { Round } from './round-state.js'

export class OpenRounds {
  readonly #rounds = new Map<Id, Round>()
  /**
   * The rounds whose ORDER this signer has not accepted. A Byzantine root signer can sign a huge,
   * invalid ORDER for each of its batches, and each round would keep one. They therefore count
   * against that root signer's budget. A round that is pushed out is forgotten, as in a restart.
   */
  readonly #unaccepted = new HeldMessages<Round>(
    () => this.ctx.heldMemory,
    1,
    (round) => {
      delete round.order
      this.#forget(round.batch.id)
    },
  )
  /**
   * The rounds of batches that were not admitted. A signer forwards a batch before it validates it
   * (PROPOSE-3), so a Byzantine ancestor can open any number of rounds, and a Byzantine descendant
   * can fill them with votes. What each of them has sent counts against its own budget.
   */
  readonly #unadmitted = new HeldMessages<Round>(
    () => this.ctx.heldMemory,
    Number.POSITIVE_INFINITY,
    (round) => this.#abandon(round),
  )
  /** The rounds that stay only for late responses (RELAY-7). Their statements may be padded. */
  readonly #decided = new HeldMessages<Round>(
    () => this.ctx.heldMemory,
    Number.POSITIVE_INFINITY,
    (round) => this.#abandon(round),
  )

  constructor(
    private readonly ctx: SignerContext,
    private readonly admission: BatchAdmission,
  ) {}

  get(batchId: Id): Round | undefined {
    return this.#rounds.get(batchId)
  }

  values(): Iterable<Round> {
    return this.#rounds.values()
  }

  open(batch: Batch, reference: ArrivalView): Round {
    const round = new Round(this.ctx, batch, reference)
    this.#rounds.set(batch.id, round)
    return round
  }

  /** Whether a batch is neither admitted nor waiting for earlier batches of its root signer. */
  isTurnedAway(batchId: Id): boolean {
    return !this.ctx.journal.hasArrived(batchId) && !this.admission.outOfSequenceBatch(batchId)
  }

  /** Counts what `from` has added to the round of a turned-away batch against its budget. */
  chargeUnadmitted(round: Round, from: number, content: object): void {
    this.#unadmitted.hold(from, round.batch.id, content, round)
  }

  /** Counts an ORDER against its root signer's budget, until this signer accepts it. */
  chargeOrder(round: Round, order: Order): void {
    if (round.batch.initiator !== this.ctx.self)
      this.#unaccepted.hold(round.batch.initiator, order.batchId, order, round)
  }

  chargeDecided(round: Round): void {
    this.#decided.hold(round.batch.initiator, round.batch.id, [round.passed?.message, round.order, round.lock], round)
  }

  onOrderAccepted(batchId: Id): void {
    this.#unaccepted.take(batchId)
  }

  /**
   * Schedules the deletion of a round's state for a time when no more late responses are expected.
   * That time is rounded up so that many rounds are deleted together.
   */
  closeLater(batchId: Id): void {
    const { timers, now, manifest } = this.ctx
    const { hopTimeoutMs } = manifest.timing
    timers.set(`round ${batchId}`, (Math.ceil(now / hopTimeoutMs) + 4) * hopTimeoutMs, () =>
      this.#closeUnlessNeeded(batchId),
    )
  }

  /**
   * A batch that waits for its root signer's share will be admitted, and the late votes need its round
   * to travel up (PROPOSE-13). Without them, it would hold up its keys until a recovery ballot, and
   * its root signer would run into debt again.
   */
  #closeUnlessNeeded(batchId: Id): void {
    if (this.admission.gate?.get(batchId)) this.closeLater(batchId)
    else if (this.ctx.journal.undecided.has(batchId) && !this.#rounds.get(batchId)?.passed)
      this.#unadmitted.take(batchId)
    else this.#close(batchId)
  }

  /**
   * Answers the open requests for votes first. A Byzantine root signer could otherwise have this signer
   * turn its batches away, until enough honest parents report that it never answered (VOTE-11).
   */
  #forget(batchId: Id): void {
    const round = this.#rounds.get(batchId)
    if (!round) return
    const { votes, postponed } = round
    for (const to of votes.takeUnanswered()) this.ctx.send(to, { type: 'vote', batchId, votes: null, postponed })
    this.#rounds.delete(batchId)
  }

  #close(batchId: Id): void {
    this.#forget(batchId)
    this.#unadmitted.take(batchId)
    this.#decided.take(batchId)
    for (const round of this.#unaccepted.take(batchId)) delete round.order
  }

  /** Closes a round early, with the timers that would retain it. */
  #abandon({ batch: { id }, tree }: Round): void {
    const { timers, self } = this.ctx
    this.#close(id)
    for (const name of [`round ${id}`, `flush vote ${id}`]) timers.clear(name)
    for (const signer of tree.subtreeOf(self))
      for (const name of [`vote ${id} ${signer}`, `asked vote ${id} ${signer}`]) timers.clear(name)
  }
}
