/**
 * Lists the executed batches that their sequence numbers do not identify: a root signer has used the
 * number for another batch too, or it lies in a gap that a watermark no longer tracks. A watermark
 * does not show whether its holder has such a batch.
 */
import { type Bounds, boundsWith, boundsWithoutNumber, isWithin } from '../../model/executed-batches-watermark.js'
import type { Batch } from '../../model/transaction.js'
import type { Numbers, Tables } from '../ordering/tables.js'

type SequencedBatch = Pick<Batch, 'epoch' | 'initiator' | 'sequence'>

/** The numbers that describe one batch: its position, epoch, root signer and sequence number. */
const FIELDS = 4

export class AmbiguousBatches {
  /** The number of listed batches, and the executed numbers by epoch and root signer. */
  readonly #state: { count: number; executed: Record<string, Bounds> }
  #list: Numbers | undefined

  constructor(private readonly tables: Tables) {
    this.#state = tables.state({ count: 0, executed: {} })
  }

  get #numbers(): Numbers {
    this.#list ??= this.tables.numbers('list')
    return this.#list
  }

  /** `isFirst` is false if another batch with this number has arrived before. */
  onExecuted({ epoch, initiator, sequence }: SequencedBatch, position: number, isFirst: boolean): void {
    const { executed } = this.#state
    const bounds = executed[`${epoch}/${initiator}`] ?? [0]
    executed[`${epoch}/${initiator}`] = boundsWith(bounds, sequence)
    if (isFirst && !isWithin(bounds, sequence)) return
    const start = FIELDS * this.#state.count++
    for (const [i, number] of [position, epoch, initiator, sequence].entries()) this.#numbers.put(start + i, number)
  }

  /** Takes back the number of a batch that is rolled back, or is unexecuted in a snapshot. */
  markUnexecuted({ epoch, initiator, sequence }: SequencedBatch): void {
    const { executed } = this.#state
    const bounds = executed[`${epoch}/${initiator}`]
    if (bounds) executed[`${epoch}/${initiator}`] = boundsWithoutNumber(bounds, sequence)
  }

  /** Removes the batches from this position on. */
  rollBack(position: number): void {
    while (this.#state.count > 0 && this.#numbers.at(FIELDS * (this.#state.count - 1)) >= position) this.#state.count--
  }

  /** Counts the numbers that a snapshot lists as executed, unless saved tables know better. */
  restore(epochAndInitiator: string, used: Bounds): void {
    this.#state.executed[epochAndInitiator] ??= used
  }

  drop(epochAndInitiator: string): void {
    delete this.#state.executed[epochAndInitiator]
  }

  /** Yields the batches of this epoch and later ones, newest first. */
  *from(first: number): Iterable<SequencedBatch & { position: number }> {
    for (let start = FIELDS * (this.#state.count - 1); start >= 0; start -= FIELDS) {
      const field = (i: number) => this.#numbers.at(start + i)
      if (field(1) < first) return
      yield { position: field(0), epoch: field(1), initiator: field(2), sequence: field(3) }
    }
  }
}
