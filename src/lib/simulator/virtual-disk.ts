/**
 * Simulates a signer's disk, and holds back effects until the records before them are durable. Only
 * forwarded messages and tasks for the signing thread bypass the disk. Queued records are written
 * together (group commit). A crash keeps the durable records and a prefix of the write in progress.
 */

import type { Id } from '../base/bytes.js'
import type { Codec } from '../base/codec.js'
import { invariant } from '../base/errors.js'
import type { Effect } from '../protocol/core/events-and-effects.js'
import type { RestorableSummary } from '../protocol/core/journal/execution-history-entries.js'
import type { ExecutedBatchSummary } from '../protocol/core/journal/snapshot.js'
import type { RecordReader } from '../protocol/indexes/archive.js'
import { type DurableRecord, encodeRecord, recordCodec } from '../protocol/model/write-ahead-log-records.js'

/** The callbacks that a virtual disk needs from its host. */
export interface DiskPorts {
  /** Calls `run` when a write that starts now has completed. */
  afterWrite(run: () => void): void
  /**
   * Whether the next record becomes durable. False means that the signer crashed, and that the rest
   * of the write is lost.
   */
  keepsRecord(): boolean
  /** Called with each record that became durable. */
  durable(record: DurableRecord): void
  /** Carries out any effect other than `persist`. */
  release(effect: Exclude<Effect, { type: 'persist' }>): void
}

/**
 * The snapshot that replaces the pruned records, together with the execution history before it, or
 * with the part of that history that garbage collection retained.
 */
export interface DiskSnapshot {
  records: number
  history: ExecutedBatchSummary[]
  journal: Uint8Array
  /** The summaries that remain of the garbage-collected batches, which `discardedCount` counts. */
  before?: RestorableSummary[]
  discardedCount?: number
}

/** Whether an effect may be carried out without waiting for earlier records to be durable. */
function bypassesDisk(effect: Effect): effect is Exclude<Effect, { type: 'persist' }> {
  return effect.type === 'sign' || effect.type === 'verify' || (effect.type === 'send' && effect.isPassedOn === true)
}

/** Chooses how many records of an interrupted write are durable, from 0 to `count`. */
export type TornWrite = (count: number) => number

export class VirtualDisk implements RecordReader {
  readonly #ports: DiskPorts
  /** Durable records in the order in which they were written. */
  records: DurableRecord[] = []
  /**
   * The snapshot that replaces the pruned records. Pruned records stay in `records` for the
   * checkers, but the signer can no longer read them.
   */
  base: DiskSnapshot | undefined
  /** The batch cache has no capacity, so that every run exercises reading batches from disk. */
  readonly room = { transactions: 0, bytes: 0 }
  readonly #codec: Codec<DurableRecord>
  #outbox: Effect[] = []
  #writing: DurableRecord[] = []
  /** Incremented by each crash, so that a write in progress has no effect after the crash. */
  #generation = 0

  constructor(clusterId: Id, ports: DiskPorts) {
    this.#codec = recordCodec(clusterId)
    this.#ports = ports
  }

  get first(): number {
    return this.base?.records ?? 0
  }

  get durable(): number {
    return this.records.length
  }

  recordAt(number: number): Uint8Array {
    const record = number < this.first ? undefined : this.records[number]
    invariant(record, `record ${number} is on the disk`)
    return encodeRecord(this.#codec, record)
  }

  /** Queues the effects of one step of the signer, and releases those that need not wait. */
  enqueue(effects: readonly Effect[]): void {
    const generation = this.#generation
    for (const effect of effects) {
      if (bypassesDisk(effect)) this.#ports.release(effect)
      else this.#outbox.push(effect)
      // Releasing an effect may have crashed this signer.
      if (this.#generation !== generation) return
    }
    this.#drain()
  }

  /**
   * Replaces records with a snapshot and with summaries of the batches executed since the previous
   * snapshot. The replacement is durable immediately, because the real store writes it atomically.
   */
  prune({ records, history, journal }: DiskSnapshot): void {
    this.base = { ...this.base, records, history: [...(this.base?.history ?? []), ...history], journal }
  }

  /** Garbage-collects the oldest batches of the history, and keeps only `before` of them. */
  garbageCollect(discardedCount: number, before: RestorableSummary[]): void {
    const { base } = this
    if (base)
      this.base = {
        ...base,
        history: base.history.slice(discardedCount - (base.discardedCount ?? 0)),
        discardedCount,
        before,
      }
  }

  /**
   * Simulates data loss: keeps only the oldest fraction `kept` of the durable records. If the loss
   * reaches into the pruned records, the snapshot and all records are lost.
   */
  lose(kept: number): void {
    const left = this.records.slice(0, Math.floor(kept * this.records.length))
    this.records = left.length < this.first ? [] : left
    if (left.length < this.first) this.base = undefined
  }

  /** Discards everything that is not durable. A prefix of the write in progress may survive. */
  crash(torn: TornWrite): void {
    this.#generation++
    const kept = this.#writing.slice(0, this.#writing.length === 0 ? 0 : torn(this.#writing.length))
    for (const record of kept) this.#makeDurable(record)
    this.#writing = []
    this.#outbox = []
  }

  #drain(): void {
    const generation = this.#generation
    let done = 0
    for (const effect of this.#outbox) {
      // Stop at the first record, because later effects must wait until it is durable.
      if (effect.type === 'persist' || this.#writing.length > 0) break
      done++
      this.#ports.release(effect)
      if (this.#generation !== generation) return
    }
    if (done > 0) this.#outbox = this.#outbox.slice(done)
    if (this.#writing.length === 0 && this.#outbox.length > 0) this.#write()
  }

  /** Writes all queued records. The other effects wait until these records are durable. */
  #write(): void {
    const generation = this.#generation
    const last = this.#outbox.findLastIndex((effect) => effect.type === 'persist')
    const behind = this.#outbox.slice(0, last + 1)
    this.#writing = behind.flatMap((effect) => (effect.type === 'persist' ? [effect.record] : []))
    this.#outbox = [...behind.filter((effect) => effect.type !== 'persist'), ...this.#outbox.slice(last + 1)]
    this.#ports.afterWrite(() => {
      if (this.#generation !== generation) return
      while (this.#writing.length > 0 && this.#ports.keepsRecord()) {
        const record = this.#writing.shift()
        if (record) this.#makeDurable(record)
        if (this.#generation !== generation) return
      }
      this.#drain()
    })
  }

  #makeDurable(record: DurableRecord): void {
    this.records.push(record)
    this.#ports.durable(record)
  }
}
