/**
 * Lets a coordinator abandon a ballot whose ORDER too many signers have refused
 * (protocol/recovery.md, *After a refused ORDER*).
 */
import { countSigners } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { justifiedBatchId, type Order } from '../../model/certificate.js'
import type { MessageOf } from '../../model/message.js'
import { forcedValue } from '../../model/promise-validation.js'
import { omitsBatch } from '../../model/vote-tally.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Justifications } from '../round/justifications.js'
import type { SignerContext } from '../shared-signer-state.js'

interface BallotControl {
  ballotOf(batchId: Id): number
  shortenTimeouts(batchIds: Iterable<Id>): void
  requestBallot(known: KnownBatch, next: number, isGivingUp: boolean): void
}

/** A ballot of this coordinator whose ORDER at least one signer has refused. */
interface RefusedBallot {
  readonly known: KnownBatch
  readonly order: Order
  readonly signers: Set<number>
  /** The batches that the value omits, as the refusals have proved. */
  readonly blockers: Set<Id>
}

export class Refusals {
  readonly #refused = new Map<Id, RefusedBallot>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly ballots: BallotControl,
    private readonly certificates: Certificates,
    private readonly justifications: Justifications,
  ) {}

  /**
   * Handles another signer's refusal of the ORDER message that this signer sent as coordinator.
   * The refusal carries proof that certain conflicting batches must be ordered first, and this
   * signer will list those batches in its next promise. If too few signers remain to form a quorum
   * of accepts, this signer requests the next ballot.
   */
  onRefusal(from: number, { batchId, ballot, backings: justifications }: MessageOf<'refuse'>): void {
    const { journal, manifest, connected, self, timers } = this.ctx
    const known = journal.get(batchId)
    const order = known?.orders.get(ballot)
    if (!known || known.committed || !order) return
    const omitted = justifications.filter((one) => omitsBatch(order.value, justifiedBatchId(one), journal.logs))
    this.justifications.receive(from, known.batch, omitted)
    const proved = omitted.filter((one) => this.justifications.find(known.batch, justifiedBatchId(one)))
    for (const one of proved) if (one.type === 'certificate') this.certificates.receive(from, one.certificate)
    // Replayed refusals would otherwise end every later ballot early.
    if (known.committed || this.ballots.ballotOf(batchId) > ballot) return
    const refused = this.#refusedBallotOf(known, order)
    if (refused.signers.has(from)) return
    refused.signers.add(from)
    const blockers = proved.map(justifiedBatchId)
    for (const blocker of blockers) refused.blockers.add(blocker)
    this.ballots.shortenTimeouts(blockers)
    const accepting = [self, ...connected].filter((signer) => !refused.signers.has(signer))
    if (accepting.length >= manifest.quorum) return
    if (!this.#wouldFailAgain(refused)) this.#abandon(refused)
    else if (!timers.has(`abandon ${batchId}`))
      this.ctx.setAdaptiveTimer(`abandon ${batchId}`, manifest.timing.hopTimeoutMs, () => this.#abandon(refused))
  }

  /** Abandons the waiting ballots whose blockers are now all committed. */
  onBatchCommitted(batchId: Id): void {
    this.#discard(batchId)
    for (const [other, refused] of this.#refused)
      if (this.ctx.timers.has(`abandon ${other}`) && !this.#wouldFailAgain(refused)) this.#abandon(refused)
  }

  #refusedBallotOf(known: KnownBatch, order: Order): RefusedBallot {
    const { batchId, ballot } = order
    if (this.#refused.get(batchId)?.order.ballot !== ballot) this.#discard(batchId)
    return getOrAdd(this.#refused, batchId, () => ({ known, order, signers: new Set(), blockers: new Set() }))
  }

  /**
   * No ballot can add a blocker to a forced value (NACK-13). Without a wait, the batch would go
   * through one refused ballot after another until its blockers are decided. Ballot 2 still starts
   * at once, because the blockers are usually decided while it runs.
   */
  #wouldFailAgain({ order: { ballot, proof }, blockers }: RefusedBallot): boolean {
    return (
      ballot > 1 &&
      proof.type === 'promises' &&
      forcedValue(this.ctx, proof.promises, countSigners(proof.promises.statements)) !== undefined &&
      [...blockers].some((blocker) => this.ctx.journal.undecided.has(blocker))
    )
  }

  #abandon({ known, order: { batchId, ballot } }: RefusedBallot): void {
    this.ctx.timers.clear(`abandon ${batchId}`)
    if (this.ballots.ballotOf(batchId) <= ballot) this.ballots.requestBallot(known, ballot + 1, true)
  }

  #discard(batchId: Id): void {
    if (this.#refused.delete(batchId)) this.ctx.timers.clear(`abandon ${batchId}`)
  }
}
