/**
 * Decides when a signer moves to the next epoch (protocol/epochs.md). The signer must first execute
 * the reconfiguration that ends the current epoch. With the synchrony guard on, the signer also
 * waits until a quorum has executed the reconfiguration, because slower signers may need its help
 * to finalize their batches. Any batch that the signer votes on during this wait is ordered after
 * the reconfiguration. The wait for a quorum has a time limit, except for a signer that the
 * reconfiguration removes. That signer waits without the guard too.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { SynchronyGuard } from '../finality/synchrony-guard.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { MessageOf } from '../model/message.js'
import type { SignerContext } from '../shared-signer-state.js'

export class EpochTransition {
  /** For each reconfiguration batch, the value digest that each signer reports as final. */
  readonly #reports = new Map<Id, Map<number, Id>>()
  /** For each signer, the reconfigurations that it has reported on its latest connection. */
  readonly #reportedOnLink = new Map<number, Set<Id>>()
  /** The signers that have sent messages about batches of a later epoch. */
  readonly #advancedSigners = new Set<number>()
  /** When this signer first announced that it has executed the reconfiguration. */
  #announcedAt: number | undefined

  /**
   * `onLogDiverged` is called if the other signers finalized the reconfiguration with a different
   * value than this signer did. Its arguments are the reason and the length of the prefix of the
   * local log that remains valid.
   */
  constructor(
    private readonly ctx: SignerContext,
    private readonly guard: SynchronyGuard,
    private readonly onLogDiverged: (reason: string, validBatches: number) => void,
  ) {}

  /** Whether this signer should start the next epoch now. */
  get isDue(): boolean {
    const end = this.#executedReconfiguration()
    if (!end) return false
    // For tests only: if the `changesEnd` rule is disabled, the signer deliberately executes one
    // more batch after the reconfiguration before it starts the next epoch.
    if (!this.ctx.rules.changesEnd) return this.ctx.journal.logs.executed.at(-1) !== end.batchId
    if (!this.ctx.isInSignerSet || (!this.ctx.isGuarded && this.guard.removedSigner !== this.ctx.self)) return true
    const agreeing = this.#reporting(end, true)
    // Normally this signer starts the next epoch once a quorum has reported executing the
    // reconfiguration. That quorum may never respond, because some signers may have been removed
    // since. It therefore also suffices that more signers are already in a later epoch than may be
    // Byzantine: at least one of them is honest and has seen the quorum's reports.
    const advanced = [...this.#advancedSigners].filter(
      (signer) => signer !== this.guard.evictedSigner && (agreeing.includes(signer) || this.#isRemovalFinal),
    )
    return agreeing.length + 1 >= this.#requiredReports(agreeing) || advanced.length >= this.guard.requiredConfirmations
  }

  /**
   * Whether this signer is removed whatever the others report. In later epochs they treat it as a
   * peer, and send it no reports.
   */
  get #isRemovalFinal(): boolean {
    const { self, isGuarded, journal } = this.ctx
    return this.guard.removedSigner === self && (!isGuarded || journal.closing !== undefined)
  }

  /**
   * How many signers, including this one, must have executed the reconfiguration. The rest of a
   * running quorum may be waiting for a snapshot, which exists only in the next epoch. But more
   * than f_s signers of every quorum have signed the closing certificate of a fence (EPOCH-56).
   * Without a fence, only the signers that are down are not awaited (EPOCH-58).
   */
  #requiredReports(agreeing: readonly number[]): number {
    const { manifest, journal, now, self, connected } = this.ctx
    const isOverdue = this.#announcedAt !== undefined && now >= this.#announcedAt + manifest.timing.recoveryTimeoutMs
    // An evicted signer serves nobody in the next epoch, so it stays to help slower signers.
    if (!isOverdue || this.guard.removedSigner === self) return manifest.quorum
    if (journal.closing) return manifest.syncByzantineBound + 1
    const down = manifest.n - new Set([self, ...connected, ...agreeing]).size
    return down > manifest.crashBound ? manifest.quorum : manifest.quorum - down
  }

  /** Whether some signer waits for reports of the executed reconfiguration. */
  get #isAwaited(): boolean {
    return this.ctx.isGuarded || this.guard.removedSigner !== undefined
  }

  /** Records that another signer has sent a message about a batch of a later epoch. */
  onSignerAdvanced(signer: number): void {
    this.#advancedSigners.add(signer)
  }

  /**
   * Periodically announces to all signers that this signer has executed the reconfiguration,
   * because every signer waits for a quorum of such reports.
   */
  announceReconfiguration(): void {
    const { manifest, self, timers, now } = this.ctx
    if (!this.#executedReconfiguration() || !this.#isAwaited) return
    this.#announcedAt ??= now
    for (let signer = 0; signer < manifest.n; signer++) if (signer !== self) this.announceTo(signer)
    timers.set('epoch', now + manifest.timing.hopTimeoutMs, () => this.announceReconfiguration())
  }

  /**
   * If this signer has executed the reconfiguration, reports that to the given signer. A signer
   * that lost its records sends this report too, because it needs the responses in order to move to
   * the next epoch. A signer that verifies its log reports only a fence, whose closing certificate
   * shows that it is final (RESTART-2).
   */
  announceTo(signer: number): void {
    const { isVerifyingLog, isInSignerSet, journal } = this.ctx
    const end = this.#executedReconfiguration()
    if (end && this.#isAwaited && isInSignerSet && (!isVerifyingLog || journal.get(end.batchId)?.closing))
      this.ctx.send(signer, { type: 'finals', items: [end] })
  }

  /** The signer may have rolled back what it reported, and then no longer counts as faulty. */
  onConnected(signer: number): void {
    this.#reportedOnLink.delete(signer)
    this.announceTo(signer)
  }

  /** Records the reconfigurations that another signer reports as final. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    const { journal } = this.ctx
    for (const { batchId, valueDigest: digest } of items) {
      const known = journal.get(batchId)
      if (!known || !isReconfiguration(known.batch.keys)) continue
      const reports = getOrAdd(this.#reports, batchId, () => new Map())
      const isNew = !reports.has(from)
      reports.set(from, digest)
      getOrAdd(this.#reportedOnLink, from, () => new Set()).add(batchId)
      if (isNew && journal.closingReconfiguration === batchId) this.announceTo(from)
    }
    this.#checkForDivergence()
  }

  /**
   * Checks whether the other signers finalized the reconfiguration with a different value than this
   * signer did. That can happen if no other signer received this signer's certificate and the
   * others decided again in a later ballot. Without this check, this signer would wait indefinitely
   * for a quorum to confirm its value.
   */
  #checkForDivergence(): void {
    const end = this.#executedReconfiguration()
    // Log verification after a restart detects the same divergence, so skip this check while it
    // runs.
    if (!end || !this.ctx.isGuarded || this.ctx.isVerifyingLog) return
    const disagreeing = this.#reporting(end, false).filter(
      (signer) => signer !== this.guard.evictedSigner && this.#reportedOnLink.get(signer)?.has(end.batchId),
    )
    if (disagreeing.length === 0 || disagreeing.length < this.guard.requiredConfirmations) return
    this.onLogDiverged(
      `signers ${disagreeing.sort((a, b) => a - b).join(', ')} finalized the reconfiguration with a different value`,
      this.ctx.journal.logs.positionOf(end.batchId) ?? -1,
    )
  }

  /**
   * Returns the signers that report the reconfiguration as final with the same value as this
   * signer. If `shouldMatch` is false, returns the signers that report a different value instead.
   */
  #reporting({ batchId, valueDigest: own }: { batchId: Id; valueDigest: Id }, shouldMatch: boolean): number[] {
    const reports = [...(this.#reports.get(batchId) ?? [])]
    return reports.flatMap(([signer, digest]) => ((digest === own) === shouldMatch ? [signer] : []))
  }

  #executedReconfiguration(): { batchId: Id; valueDigest: Id } | undefined {
    const { closingReconfiguration: end } = this.ctx.journal
    return end === undefined ? undefined : this.ctx.finalOf(end)
  }
}
