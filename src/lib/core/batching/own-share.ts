/** Keeps this signer's batches within the share that the others give it (protocol/shares.md). */
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { RootShares } from '../voting/root-shares.js'
import { SHARE_RECHECK_MS } from '../voting/share-gate.js'
import type { TransactionQueue } from './transaction-queue.js'

/** Once its queue has waited this long for the share, a signer sends clients to the others. */
const MAX_WAIT_MS = 2000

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
    if (!this.isFull) return
    this.isFull = false
    this.propose()
  }

  /**
   * The others may have shrunk this signer's share without its knowledge, as after its restart. A
   * batch of the same size would then be untimely again and again (SHARE-7).
   */
  onOwnBatchExecuted({ batch, value }: Pick<ExecutedBatch, 'batch' | 'value'>, isRetrying: boolean): void {
    if (value.untimely && this.shares.limitsWork()) this.#retrySize = Math.ceil(batch.txIds.length / 2)
    else this.#retrySize = isRetrying ? this.#retrySize + 1 : Number.POSITIVE_INFINITY
  }

  /** Returns why a client that waits at most `limitMs` should try another signer, if it should. */
  checkOverload(limitMs: number): { reason: string } | undefined {
    const { connected, manifest, now } = this.ctx
    const { waiting } = this.queue
    const waitedMs = now - (waiting[0]?.since ?? now)
    if (!this.isFull || waitedMs < MAX_WAIT_MS || limitMs === Number.POSITIVE_INFINITY) return undefined
    // Clients must be told about a missing quorum instead.
    if (connected.size + 1 < manifest.quorum) return undefined
    return {
      reason: `${waiting.length} transactions wait here already for this signer’s share; try another signer or later`,
    }
  }
}
