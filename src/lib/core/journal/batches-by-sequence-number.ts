/**
 * Indexes batches by epoch, root signer and sequence number. It records which batch arrived first
 * with each number, and which number each root signer is expected to use next.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { ExecutedWatermark } from '../model/executed-batches-watermark.js'
import type { Batch } from '../model/transaction.js'
import type { Numbers, Tables } from '../ordering/tables.js'

/**
 * The largest gap in a signer's batch sequence numbers that a list in `#lists` may span. A
 * batch that follows a larger gap is kept in `#first` instead, so that a signer cannot
 * waste memory by skipping numbers.
 */
const MAX_SEQUENCE_GAP = 1024

type SequencedBatch = Pick<Batch, 'epoch' | 'initiator' | 'sequence'>

export class SequenceIndex {
  /** The next expected sequence number, by epoch and root signer. */
  readonly #next = new Map<string, number>()
  /** The ids of unexecuted batches, by epoch, root signer and sequence number. */
  readonly #first: Record<string, Id>
  /**
   * By epoch and root signer, a list with an element for each sequence number from the one in
   * `#starts` on: the batch's execution position plus 1, or 0 if it is not executed.
   */
  readonly #lists = new Map<string, Numbers>()
  readonly #starts: Record<string, number>

  constructor(private readonly tables: Tables) {
    this.#first = tables.group('first').state({})
    this.#starts = tables.group('starts').state({})
  }

  #listOf(key: string): Numbers {
    return getOrAdd(this.#lists, key, () => this.tables.group(key).numbers('positions'))
  }

  /** Returns one more than the highest sequence number received from a root signer. */
  next(epoch: number, initiator: number): number {
    return this.#next.get(`${epoch}/${initiator}`) ?? 0
  }

  /**
   * Returns the first batch that arrived with this sequence number: its execution position if it is
   * executed, otherwise its id.
   */
  first(numbered: SequencedBatch): Id | number | undefined {
    const { epoch, initiator, sequence } = numbered
    const key = `${epoch}/${initiator}`
    const start = this.#starts[key]
    const after = start === undefined ? 0 : this.#listOf(key).at(sequence - start)
    return after > 0 ? after - 1 : this.#first[mapKeyOf(numbered)]
  }

  /**
   * Yields the batches that are missing from `reached`, a version vector of executed batches. A
   * batch that this node has executed is yielded as its position in the execution order, and any
   * other batch as its id.
   */
  *outside(reached: ExecutedWatermark): Iterable<Id | number> {
    for (const [key, start] of Object.entries(this.#starts)) {
      const [epoch = 0, initiator = 0] = key.split('/').map(Number)
      if (epoch < reached.epoch) continue
      const [list, bounds] = [this.#listOf(key), epoch === reached.epoch ? reached.boundsOf(initiator) : [0]]
      for (let i = 0; i < bounds.length; i += 2) {
        const end = Math.min(list.length, (bounds[i + 1] ?? Number.POSITIVE_INFINITY) - start)
        for (let at = Math.max(0, (bounds[i] ?? 0) - start); at < end; at++) if (list.at(at) > 0) yield list.at(at) - 1
      }
    }
    for (const [key, batchId] of Object.entries(this.#first)) {
      const [epoch = 0, initiator = 0, sequence = 0] = key.split('/').map(Number)
      if (!reached.has({ epoch, initiator, sequence })) yield batchId
    }
  }

  /** Records that the root signer will not use sequence numbers below `next` again. */
  skipTo({ epoch, initiator }: Omit<SequencedBatch, 'sequence'>, next: number): void {
    this.#next.set(`${epoch}/${initiator}`, Math.max(this.next(epoch, initiator), next))
  }

  markArrived(batch: SequencedBatch & Pick<Batch, 'id'>): void {
    const { epoch, initiator, sequence } = batch
    this.#next.set(`${epoch}/${initiator}`, Math.max(this.next(epoch, initiator), sequence + 1))
    if (this.first(batch) === undefined) this.#first[mapKeyOf(batch)] = batch.id
  }

  /** Replaces the id of an executed batch with its execution position. */
  markExecuted(batch: SequencedBatch & Pick<Batch, 'id'>, position: number): void {
    const { epoch, initiator, sequence } = batch
    if (this.#first[mapKeyOf(batch)] !== batch.id) return
    const key = `${epoch}/${initiator}`
    // A node that starts from a snapshot sees high numbers first.
    this.#starts[key] ??= Math.max(0, sequence - MAX_SEQUENCE_GAP)
    const [list, index] = [this.#listOf(key), sequence - this.#starts[key]]
    if (index < 0 || index > list.length + MAX_SEQUENCE_GAP) return
    list.put(index, position + 1)
    delete this.#first[mapKeyOf(batch)]
  }

  /** Marks a batch as unexecuted again after a rollback. */
  markRolledBack(batch: SequencedBatch & Pick<Batch, 'id'>): void {
    const { epoch, initiator, sequence } = batch
    const key = `${epoch}/${initiator}`
    if (typeof this.first(batch) === 'number') this.#listOf(key).put(sequence - (this.#starts[key] ?? 0), 0)
    this.markArrived(batch)
  }

  /** Removes the ids of pruned batches. Their sequence numbers remain used. */
  dropPruned(isPruned: (batchId: Id) => boolean): void {
    for (const [key, batchId] of Object.entries(this.#first)) if (isPruned(batchId)) delete this.#first[key]
  }

  /** Removes all entries of the epochs before this one. */
  dropEpochsBefore(epoch: number): void {
    const isOld = (key: string) => Number.parseInt(key, 10) < epoch
    for (const key of Object.keys(this.#first).filter(isOld)) delete this.#first[key]
    for (const key of [...this.#next.keys()].filter(isOld)) {
      this.#next.delete(key)
      this.#lists.delete(key)
      delete this.#starts[key]
      this.tables.group(key).drop()
    }
  }

  /** The next sequence number of each root signer, in the form stored in a snapshot. */
  get used(): { place: string; next: number }[] {
    return [...this.#next].map(([key, next]) => ({ place: key, next }))
  }

  /** Restores the next sequence numbers from a snapshot. */
  restore(used: readonly { place: string; next: number }[]): void {
    for (const { place: key, next } of used) this.#next.set(key, next)
  }
}

function mapKeyOf({ epoch, initiator, sequence }: SequencedBatch): string {
  return `${epoch}/${initiator}/${sequence}`
}
