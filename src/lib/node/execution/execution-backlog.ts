/**
 * The ordered batches that wait for room in the execution queue. The backlog keeps only their ids,
 * and reads each batch from the journal again when its turn comes.
 */
import type { Id } from '../../base/bytes.js'
import type { ExecutedBatch } from '../../protocol/core/events-and-effects.js'
import type { Journal } from '../../protocol/core/journal/journal.js'

/** What the journal cannot tell about a batch later. */
interface Entry {
  batchId: Id
  skipped: ExecutedBatch['skipped']
  timeMs: number | undefined
  timesMs: ExecutedBatch['timesMs']
  restartHeight: number | undefined
  isReplay: boolean
}

const NONE_SKIPPED: ExecutedBatch['skipped'] = new Map()

export class ExecutionBacklog {
  /** The newest entries, oldest first. */
  #incoming: Entry[] = []
  /** The oldest entries, newest first, so that `take` removes from the end of an array. */
  #outgoing: Entry[] = []

  get size(): number {
    return this.#incoming.length + this.#outgoing.length
  }

  add({ batch, skipped, timeMs, timesMs, restartHeight }: ExecutedBatch, isReplay: boolean): void {
    this.#incoming.push({
      batchId: batch.id,
      skipped: skipped.size > 0 ? skipped : NONE_SKIPPED,
      timeMs,
      timesMs,
      restartHeight,
      isReplay,
    })
  }

  /**
   * Removes and returns the oldest batch. Returns undefined if the journal lacks the batch, which
   * happens while a peer rebuilds its log.
   */
  take(journal: Pick<Journal, 'get' | 'logs'>): { executed: ExecutedBatch; isReplay: boolean } | undefined {
    if (this.#outgoing.length === 0) [this.#outgoing, this.#incoming] = [this.#incoming.reverse(), []]
    const entry = this.#outgoing.at(-1)
    const heights = entry && journal.logs.heightsOf(entry.batchId)
    const known = heights && journal.get(entry.batchId)
    if (!entry || !heights || !known?.committed) return undefined
    this.#outgoing.pop()
    const { skipped, timeMs, timesMs, restartHeight, isReplay } = entry
    const executed = { batch: known.batch, heights, ...known.committed, skipped, timeMs, ...(timesMs && { timesMs }) }
    return { executed: restartHeight === undefined ? executed : { ...executed, restartHeight }, isReplay }
  }
}
