/**
 * The finality of a production cluster: every valid certificate is final. Quorum intersection alone
 * keeps a later ballot from deciding another value (protocol/why.md), so no rule depends on time,
 * and nothing that a signer has executed is ever taken back.
 */
import type { Id } from '../../../base/bytes.js'
import { type StandingValue, standingByOrder } from '../../model/standing-value.js'
import type { Finality, ReceivedCertificate } from '../finality-interface.js'
import type { Decision, KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { executedDigestOf } from '../sync/confirm-certificates-with-other-signers.js'
import type { Certificates } from './handle-incoming-certificates.js'

export class ImmediateFinality implements Finality {
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
  ) {}

  onCertified(known: KnownBatch, { certificate, from, isVouched }: ReceivedCertificate): void {
    this.certificates.commit(known, certificate, from, isVouched)
  }

  /**
   * A signer that installs a snapshot keeps its certificates for the batches that the snapshot has
   * not executed, because no other running signer may have them (LOSS-37).
   */
  commitStored(): void {
    const { journal, self } = this.ctx
    for (const batchId of [...journal.undecided]) {
      const known = journal.get(batchId)
      if (known?.provisional) this.certificates.commit(known, known.provisional.certificate, self)
    }
  }

  bindingOf({ committed }: KnownBatch): Decision | undefined {
    return committed
  }

  /**
   * A Byzantine coordinator can collect a lock for an endorsed value, hide it, and show it ballots
   * later. If this signer had forgotten that value meanwhile, it could have endorsed a conflicting
   * batch that leaves the two unordered. Every endorsed value therefore stands (LOCK-10).
   */
  earlierValuesOf({ endorsed = [] }: KnownBatch): StandingValue[] {
    return endorsed.slice(this.ctx.rules.endorsementsKept ? 0 : -1).map(standingByOrder)
  }

  attest(batchId: Id): Id | null {
    return executedDigestOf(this.ctx.journal, batchId)
  }

  /**
   * Reading the other signers' logs usually reveals the outcome. But a reconfiguration can wait for
   * a batch that its epoch leaves unexecuted, and that batch will never be in a log.
   */
  requestOutcome({ batch }: KnownBatch): void {
    const { journal, connected } = this.ctx
    const isAwaited = [...journal.waiting.values()].some((on) => 'batchId' in on && on.batchId === batch.id)
    if (isAwaited) for (const signer of connected) this.ctx.send(signer, { type: 'fetch', ids: [batch.id] })
  }
}
