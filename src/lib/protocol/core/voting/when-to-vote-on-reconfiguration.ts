/**
 * Decides when a signer may vote on a fence or accept a value for it (protocol/epochs.md, *Stable
 * batches*). A vote on a fence lists only unexecuted batches. It may leave out the executed ones
 * because the signer waits until they are *stable*: a quorum has reported executing them too.
 */
import type { Id } from '../../../base/bytes.js'
import { type ExecutedSet, isSameSet } from '../../model/epoch-closing-certificate.js'
import type { Value } from '../../model/vote-tally.js'
import type { SignerContext } from '../shared-signer-state.js'

export class FenceConditions {
  /** The set of executed batches that each other signer reported last. */
  readonly reports = new Map<number, ExecutedSet>()
  /** The set that a closing certificate states. Its signers may have stopped reporting. */
  closed: ExecutedSet | undefined
  /** For each fence, the accept of the highest ballot that waits for its conditions. */
  readonly #waiting = new Map<Id, { ballot: number; value: Value; retry: () => void }>()

  constructor(private readonly ctx: SignerContext) {}

  /** Whether a quorum, including this signer, has executed exactly this signer's batches. */
  get #isStable(): boolean {
    const { journal, manifest } = this.ctx
    if (journal.closingReconfiguration !== undefined) return false
    const own = journal.executedSet
    if (this.closed && isSameSet(this.closed, own)) return true
    return [...this.reports.values()].filter((report) => isSameSet(report, own)).length + 1 >= manifest.quorum
  }

  /** Whether this signer may vote on a fence now. */
  get mayVote(): boolean {
    return !this.ctx.rules.stableBeforeFenceVote || this.#isStable
  }

  /**
   * Whether this signer may accept a value for a fence now. Every batch that the value leaves out
   * must be stable, or one that this signer will never help to order before the fence. The votes
   * behind the value show the latter (protocol/why.md, *Safety of reconfiguration*).
   */
  mayAccept(fenceId: Id, value: Value): boolean {
    const { rules, finality } = this.ctx
    if (rules.stableBeforeFenceAccept && !this.#isStable) return false
    return !finality.epochs?.mustAwaitBatches(fenceId, value)
  }

  /** Calls `retry` once this signer may accept the value, unless a higher ballot replaces it. */
  awaitAccept(fenceId: Id, ballot: number, value: Value, retry: () => void): void {
    if (ballot >= (this.#waiting.get(fenceId)?.ballot ?? 0)) this.#waiting.set(fenceId, { ballot, value, retry })
  }

  /** Retries the accepts whose conditions now hold. */
  retryAccepts(): void {
    for (const [fenceId, { value, retry }] of [...this.#waiting]) {
      if (!this.ctx.journal.isDecided(fenceId) && !this.mayAccept(fenceId, value)) continue
      this.#waiting.delete(fenceId)
      retry()
    }
  }
}
