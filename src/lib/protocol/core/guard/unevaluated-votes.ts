/**
 * Keeps the votes of fast certificates whose value this signer cannot derive until it has executed
 * more batches. Other signers may already hold such a certificate as final, so this signer refuses
 * the values that could contradict it (protocol/guard.md, GUARD-11 and GUARD-31).
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { RequiredHeight } from '../../model/arrival-view.js'
import type { VoteSet } from '../../model/vote-set.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'

interface HeldVotes {
  votes: VoteSet
  on: RequiredHeight
  retry: () => void
}

export class UnevaluatedVotes {
  /**
   * By batch and sender. With one entry per batch, a Byzantine signer could replace an honest
   * signer's objection with votes that turn out to decide nothing.
   */
  readonly #held = new Map<Id, Map<number, HeldVotes>>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
  ) {}

  hold(batchId: Id, from: number, held: HeldVotes): void {
    getOrAdd(this.#held, batchId, () => new Map()).set(from, held)
  }

  /** Removes these votes, but not newer ones that their sender has sent since. */
  release(batchId: Id, from: number, votes: VoteSet): void {
    const bySender = this.#held.get(batchId)
    if (bySender?.get(from)?.votes === votes) bySender.delete(from)
  }

  discard(batchId: Id): void {
    this.#held.delete(batchId)
  }

  of(batchId: Id): VoteSet[] {
    if (this.ctx.journal.isDecided(batchId)) return []
    return [...(this.#held.get(batchId)?.values() ?? [])].map(({ votes }) => votes)
  }

  /**
   * Retries the votes that can be counted now. The certificate has an ordinary retry too, but its
   * sender can displace that one with further messages. The votes would then stay here, and make
   * this signer refuse values for ever.
   */
  retryReached(): void {
    const { journal } = this.ctx
    for (const [batchId, bySender] of this.#held) {
      if (bySender.size === 0 || journal.isExecuted(batchId)) {
        this.discard(batchId)
        continue
      }
      for (const [from, held] of [...bySender])
        if (journal.logs.heightOf(held.on.key) >= held.on.height)
          this.certificates.runInTurn(held, () => {
            if (this.#held.get(batchId)?.get(from) === held) held.retry()
          })
    }
  }
}
