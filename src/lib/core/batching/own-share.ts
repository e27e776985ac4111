/** Keeps this signer's batches within the share that the others give it (protocol/shares.md). */
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { RootShares } from '../shares/root-shares.js'
import { SHARE_RECHECK_MS } from '../voting/share-gate.js'
import type { TransactionQueue } from './transaction-queue.js'

export class OwnShare {
  /** Whether the queue waits for room. */
  isFull = false
  /** The size of a batch while this signer proposes the transactions of untimely batches again. */
  #retrySize = Number.POSITIVE_INFINITY

  constructor(
    private readonly ctx: SignerContext,
    private readonly shares: RootShares,
    private readonly queue: TransactionQueue,
    private readonly propose: () => void,
  ) {}

  /** Returns the most transactions for the next batch. After a 0, `propose` is called later. */
  room(): number {
    const { journal, self, now, timers } = this.ctx
    const room = this.shares.roomToPropose(journal, self, this.queue.waiting.length, now)
    this.isFull = room === 0
    if (this.isFull) timers.setIfEarlier('own share', now + SHARE_RECHECK_MS, () => this.recheck())
    return Math.min(room, this.#retrySize)
  }

  recheck(): void {
    if (this.queue.waiting.length === 0) this.isFull = false
    // Without room, `propose` could set a batching timer of 0 ms, whose tick would come here again.
    if (this.isFull && this.room() > 0) this.propose()
  }

  /**
   * The others may have shrunk this signer's share without its knowledge, as after its restart. A
   * batch of the same size would then be untimely again and again (SHARE-7).
   */
  onOwnBatchExecuted({ batch, value }: Pick<ExecutedBatch, 'batch' | 'value'>, isRetrying: boolean): void {
    if (value.untimely && this.shares.limitsWork()) this.#retrySize = Math.ceil(batch.txIds.length / 2)
    else this.#retrySize = isRetrying ? this.#retrySize + 1 : Number.POSITIVE_INFINITY
  }
}
