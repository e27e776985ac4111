/**
 * Lets a coordinator verify the blockers that signers report (protocol/recovery.md,
 * *Fetching justifications*). A report that cannot be verified never reaches the ORDER message.
 */
import type { Id } from '../../../base/bytes.js'
import { heightsOn } from '../../model/arrival-view.js'
import { justifiedBatchId } from '../../model/certificate.js'
import { isLongRecovery } from '../../model/long-recovery.js'
import type { SignedPromise } from '../../model/message.js'
import { MAX_BLOCKERS, promiseDigest } from '../../model/signed-statement-digests.js'
import type { Batch } from '../../model/transaction.js'
import { type CountedView, omitsBatch, slowValue, tallyOf } from '../../model/vote-tally.js'
import type { Justifications } from '../round/justifications.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { VerifiedJustification } from '../voting/derive-value-from-votes.js'

/** The reports about blockers in one ballot, by signer. */
export interface BlockerReports {
  readonly ballot: number
  readonly promises: ReadonlyMap<number, SignedPromise>
  /** The blockers that did not fit into the signer's promise. */
  readonly furtherBlockers: ReadonlyMap<number, readonly Id[]>
}

export class BlockerCollector {
  constructor(
    private readonly ctx: SignerContext,
    private readonly justifications: Justifications,
  ) {}

  /**
   * Verifies the reported blockers that the value from these votes would omit (SELECT-15). If more
   * may become verifiable, `isComplete` is false, and `retry` is called when that happens.
   */
  collect(
    batch: Batch,
    { ballot, promises, furtherBlockers }: BlockerReports,
    votes: readonly CountedView[],
    isCertified: boolean,
    retry: () => void,
  ): { verified: VerifiedJustification[]; isComplete: boolean } {
    const { ctx, justifications } = this
    const verified = new Map<Id, VerifiedJustification>()
    const isJustified = (blockerId: Id): boolean => {
      const found = justifications.find(batch, blockerId)
      if (found) verified.set(blockerId, found)
      return found !== undefined
    }
    const hasReports = furtherBlockers.size > 0 || [...promises.values()].some(({ backings }) => backings.length > 0)
    const isOmitted = hasReports ? this.#omittedBy(batch, ballot, votes) : () => false
    let isComplete = true
    for (const [signer, { backings }] of promises) {
      // Any blocker may void the certificate, which then does not determine the value (GUARD-26).
      const attached = backings.filter((one) => isCertified || isOmitted(justifiedBatchId(one)))
      if (attached.length > 0 && !justifications.receive(signer, batch, attached, retry)) isComplete = false
      for (const one of attached) isJustified(justifiedBatchId(one))
    }
    for (const [signer, ids] of furtherBlockers) {
      // A stated base covers the executed ones, however many they are (SELECT-14).
      const lacking = ids.filter((named) => !ctx.journal.isExecuted(named) && isOmitted(named) && !isJustified(named))
      if (lacking.length === 0 || signer === ctx.self) continue
      justifications.request(signer, batch.id, ballot, lacking, retry)
      isComplete = false
    }
    return { verified: [...verified.values()], isComplete }
  }

  /**
   * Returns whether the value from these votes omits a batch, or in a long recovery whether a value
   * from other votes could (NACK-12). Uncountable votes omit all.
   */
  #omittedBy({ keys }: Batch, ballot: number, votes: readonly CountedView[]): (batchId: Id) => boolean {
    const { journal, manifest } = this.ctx
    const { logs } = journal
    const tally = tallyOf(keys, votes, logs) ?? tallyOf(keys, votes, logs, heightsOn(journal.scopeOf(keys), logs))
    if (!tally || 'behindOn' in tally) return () => true
    const inclusion = manifest.inclusion * (isLongRecovery(manifest, ballot) ? 2 : 1)
    const value = slowValue(tally, { ...manifest, inclusion })
    return (batchId) => omitsBatch(value, batchId, logs)
  }

  /**
   * A value may add only blockers that some promise lists, so the coordinator lists the others in
   * its own promise (SELECT-17). No other signer has seen that promise, so it can be signed again.
   */
  withAllListed<P extends SignedPromise>(
    batchId: Id,
    ballot: number,
    promises: ReadonlyMap<number, P>,
    verified: readonly VerifiedJustification[],
  ): ReadonlyMap<number, P> {
    const { self, manifest } = this.ctx
    const own = promises.get(self)
    const listed = new Set([...promises].flatMap(([signer, { blockers }]) => (signer === self ? [] : blockers)))
    const unlisted = verified.map(({ blockerId }) => blockerId).filter((blockerId) => !listed.has(blockerId))
    if (!own || unlisted.every((blockerId) => own.blockers.includes(blockerId))) return promises
    const statement = { ...own, blockers: unlisted.slice(0, MAX_BLOCKERS).sort() }
    const signature = this.ctx.sign(promiseDigest(manifest, batchId, ballot, statement))
    return new Map(promises).set(self, { ...statement, signature })
  }
}
