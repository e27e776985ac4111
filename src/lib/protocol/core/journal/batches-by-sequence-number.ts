/**
 * Indexes batches by epoch, root signer and sequence number. It records which batch arrived first
 * with each number, and which number each root signer is expected to use next.
 */
import { type Id, utf8 } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { sha256Id } from '../../../base/hash.js'
import {
  boundsWithout,
  type ExecutedWatermark,
  type Gap,
  isWithin,
  MAX_GAPS,
} from '../../model/executed-batches-watermark.js'
import type { Batch } from '../../model/transaction.js'
import type { IdList, Numbers, Tables } from '../ordering/tables.js'
import { AmbiguousBatches } from './ambiguous-batches.js'

/** The largest gap in a signer's sequence numbers that a list spans. */
const MAX_SEQUENCE_GAP = 1024
/** An honest signer needs one list, and another one after each loss of its records. */
const MAX_LISTS = 8

type SequencedBatch = Pick<Batch, 'epoch' | 'initiator' | 'sequence'>

/** Where a batch has its execution position plus 1, or 0 if it is not executed. */
interface Place {
  list: Numbers
  index: number
}

interface Scattered {
  hashes: IdList
  sequences: Numbers
  list: Numbers
}

/**
 * The execution positions of one root signer's batches in one epoch. Each run of sequence numbers
 * has a list. Numbers that fit into no list are found by their hashes, so they take no memory.
 */
class Positions {
  readonly #lists = new Map<number, Numbers>()
  #scatteredTables: Scattered | undefined

  /** `starts` holds the first sequence number of each list, in ascending order. */
  constructor(
    private readonly tables: Tables,
    private readonly starts: number[],
  ) {}

  #listAt(start: number): Numbers {
    return getOrAdd(this.#lists, start, () => this.tables.numbers(`${start}`))
  }

  get #scattered(): Scattered | undefined {
    const { tables, starts } = this
    if (starts.length === MAX_LISTS)
      this.#scatteredTables ??= {
        hashes: tables.ids(),
        sequences: tables.numbers('sequences'),
        list: tables.numbers('scattered'),
      }
    return this.#scatteredTables
  }

  find(sequence: number): Place | undefined {
    const scattered = this.#scattered
    const index = scattered?.hashes.get(hashOf(sequence))
    if (scattered && index !== undefined) return { list: scattered.list, index }
    const start = this.starts.findLast((start) => start <= sequence)
    if (start === undefined) return undefined
    const list = this.#listAt(start)
    return sequence - start > list.length + MAX_SEQUENCE_GAP ? undefined : { list, index: sequence - start }
  }

  /** Creates the place for a number that has none. */
  add(sequence: number): Place {
    if (this.#scattered) {
      const { hashes, sequences, list } = this.#scattered
      sequences.put(hashes.size, sequence)
      hashes.push(hashOf(sequence))
      return { list, index: hashes.size - 1 }
    }
    // Batches with slightly lower numbers may be executed later.
    const start = Math.max(0, sequence - MAX_SEQUENCE_GAP)
    this.starts.push(start)
    this.starts.sort((a, b) => a - b)
    return { list: this.#listAt(start), index: sequence - start }
  }

  /** Yields the positions of the numbers that the bounds of a watermark exclude. */
  *outside(bounds: readonly number[]): Iterable<number> {
    for (const start of this.starts) {
      const list = this.#listAt(start)
      for (let i = 0; i < bounds.length; i += 2) {
        const end = Math.min(list.length, (bounds[i + 1] ?? Number.POSITIVE_INFINITY) - start)
        for (let at = Math.max(0, (bounds[i] ?? 0) - start); at < end; at++) if (list.at(at) > 0) yield list.at(at) - 1
      }
    }
    if (!this.#scattered) return
    const { sequences, list } = this.#scattered
    for (let at = 0; at < list.length; at++)
      if (!isWithin(bounds, sequences.at(at)) && list.at(at) > 0) yield list.at(at) - 1
  }
}

export class SequenceIndex {
  /** The next expected sequence number, by epoch and root signer. */
  readonly #next = new Map<string, number>()
  /** The latest ranges of lower numbers with which no batch has arrived. */
  readonly #gaps = new Map<string, Gap[]>()
  /** The ids of unexecuted batches, by epoch, root signer and sequence number. */
  readonly #first: Record<string, Id>
  /** The positions of executed batches and the starts of their lists, by epoch and root signer. */
  readonly #positions = new Map<string, Positions>()
  readonly #starts: Record<string, number[]>
  readonly ambiguous: AmbiguousBatches

  constructor(private readonly tables: Tables) {
    this.#first = tables.group('first').state({})
    this.#starts = tables.group('starts').state({})
    this.ambiguous = new AmbiguousBatches(tables.group('ambiguous'))
  }

  #positionsOf(key: string): Positions {
    const starts = this.#starts[key] ?? []
    this.#starts[key] = starts
    return getOrAdd(this.#positions, key, () => new Positions(this.tables.group(key), starts))
  }

  #placeOf({ epoch, initiator, sequence }: SequencedBatch): Place | undefined {
    const key = `${epoch}/${initiator}`
    return this.#starts[key] && this.#positionsOf(key).find(sequence)
  }

  /** Returns one more than the highest sequence number received from a root signer. */
  next(epoch: number, initiator: number): number {
    return this.#next.get(`${epoch}/${initiator}`) ?? 0
  }

  gaps(epoch: number, initiator: number): readonly Gap[] {
    return this.#gaps.get(`${epoch}/${initiator}`) ?? []
  }

  #setGaps(epoch: number, initiator: number, gaps: readonly Gap[]): void {
    this.#gaps.set(`${epoch}/${initiator}`, gaps.filter(([from, to]) => from < to).slice(-MAX_GAPS))
  }

  /**
   * Returns the first batch that arrived with this sequence number: its execution position if it is
   * executed, otherwise its id.
   */
  first(numbered: SequencedBatch): Id | number | undefined {
    const place = this.#placeOf(numbered)
    const after = place ? place.list.at(place.index) : 0
    return after > 0 ? after - 1 : this.#first[mapKeyOf(numbered)]
  }

  /**
   * Yields the batches that are missing from `reached`, a version vector of executed batches. A
   * batch that this node has executed is yielded as its position in the execution order, and any
   * other batch as its id.
   */
  *outside(reached: ExecutedWatermark): Iterable<Id | number> {
    for (const key of Object.keys(this.#starts)) {
      const [epoch = 0, initiator = 0] = key.split('/').map(Number)
      if (epoch < reached.epoch) continue
      yield* this.#positionsOf(key).outside(epoch === reached.epoch ? reached.boundsOf(initiator) : [0])
    }
    for (const [key, batchId] of Object.entries(this.#first)) {
      const [epoch = 0, initiator = 0, sequence = 0] = key.split('/').map(Number)
      if (!reached.has({ epoch, initiator, sequence })) yield batchId
    }
  }

  /** Returns the positions of the batches of a watermark's epoch that it covers ambiguously. */
  ambiguousWithin(reached: ExecutedWatermark): number[] {
    return [...this.ambiguous.from(reached.epoch)].flatMap((batch) => {
      if (!reached.has(batch)) return []
      const first = this.first(batch)
      return typeof first === 'number' ? [first, batch.position] : [batch.position]
    })
  }

  /** Records that the root signer will not use sequence numbers below `next` again. */
  skipTo({ epoch, initiator }: Omit<SequencedBatch, 'sequence'>, next: number): void {
    const from = this.next(epoch, initiator)
    if (next <= from) return
    this.#setGaps(epoch, initiator, [...this.gaps(epoch, initiator), [from, next]])
    this.#next.set(`${epoch}/${initiator}`, next)
  }

  markArrived(batch: SequencedBatch & Pick<Batch, 'id'>): void {
    const { epoch, initiator, sequence } = batch
    if (sequence < this.next(epoch, initiator)) {
      const gaps = this.gaps(epoch, initiator).flatMap(([from, to]): Gap[] => [
        [from, Math.min(to, sequence)],
        [Math.max(from, sequence + 1), to],
      ])
      this.#setGaps(epoch, initiator, gaps)
    } else {
      this.skipTo(batch, sequence)
      this.#next.set(`${epoch}/${initiator}`, sequence + 1)
    }
    if (this.first(batch) === undefined) this.#first[mapKeyOf(batch)] = batch.id
  }

  /** Replaces the id of an executed batch with its execution position. */
  markExecuted(batch: SequencedBatch & Pick<Batch, 'id'>, position: number): void {
    const { epoch, initiator, sequence } = batch
    const isFirst = this.#first[mapKeyOf(batch)] === batch.id
    this.ambiguous.onExecuted(batch, position, isFirst)
    if (!isFirst) return
    delete this.#first[mapKeyOf(batch)]
    const { list, index } = this.#placeOf(batch) ?? this.#positionsOf(`${epoch}/${initiator}`).add(sequence)
    list.put(index, position + 1)
  }

  /** Marks a batch as unexecuted again after a rollback. */
  markRolledBack(batch: SequencedBatch & Pick<Batch, 'id'>): void {
    const place = this.#placeOf(batch)
    if (place?.list.at(place.index)) place.list.put(place.index, 0)
    this.ambiguous.markUnexecuted(batch)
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
      this.#gaps.delete(key)
      this.ambiguous.drop(key)
      this.#positions.delete(key)
      delete this.#starts[key]
      this.tables.group(key).drop()
    }
  }

  /** The next sequence number and the gaps of each root signer, as a snapshot stores them. */
  get used(): { place: string; next: number }[] {
    return [...this.#next].flatMap(([key, next]) => [
      { place: key, next },
      ...(this.#gaps.get(key) ?? []).map(([from, to]) => ({ place: `${key}/${from}`, next: to })),
    ])
  }

  restore(used: readonly { place: string; next: number }[]): void {
    for (const { place, next } of used) {
      const [epoch, initiator, from] = place.split('/')
      if (from === undefined) this.#next.set(place, next)
      else getOrAdd(this.#gaps, `${epoch}/${initiator}`, () => []).push([Number(from), next])
    }
  }

  /** After `restore`: counts every used number as executed, except those of these batches. */
  restoreExecuted(unexecuted: readonly SequencedBatch[]): void {
    for (const [key, next] of this.#next) this.ambiguous.restore(key, boundsWithout(this.#gaps.get(key) ?? [], next))
    for (const batch of unexecuted) this.ambiguous.markUnexecuted(batch)
  }
}

function hashOf(sequence: number): Id {
  return sha256Id(utf8(`${sequence}`))
}

function mapKeyOf({ epoch, initiator, sequence }: SequencedBatch): string {
  return `${epoch}/${initiator}/${sequence}`
}
