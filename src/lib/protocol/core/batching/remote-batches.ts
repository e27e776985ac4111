/**
 * Decides for how long a queued transaction waits for the batches of other signers that contain it
 * (protocol/batches.md, BATCH-13). A second batch with the transaction conflicts with the first. In a
 * cluster that is slow anyway, such batches would delay each other until further signers lose patience.
 * A cluster that keeps up waits far less, because the first batch may be that of a frozen or censoring signer.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { QueuedTransaction } from './transaction-selection.js'

/** The shortest time after which a client sends a transaction to a second signer. */
export const MIN_CLIENT_RETRY_MS = 250

interface RemoteBatch {
  id: Id
  initiator: number
  arrivedAt: number
  /** A transaction stays queued after this time only if the batch was untimely. */
  executedAt?: number
  txIds: readonly Id[]
  lookup?: ReadonlySet<Id>
}

interface Wait {
  batch: RemoteBatch
  /** Whether the batch arrived only a moment before a client submitted the transaction. */
  isFresh: boolean
}

export class RemoteBatches {
  /** The unexecuted batches of other signers, in arrival order. */
  readonly #unexecuted = new Map<Id, RemoteBatch>()
  /** For each queued transaction that other signers have proposed, the first batch of each of them. */
  readonly #awaited = new Map<QueuedTransaction, Wait[]>()
  /** The signers that have had an untimely batch. */
  readonly #untimelyRoots = new Set<number>()

  constructor(private readonly ctx: SignerContext) {}

  /** Whether an unexecuted batch of another signer contains a transaction. */
  contains(txId: Id): boolean {
    return [...this.#unexecuted.values()].some((batch) => includes(batch, txId))
  }

  onQueued(txId: Id, queued: QueuedTransaction): void {
    for (const batch of this.#unexecuted.values()) {
      const isFresh = !queued.isRequeued && queued.since < batch.arrivedAt + MIN_CLIENT_RETRY_MS
      if (includes(batch, txId)) this.#await(queued, batch, isFresh)
    }
  }

  onDequeued(queued: QueuedTransaction): void {
    this.#awaited.delete(queued)
  }

  /** `queued` are the batch's transactions that are in this signer's queue. */
  onBatchArrived({ id, initiator, txIds }: Batch, queued: readonly QueuedTransaction[]): void {
    const batch = { id, initiator, arrivedAt: this.ctx.now, txIds }
    this.#unexecuted.set(id, batch)
    for (const one of queued) this.#await(one, batch, false)
  }

  onBatchExecuted(batchId: Id, isUntimely: boolean): void {
    const batch = this.#unexecuted.get(batchId)
    if (!batch) return
    batch.executedAt = this.ctx.now
    if (isUntimely) this.#untimelyRoots.add(batch.initiator)
    this.#unexecuted.delete(batchId)
  }

  #await(queued: QueuedTransaction, batch: RemoteBatch, isFresh: boolean): void {
    const awaited = getOrAdd(this.#awaited, queued, () => [])
    // A Byzantine signer could otherwise renew the wait with one untimely or undecided batch after another.
    if (awaited.some((wait) => wait.batch.initiator === batch.initiator)) return
    awaited.push({ batch, isFresh })
    // The batch's root signer may hang.
    this.ctx.upcalls.ballots.onBlocking(batch.id, false)
  }

  /** Returns the transactions whose wait lasts beyond `time`, and when to ask again. */
  findWithheld(time: number): { withheld: ReadonlySet<QueuedTransaction>; later: number | undefined } {
    const withheld = new Set<QueuedTransaction>()
    // The waits shrink when the other signers become faster.
    let later = this.ctx.now + this.ctx.manifest.timing.recoveryTimeoutMs
    for (const [queued, waits] of this.#awaited) {
      const until = Math.max(...waits.map((wait) => this.#waitsUntil(queued, wait)))
      if (until <= time) continue
      withheld.add(queued)
      later = Math.min(later, until)
    }
    return { withheld, later: withheld.size > 0 ? later : undefined }
  }

  #waitsUntil({ transaction, since }: QueuedTransaction, { batch, isFresh }: Wait): number {
    const { id, initiator, arrivedAt, executedAt } = batch
    const { journal, connected, manifest, timeoutFactor, isSlow } = this.ctx
    const value = executedAt === undefined ? journal.get(id)?.committed?.value : undefined
    // A committed batch will execute the transaction, and a new one on the same keys would come after it.
    if (value && !value.untimely && transaction.deps.length > 0) return Number.POSITIVE_INFINITY
    if (!connected.has(initiator)) return Number.NEGATIVE_INFINITY
    const overdueAt = arrivedAt + timeoutFactor * manifest.timing.recoveryTimeoutMs
    if (isSlow) return Math.max(since, Math.min(overdueAt, executedAt ?? overdueAt)) + this.#staggerMs(initiator)
    // Waiting would let a censoring signer delay a write further, with a batch just ahead of the client's request,
    // or with an untimely batch for every write. A second batch is decided while the first one is recovered.
    return isFresh || this.#untimelyRoots.has(initiator) ? Number.NEGATIVE_INFINITY : overdueAt
  }

  /**
   * All signers that hold a transaction lose patience at the same moment. They therefore propose it in
   * groups of 1, 2, 4, … signers, and each group has time to receive a batch of an earlier one.
   */
  #staggerMs(root: number): number {
    const { manifest, self, timeoutFactor } = this.ctx
    const group = Math.floor(Math.log2(Math.max(1, (self - root + manifest.n) % manifest.n)))
    return group * timeoutFactor * manifest.timing.hopTimeoutMs
  }
}

function includes(batch: RemoteBatch, txId: Id): boolean {
  batch.lookup ??= new Set(batch.txIds)
  return batch.lookup.has(txId)
}
