/**
 * What the guard adds to the end of an epoch (protocol/epochs.md). A signer stays in the old epoch
 * until a quorum has executed the reconfiguration, because slower signers may need its help to
 * finalize their batches. A batch on which it votes meanwhile is ordered after the reconfiguration.
 */

import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { isFence } from '../../model/dependency-keys.js'
import { isSameSet } from '../../model/epoch-closing-certificate.js'
import { omitsBatch, type Value } from '../../model/vote-tally.js'
import { ConnectionMap } from '../connections.js'
import { evictedSigner, removedSigner, requiredConfirmations } from '../finality/other-signers.js'
import type { EpochRules, Rollback } from '../finality-interface.js'
import type { SignerContext } from '../shared-signer-state.js'

export class GuardedEpochs implements EpochRules {
  /** By signer and reconfiguration, the value digest that it reported on its latest connection. */
  readonly #reported: ConnectionMap<Map<Id, Id>>

  constructor(
    private readonly ctx: SignerContext,
    private readonly rollBack: (rollback: Rollback) => void,
  ) {
    this.#reported = new ConnectionMap(ctx.connections, 'latest')
  }

  get mayRollBack(): boolean {
    return this.ctx.journal.closing === undefined
  }

  /**
   * An honest signer accepts a fence only once its earlier batches are decided. If the others
   * turned such a batch away for exceeding a limit, the epoch would never end (EPOCH-43).
   */
  mayHoldUpFence(keys: readonly string[]): boolean {
    return !isFence(keys) && this.ctx.journal.fences.length > 0
  }

  /**
   * More than f_a Byzantine signers can vote both ways. They could get a fence decided without a
   * batch, and use this signer's vote to decide that batch without the fence. This signer therefore
   * waits for each omitted batch on which it may have cast such a vote (EPOCH-43).
   */
  mustAwaitBatches(fenceId: Id, value: Value): boolean {
    const { journal, rules } = this.ctx
    const isAwaited = (batchId: Id) =>
      omitsBatch(value, batchId, journal.logs) && this.#mayHaveVotedBefore(batchId, fenceId)
    return rules.fenceAwaitsEarlierBatches && [...journal.undecided].some(isAwaited)
  }

  /** Whether this signer's vote on a batch may help to decide it without the fence. */
  #mayHaveVotedBefore(batchId: Id, fenceId: Id): boolean {
    const { journal } = this.ctx
    const known = journal.get(batchId)
    // A fence is never decided by votes alone, so the accept rules order any two fences.
    if (!known || isFence(known.batch.keys)) return false
    return known.isForgotten === true || journal.unvoted.has(batchId) || !known.frozen.pending.includes(fenceId)
  }

  /**
   * Suppose that only this signer had executed a batch when it crashed, and that the others then
   * moved the batch behind the fence. If the batch has no keys, it is in no key's log, and log
   * verification finds no difference. The closing certificate shows it (EPOCH-50).
   */
  rollBackIfClosedOtherwise(): boolean {
    const { journal } = this.ctx
    const { closing, logs } = journal
    if (!closing || logs.count < closing.executed || isSameSet(closing, journal.executedSet)) return false
    const validBatches = Math.max(journal.pruned, journal.epochStartPosition)
    if (validBatches >= logs.count) return false
    this.rollBack({ reason: 'the epoch was closed without a batch that this signer has executed', validBatches })
    return true
  }

  /**
   * A running quorum can include signers that need a snapshot, which exists only in the next epoch.
   * If this signer waited for their reports, each side would wait for the other. After a timeout,
   * f_s + 1 reports therefore suffice for a fence: that many signers of every quorum have signed
   * its closing certificate (EPOCH-56). Without a fence, only the signers that are down are no
   * longer awaited (EPOCH-58).
   */
  requiredReports(agreeing: readonly number[], announcedAt: number | undefined): number {
    const { manifest, journal, heardUntil, self, connected } = this.ctx
    const isOverdue = announcedAt !== undefined && heardUntil >= announcedAt + manifest.timing.recoveryTimeoutMs
    // An evicted signer serves nobody in the next epoch, so it stays to help slower signers.
    if (!isOverdue || removedSigner(this.ctx) === self) return manifest.quorum
    if (journal.closing) return manifest.syncByzantineBound + 1
    const down = manifest.n - new Set([self, ...connected, ...agreeing]).size
    return down > manifest.crashBound ? manifest.quorum : manifest.quorum - down
  }

  onReport(from: number, batchId: Id, digest: Id): void {
    getOrAdd(this.#reported, from, () => new Map()).set(batchId, digest)
  }

  /**
   * If no other signer received this signer's certificate for the reconfiguration, the others may
   * have decided another value in a later ballot. This signer would then wait for ever for a quorum
   * to confirm its own. After a restart, log verification detects the same.
   */
  rollBackIfContradicted(): void {
    const { journal, isVerifyingLog } = this.ctx
    const end = journal.closingReconfiguration && this.ctx.finalOf(journal.closingReconfiguration)
    if (!end || isVerifyingLog) return
    const disagreeing = [...this.#reported].flatMap(([signer, reported]) => {
      const digest = reported.get(end.batchId)
      return digest !== undefined && digest !== end.valueDigest && signer !== evictedSigner(this.ctx) ? signer : []
    })
    if (disagreeing.length === 0 || disagreeing.length < requiredConfirmations(this.ctx)) return
    this.rollBack({
      reason: `signers ${disagreeing.sort((a, b) => a - b).join(', ')} finalized the reconfiguration with a different value`,
      validBatches: journal.logs.positionOf(end.batchId) ?? -1,
    })
  }
}
