/**
 * Decides for how long a queued transaction waits for the batches of other signers that contain it
 * (protocol/batches.md, BATCH-13). A second batch with the transaction conflicts with the first. In a
 * cluster that is slow anyway, such batches would delay each other until further signers lose patience.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { configuredDistanceMs } from '../../model/configured-distance.js'
import type { Batch } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { QueuedTransaction } from './transaction-selection.js'

interface RemoteBatch {
  id: Id
  initiator: number
  arrivedAt: number
  /** A transaction stays queued after this time only if the batch was untimely. */
  executedAt?: number
  txIds: readonly Id[]
  lookup?: ReadonlySet<Id>
}

export class RemoteBatches {
  /** The unexecuted batches of other signers, in arrival order. */
  readonly #unexecuted = new Map<Id, RemoteBatch>()
  /** For each queued transaction that other signers have proposed, the first batch of each of them. */
  readonly #awaited = new Map<QueuedTransaction, RemoteBatch[]>()

  constructor(private readonly ctx: SignerContext) {}

  /** Whether an unexecuted batch of another signer contains a transaction. */
  contains(txId: Id): boolean {
    return [...this.#unexecuted.values()].some((batch) => includes(batch, txId))
  }

  onQueued(txId: Id, queued: QueuedTransaction): void {
    for (const batch of this.#unexecuted.values()) if (includes(batch, txId)) this.#await(queued, batch)
  }

  onDequeued(queued: QueuedTransaction): void {
    this.#awaited.delete(queued)
  }

  /** `queued` are the batch's transactions that are in this signer's queue. */
  onBatchArrived({ id, initiator, txIds }: Batch, queued: readonly QueuedTransaction[]): void {
    const batch = { id, initiator, arrivedAt: this.ctx.now, txIds }
    this.#unexecuted.set(id, batch)
    for (const one of queued) this.#await(one, batch)
  }

  onBatchExecuted(batchId: Id): void {
    const batch = this.#unexecuted.get(batchId)
    if (batch) batch.executedAt = this.ctx.now
    this.#unexecuted.delete(batchId)
  }

  #await(queued: QueuedTransaction, batch: RemoteBatch): void {
    const awaited = getOrAdd(this.#awaited, queued, () => [])
    // A Byzantine signer could otherwise renew the wait with one untimely or undecided batch after another.
    if (awaited.some(({ initiator }) => initiator === batch.initiator)) return
    awaited.push(batch)
    // The batch's root signer may hang.
    this.ctx.upcalls.ballots.onBlocking(batch.id, false)
  }

  /** Returns the transactions whose wait lasts beyond `time`, and when to ask again. */
  findWithheld(time: number): { withheld: ReadonlySet<QueuedTransaction>; later: number | undefined } {
    const withheld = new Set<QueuedTransaction>()
    // The waits shrink when the other signers become faster.
    let later = this.ctx.now + this.ctx.manifest.timing.recoveryTimeoutMs
    for (const [queued, batches] of this.#awaited) {
      const until = Math.max(...batches.map((batch) => this.#waitsUntil(queued, batch)))
      if (until <= time) continue
      withheld.add(queued)
      later = Math.min(later, until)
    }
    return { withheld, later: withheld.size > 0 ? later : undefined }
  }

  #waitsUntil(
    { transaction, since }: QueuedTransaction,
    { id, initiator, arrivedAt, executedAt }: RemoteBatch,
  ): number {
    const { journal, connected, manifest, timeoutFactor } = this.ctx
    const value = executedAt === undefined ? journal.get(id)?.committed?.value : undefined
    // A committed batch will execute the transaction, and a new one on the same keys would come after it.
    if (value && !value.untimely && transaction.deps.length > 0) return Number.POSITIVE_INFINITY
    if (!connected.has(initiator)) return Number.NEGATIVE_INFINITY
    const overdueAt = arrivedAt + timeoutFactor * manifest.timing.recoveryTimeoutMs
    return Math.max(since, Math.min(overdueAt, executedAt ?? overdueAt)) + this.#staggerMs(initiator)
  }

  /**
   * All signers that hold a transaction lose patience at the same moment. They therefore propose it in
   * groups of 1, 2, 4, … signers, and each group has time to receive a batch of an earlier one. Only the
   * time in queues counts, so a cluster that keeps up with its work hardly waits, however distant it is.
   */
  #staggerMs(root: number): number {
    const { manifest, self, usualResponseMs, timeoutFactor } = this.ctx
    const queueingMs = Math.max(0, usualResponseMs - 2 * configuredDistanceMs(manifest.timing))
    const group = Math.floor(Math.log2(Math.max(1, (self - root + manifest.n) % manifest.n)))
    return group * Math.min(4 * queueingMs, timeoutFactor * manifest.timing.hopTimeoutMs)
  }
}

function includes(batch: RemoteBatch, txId: Id): boolean {
  batch.lookup ??= new Set(batch.txIds)
  return batch.lookup.has(txId)
}
