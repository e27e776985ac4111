/** Keeps this signer's batches within the share that the others give it (protocol/shares.md). */
import type { SignerContext } from '../shared-signer-state.js'
import type { RootShares } from '../shares/root-shares.js'
import { SHARE_RECHECK_MS } from '../voting/root-share-gate.js'
import type { TransactionQueue } from './transaction-queue.js'

export class OwnShare {
  /** Whether the queue waits for room. */
  isFull = false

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
    return room
  }

  recheck(): void {
    if (this.queue.waiting.length === 0) this.isFull = false
    // Without room, `propose` could set a batching timer of 0 ms, whose tick would come here again.
    if (this.isFull && this.room() > 0) this.propose()
  }
}
