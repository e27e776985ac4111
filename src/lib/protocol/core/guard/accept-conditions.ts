/** The guard's conditions for signing an accept (protocol/guard.md, *Accepting*). */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { certifiedValue, type Order } from '../../model/certificate.js'
import { isSameValue } from '../../model/signed-statement-digests.js'
import type { StandingValue } from '../../model/standing-value.js'
import { countedViews } from '../../model/vote-set.js'
import { areEquivalent, omitsBatch, surelyIncludeBatch, type Value } from '../../model/vote-tally.js'
import type { AcceptObstacle, AcceptRules } from '../finality-interface.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { GuardParts } from './guard-parts.js'
import { batchesVoiding, bindingOf } from './void-certificates.js'

export class AcceptConditions implements AcceptRules {
  constructor(
    private readonly ctx: SignerContext,
    private readonly parts: Pick<GuardParts, 'notices' | 'waits' | 'inquiries' | 'unevaluated'>,
  ) {}

  findObstacle(known: KnownBatch, order: Order): AcceptObstacle | undefined {
    const { batchId, ballot } = order
    const { heardUntil, rules } = this.ctx
    // This signer has missed the PREPARE, so it has asked nobody for objections. The coordinator
    // will send the PREPARE again (GUARD-8).
    if (!known.committed && ballot > 0 && !this.parts.notices.hasAnnounced(batchId, ballot))
      return { type: 'unannounced' }
    const answeredAt = this.#answeredAt(batchId, ballot)
    const until = heardUntil < answeredAt ? answeredAt : this.#inquireAboutVoiding(known, ballot)
    if (heardUntil < until) return { type: 'wait', until }
    const binding = rules.locksBind ? bindingOf(this.ctx, known) : undefined
    return binding && !this.#isAllowedBy(binding, order, known)
      ? { type: 'contradicted', by: binding.certificate }
      : undefined
  }

  /**
   * Let A be this batch, and B a conflicting batch with a fast certificate that this signer cannot
   * count yet. B may be final at other signers. If the value does not list B as a predecessor of A,
   * the two batches could end up unordered (GUARD-11).
   *
   * That cannot happen if enough votes in B's certificate list A. Nor can it happen if the value
   * has a certificate already: of two fast certificates, one always lists the other batch, and a
   * slow one makes B's certificate void unless that lists A.
   *
   * B may also be A itself. Byzantine signers can invent a forced value, so it may even list A.
   */
  mayContradictUnevaluated(known: KnownBatch, value: Value): boolean {
    const { journal, manifest } = this.ctx
    const { id, keys } = known.batch
    const mayContradict = (named: Id) =>
      this.parts.unevaluated.of(named).some((votes) => !surelyIncludeBatch(countedViews(votes), id, manifest)) &&
      (named === id || omitsBatch(value, named, journal.logs))
    return !this.#isCertified(known, value) && [...journal.pendingOn(keys)].some(mayContradict)
  }

  /**
   * Every ballot of a batch A must repeat the value of its slow certificate. Suppose that this
   * signer once accepted a value for a conflicting batch B that leaves the two unordered. The ORDER
   * that would replace that accept may be uncountable until A is executed, so each batch would wait
   * for the other. The accept therefore counts only while it may be final somewhere (GUARD-46).
   */
  filterFor(known: KnownBatch, value: Value): ((standing: StandingValue) => boolean) | undefined {
    if (known.provisional?.certificate.type !== 'slow' || !this.#isCertified(known, value)) return undefined
    return ({ justification }) => justification.type === 'certificate' || this.mayBeFinal(justification.order)
  }

  /**
   * More than f_a Byzantine signers can hide a certificate from the promises of later ballots. But
   * a signer that holds it as final sends it in response to the NOTICE of any such ballot.
   */
  mayBeFinal({ batchId, ballot }: Order): boolean {
    const announced = [...(this.parts.notices.get(batchId)?.announced.keys() ?? [])]
    const hasHeardAll = announced.some(
      (later) => later > ballot && this.#answeredAt(batchId, later) <= this.ctx.heardUntil,
    )
    return !hasHeardAll || this.parts.unevaluated.of(batchId).length > 0
  }

  /**
   * A signer's old accept for a fence can make it refuse a batch, while the accepts of a new value
   * for the fence wait for that very batch (EPOCH-43). Too few signers would ever accept the new
   * value to force it, so they may concede it without that.
   */
  isAlwaysForced(batchId: Id): boolean {
    return this.ctx.journal.fences.includes(batchId)
  }

  /** Returns when the wait for objections to this signer's NOTICE ends (GUARD-7). */
  #answeredAt(batchId: Id, ballot: number): number {
    const wait = this.parts.notices.get(batchId)?.announced.get(ballot)
    if (!wait || !this.ctx.rules.noticeWait) return Number.NEGATIVE_INFINITY
    return this.parts.waits.answeredAt(wait)
  }

  /**
   * Returns the time from which an accept in this ballot may disregard void certificates.
   *
   * Suppose that an honest signer objects with its final fast certificate for B, but this signer
   * holds a provisional slow certificate for W that makes it void. A later ballot may have replaced
   * the one for W, and a Byzantine signer has shown it only to silence the objection. This signer
   * therefore asks about W once its wait for the ballot is over, and waits another 2Δ (GUARD-33).
   */
  #inquireAboutVoiding({ batch, committed }: KnownBatch, ballot: number): number {
    const { journal, rules } = this.ctx
    const waits = this.parts.notices.get(batch.id)?.voidInquiries
    let answeredAt = Number.NEGATIVE_INFINITY
    if (!waits || committed || !rules.voidingLocksInquired) return answeredAt
    for (const named of journal.pendingOn(batch.keys)) {
      const other = journal.get(named)
      for (const voiding of other?.provisional ? batchesVoiding(this.ctx, other, other.provisional) : []) {
        const provisional = journal.get(voiding)?.provisional
        if (!provisional) continue
        const ask = () => this.parts.inquiries.askAll(voiding, provisional.certificate)
        answeredAt = Math.max(answeredAt, getOrAdd(waits, `${ballot}/${voiding}`, ask).endsAt)
      }
    }
    return answeredAt
  }

  /**
   * Whether the certificate that this signer holds allows the value of a validated ORDER. Two fast
   * certificates of a batch decide the same order, but can state it from different bases. If their
   * holders refused each other's values, no ballot would reach a quorum (GUARD-36).
   */
  #isAllowedBy(held: Decision, { value, proof }: Order, { batch }: KnownBatch): boolean {
    const { manifest, journal } = this.ctx
    if (isSameValue(manifest.clusterId, held.value, value)) return true
    const shown = proof.type === 'promises' ? proof.promises.certificate : null
    if (held.certificate.type !== 'fast' || shown?.type !== 'fast') return false
    const fast = certifiedValue(manifest, shown, batch.keys, journal.logs)
    if (fast === 'undecided' || 'behindOn' in fast) return false
    return isSameValue(manifest.clusterId, fast, value) && areEquivalent(held.value, value, batch.keys, journal.logs)
  }

  #isCertified({ provisional }: KnownBatch, value: Value): boolean {
    return provisional !== undefined && isSameValue(this.ctx.manifest.clusterId, provisional.value, value)
  }
}
