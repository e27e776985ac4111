/**
 * Requests again, on a timer, the batches that committed batches wait for (SYNC-24), and knows how
 * long each wait has lasted. The list comes from the journal, so no table can lose an entry.
 * Comparing logs is no substitute: a fence can wait for a batch that no signer has executed.
 */
import type { Id } from '../../../base/bytes.js'
import type { NodeContext } from '../node-context.js'

/** A batch without which a node cannot execute a committed one. */
export interface AwaitedBatch {
  /** The id of the batch. */
  batchId: Id
  /** Whether the node lacks the batch itself, and not only its decision. */
  isMissing: boolean
  /** How long the node has waited for it, at least. */
  waitedMs: number
}

export class AwaitedBatches {
  /** The longest wait comes first. */
  readonly #since = new Map<Id, number>()

  constructor(
    private readonly ctx: NodeContext,
    private readonly request: (ids: readonly Id[]) => void,
  ) {}

  /** The undecided or missing batch for which a committed batch has waited longest. */
  get oldest(): AwaitedBatch | undefined {
    const { journal, now } = this.ctx
    for (const [batchId, since] of this.#since)
      if (!journal.isDecided(batchId))
        return { batchId, isMissing: !journal.hasArrived(batchId), waitedMs: Math.round(now - since) }
    return undefined
  }

  /** Starts the timer, which runs for as long as any committed batch waits. */
  watch(): void {
    const { journal, timers, now, manifest } = this.ctx
    if (journal.waiting.size === 0) return
    timers.setIfEarlier('awaited batches', now + manifest.timing.recoveryTimeoutMs, () => this.#requestAgain())
  }

  #requestAgain(): void {
    const { journal, now } = this.ctx
    const named = [...journal.waiting.keys()].flatMap((id) => journal.get(id)?.committed?.value.predecessors ?? [])
    const awaited = new Set([...new Set(named)].filter((batchId) => !journal.isDecided(batchId)))
    for (const batchId of this.#since.keys()) if (!awaited.has(batchId)) this.#since.delete(batchId)
    for (const batchId of awaited) if (!this.#since.has(batchId)) this.#since.set(batchId, now)
    this.request([...awaited])
    this.watch()
  }
}
