/**
 * Judges the log of a restarted signer by its comparisons with other signers (protocol/guard.md,
 * RESTART-8 and RESTART-9). `log-verification.ts` makes the comparisons, and acts on the verdict.
 */
import type { Id } from '../../../base/bytes.js'
import type { Rollback } from '../finality-interface.js'
import type { SignerContext } from '../shared-signer-state.js'
import { maxLateSigners } from './finality-conditions.js'
import type { GuardParts } from './guard-parts.js'
import { inquireAboutCommitted } from './inquiries.js'
import { ResponseWait } from './response-wait.js'
import { countValidBatches } from './rollback-point.js'

/** For how many recovery timeouts a rollback waits for slow signers that could prevent it. */
const SLOW_SIGNER_TIMEOUTS = 4

/** What the comparisons have shown so far. */
export interface Findings {
  /** For each signer that agrees with the local log, the local batches that it lacks. */
  missingBySigner: readonly ReadonlySet<Id>[]
  /** The number of such signers that must hold a batch to confirm it. */
  sufficient: number
  /** The number of signers that contradict the local log. */
  contradicting: number
  /** Whether the verification has lasted a recovery timeout. */
  isOverdue: boolean
}

export class LogVerdict {
  /** For each batch about which all signers were asked, the wait for their responses. */
  readonly #waits = new Map<Id, ResponseWait>()
  /** When a certificate was first found not to be final. */
  #doubtedAt: number | undefined

  constructor(
    private readonly ctx: SignerContext,
    private readonly parts: Pick<GuardParts, 'conditions' | 'notices' | 'replaced'>,
  ) {}

  onConnected(signer: number): void {
    inquireAboutCommitted(this.ctx, signer, this.#waits.keys())
  }

  judge(findings: Findings): 'verified' | 'pending' | Rollback {
    const missing = [...new Set(findings.missingBySigner.flatMap((ids) => [...ids]))]
    const unconfirmed = missing.filter((batchId) => !this.#isConfirmed(batchId, findings))
    const contested = unconfirmed.filter((batchId) => this.#isContested(batchId))
    if (contested.length > 0)
      return this.#mayYetBeConfirmed(unconfirmed, findings) ? 'pending' : this.#rollbackFor(contested, unconfirmed)
    if (this.#hasHeardEnough(unconfirmed, findings)) return 'verified'
    this.#inquireOfAll(missing)
    return 'pending'
  }

  #isConfirmed(batchId: Id, findings: Findings): boolean {
    const { crashBound, syncByzantineBound } = this.ctx.manifest
    const { missingBySigner, sufficient, contradicting, isOverdue } = findings
    const isLowered = isOverdue && contradicting <= crashBound && this.#mayBeDeniedFalsely(batchId, findings)
    const holders = missingBySigner.filter((ids) => !ids.has(batchId)).length
    return holders >= (isLowered ? Math.min(syncByzantineBound, sufficient) : sufficient)
  }

  /**
   * Up to n − q Byzantine signers can deny having a batch that the honest ones have pruned. If this
   * signer rolled it back on their word, nobody could supply it again. It therefore waits for more
   * signers, and in the end makes do with f_s holders.
   */
  #mayBeDeniedFalsely(batchId: Id, { missingBySigner }: Findings): boolean {
    return missingBySigner.filter((ids) => ids.has(batchId)).length <= this.ctx.manifest.crashBound
  }

  /** Whether the certificate of an executed batch would not be final if it arrived now. */
  #isContested(batchId: Id): boolean {
    if (this.parts.replaced.has(batchId)) return true
    const known = this.ctx.journal.get(batchId)
    return known?.committed !== undefined && !this.parts.conditions.isFinal(known, known.committed)
  }

  /**
   * The signers that have responded may all be Byzantine, or may have entered the epoch too late to
   * see the ballot that replaced a certificate. Their silence then means nothing. This signer needs
   * so many responses that one comes from neither kind, or must have asked every signer.
   */
  #hasHeardEnough(unconfirmed: readonly Id[], { missingBySigner, sufficient }: Findings): boolean {
    const isAnswered = (batchId: Id) => this.#waits.get(batchId)?.isOver === true
    return missingBySigner.length >= sufficient + maxLateSigners(this.ctx) || unconfirmed.every(isAnswered)
  }

  /**
   * A batch that was announced but has not arrived counts as conflicting with every batch, so the
   * doubt may end with its arrival. A Byzantine signer can keep announcing such batches, so that
   * wait is limited.
   */
  #mayYetBeConfirmed(unconfirmed: readonly Id[], findings: Findings): boolean {
    const { now, heardUntil, manifest } = this.ctx
    this.#doubtedAt ??= now
    if (this.parts.notices.awaitsAnyBatch && heardUntil < this.#doubtedAt + manifest.timing.recoveryTimeoutMs)
      return true
    if (!unconfirmed.some((batchId) => this.#mayBeDeniedFalsely(batchId, findings))) return false
    // Until the rest of a quorum has responded, slow signers may still confirm the batch. That wait
    // is limited too, because they may be dead, or unable to respond before this signer helps them.
    const mayHearMore = findings.missingBySigner.length + findings.contradicting < manifest.quorum - 1
    const patienceMs = SLOW_SIGNER_TIMEOUTS * manifest.timing.recoveryTimeoutMs
    return !findings.isOverdue || (mayHearMore && heardUntil < this.#doubtedAt + patienceMs)
  }

  /**
   * The batches of earlier epochs stay, because the others may prune them before this signer has
   * fetched them again. The verification after the rollback checks them once more.
   */
  #rollbackFor(contested: readonly Id[], unconfirmed: readonly Id[]): Rollback {
    const { journal } = this.ctx
    const epochOf = (batchId: Id) => journal.get(batchId)?.batch.epoch ?? 0
    const epoch = contested.reduce((first, batchId) => Math.min(first, epochOf(batchId)), journal.manifest.epoch)
    const affected = [...contested, ...unconfirmed.filter((batchId) => epochOf(batchId) >= epoch)]
    return { reason: `batch ${contested[0]} is not final any more`, validBatches: countValidBatches(journal, affected) }
  }

  #inquireOfAll(batchIds: readonly Id[]): void {
    const unasked = batchIds.filter((batchId) => !this.#waits.has(batchId))
    if (unasked.length === 0) return
    const wait = new ResponseWait(this.ctx).begin()
    for (const batchId of unasked) this.#waits.set(batchId, wait)
    for (const signer of this.ctx.connected) inquireAboutCommitted(this.ctx, signer, unasked)
  }
}
