/**
 * Checkpoints of a signer that keeps all its records. They only make its start fast: without one
 * all records are executed again. Owns when one is due, and the *index*: which records are about
 * which batch, its keys as numbers, which are read faster than names, and the heads of key logs.
 */
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { bytes, fromCbor, list, nullable, object, text, toCbor, uint } from '../../base/codec.js'
import { invariant } from '../../base/errors.js'
import { encodeSnapshot } from '../../core/journal/snapshot.js'
import { LIMITS } from '../../core/model/limits.js'
import type { Batch } from '../../core/model/transaction.js'
import type { KeyLogs } from '../../core/ordering/key-logs.js'
import type { Signer } from '../../core/signer.js'
import { archivedBatchesIn } from '../../memory/archived-batches.js'
import { flatLogsIn } from '../../memory/flat-logs.js'
import { PagedNumbers } from '../../memory/paged-numbers.js'
import { isAtRest, LOOK_MS, QUIET_MS, SHARE_WHEN_QUIET } from '../../memory/pruning.js'
import type { Executor } from '../execution/executor.js'
import { type Indexed, stateOf } from './checkpoint.js'
import { MAX_BYTES, type Outlines } from './checkpoint-files.js'
import type { ListFile } from './list-file.js'
import type { SignerStore } from './store.js'

/** About how many transactions a start may have to execute again, and after a clean end. */
const WORK = 20_000
const WORK_AT_END = 1_000
/** Transactions that take as long as one batch, and heads that take as long as one transaction. */
const WORK_PER_BATCH = 20
const HEADS_OF_ONE = 20
/** Bytes of a checkpoint that cost as much as one transaction saves. */
const BYTES_OF_ONE = 30
/** Batches in one piece of the index. */
const PIECE = 256

const numbers = list(uint(), 2 ** 24)
const packed = bytes({ max: MAX_BYTES })
const pieceCodec = object({
  /** The keys that no earlier piece has. A key's number is its place among all of them. */
  names: list(text(LIMITS.keyBytes, 1), PIECE * LIMITS.keysPerBatch),
  batches: list(object({ epoch: uint(), sequence: nullable(uint()), records: numbers, keys: packed }), PIECE),
  /** Records about batches of earlier pieces, as pairs (place of the batch, record number). */
  later: numbers,
  marks: packed,
})

export interface KeepingOptions {
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isComparing'>
  executor: Executor
  store: Pick<SignerStore, 'durable' | 'pointAt' | 'files'>
  outlines: Outlines
  index: ListFile
  version: string
  /** Transactions between two checkpoints at least; absent: WORK. */
  work?: number | undefined
  /** Called when a checkpoint cannot be written. Nothing else is affected. */
  failed: (error: unknown) => void
}

/** The journal's part of a checkpoint. It waits until the machine has applied the same batches. */
interface Begun {
  records: number
  executed: number
  journal: Uint8Array
  later: number[]
  heads: Uint32Array
  marks: Uint32Array
}

type Lately = Pick<Batch, 'id' | 'initiator' | 'epoch' | 'sequence' | 'keys'>

export class Keeping {
  /** The batches that were applied since the last checkpoint, and the work that they stand for. */
  #lately: Lately[] = []
  #work = 0
  /** For each key, by its number in this process: its number in the index + 1, or 0. */
  readonly #keys = new PagedNumbers()
  #keyCount = 0
  /** How many entries of key logs have their heads in the last checkpoint, and how many marks. */
  #heads = { hashed: 0, marked: 0 }
  #begun: Begun | undefined
  #writing: Promise<void> | undefined
  /** The last check: when the next is due, the work, and when the signer is quiet without more. */
  #looked = { next: 0, work: 0, quietFrom: 0 }
  /** The size of the last checkpoint. */
  #bytes = 0
  #hasEnded = false
  /** The logs once all records are restored. A signer that takes back its order makes others. */
  #logs: KeyLogs | undefined

  constructor(private readonly options: KeepingOptions) {}

  /** Restores the index. `restore` restores the checkpoint with what is said of each batch. */
  restore(heads: Uint8Array, restore: (indexed: Iterator<Indexed>) => void): void {
    const { journal } = this.options.signer
    const [logs, marks] = [flatLogsIn(journal.logs), [] as Uint32Array[]]
    const indexed = this.#read(marks)
    restore(indexed)
    // The last piece has no batches, so it is read only now.
    invariant(indexed.next().done, 'the index has the batches of the outlines')
    logs.restoreHeads(numbersIn(heads), marks)
    this.#heads = { hashed: logs.hashed, marked: logs.marked }
  }

  *#read(marks: Uint32Array[]): Iterator<Indexed> {
    const { journal } = this.options.signer
    const { table } = flatLogsIn(journal.logs)
    /** The number of each key in this process, by its number in the index. */
    const own: number[] = []
    for (const encoded of this.options.index) {
      const piece = fromCbor(pieceCodec, encoded, MAX_BYTES, 'index', { shares: true })
      for (const key of table.of(piece.names)) this.#keys.put(key, own.push(key))
      for (const { keys, ...kept } of piece.batches)
        yield { kept, keys: table.listOf(numbersIn(keys).map((number) => own[number] ?? 0)) }
      archivedBatchesIn(journal).restoreLater(piece.later)
      marks.push(numbersIn(piece.marks))
    }
    this.#keyCount = own.length
  }

  /** All records are restored. If the signer takes back batches from now on, it starts again. */
  replayed(): void {
    this.#logs = this.options.signer.journal.logs
  }

  /** Whether no more checkpoints are written, because earlier ones may be wrong. */
  get #isOver(): boolean {
    const { journal } = this.options.signer
    return this.#hasEnded || journal.hasRejoined || (this.#logs !== undefined && journal.logs !== this.#logs)
  }

  /** The state machine has applied a batch, and its outline is in the list. */
  applied({ id, initiator, epoch, sequence, keys, txIds }: Batch): void {
    if (this.#isOver) return void this.#lately.splice(0)
    this.#lately.push({ id, initiator, epoch, sequence, keys })
    this.#work += txIds.length + WORK_PER_BATCH
    this.#setDown()
  }

  /** To be called after each step. `records`: how many the signer has taken in. */
  look(now: number, records: number): void {
    if (now < this.#looked.next) return
    const quietFrom = this.#work === this.#looked.work ? this.#looked.quietFrom : now + QUIET_MS
    this.#looked = { next: now + LOOK_MS, work: this.#work, quietFrom }
    const work = Math.max(this.options.work ?? WORK, this.#bytes / BYTES_OF_ONE)
    this.#begin(records, now < quietFrom ? work : work * SHARE_WHEN_QUIET)
  }

  /** At a clean end: writes a last checkpoint if that saves the next start some work. */
  async end(records: number): Promise<void> {
    await this.#writing
    this.#begin(records, Math.min(this.options.work ?? WORK, WORK_AT_END))
    this.#hasEnded = true
    await this.#writing
  }

  #begin(records: number, work: number): void {
    const { signer } = this.options
    const { journal } = signer
    if (this.#begun || this.#writing || this.#isOver || !isAtRest(signer)) return
    const logs = flatLogsIn(journal.logs)
    if (this.#work + (logs.hashed - this.#heads.hashed) / HEADS_OF_ONE < work) return
    const executed = journal.logs.count
    const snapshot = encodeSnapshot(journal.manifest.clusterId, journal.snapshot())
    const later = archivedBatchesIn(journal).takeLater(executed)
    this.#begun = { records, executed, journal: snapshot, later, ...logs.keptHeads(this.#heads.marked) }
    this.#heads = { hashed: logs.hashed, marked: logs.marked }
    this.#setDown()
  }

  #setDown(): void {
    if (this.#begun?.executed !== this.options.executor.executedBatches) return
    this.#writing = this.#write(this.#begun).then(
      () => {
        this.#writing = undefined
      },
      (error: unknown) => {
        // The next checkpoint would build on this one.
        this.#hasEnded = true
        this.options.failed(error)
      },
    )
    this.#begun = undefined
    this.#work = 0
  }

  async #write({ records, journal, later, heads, marks }: Begun): Promise<void> {
    const { executor, store, outlines, index, version } = this.options
    // The digest of a large state would take longer than all else, and the records stay.
    const state = { outlines, outlined: outlines.length, journal, machine: stateOf(executor.machine, null) }
    for (const lately = this.#lately.splice(0); lately.length > 0; await turn())
      index.put(this.#pieceOf(lately.splice(0, PIECE), records))
    index.put(toCbor(pieceCodec, { names: [], batches: [], later, marks: bytesOf(marks) }))
    while (store.durable < records && !this.#hasEnded) await sleep(LOOK_MS)
    const point = await store.pointAt(records)
    if (!point) return
    const kept = { version, index, heads: bytesOf(heads) }
    // Heads are written as they are in memory, which costs next to nothing.
    this.#bytes = (await store.files.write('checkpoint', { ...state, records: point, kept })) - heads.byteLength
  }

  /** `records`: how many the checkpoint stands for. Later ones are read after it. */
  #pieceOf(lately: readonly Lately[], records: number): Uint8Array {
    const { journal } = this.options.signer
    const [{ table }, archived, names] = [flatLogsIn(journal.logs), archivedBatchesIn(journal), [] as string[]]
    const numberOf = (key: number) => {
      if (this.#keys.at(key) === 0) this.#keys.put(key, this.#keyCount + names.push(table.keyOf(key)))
      return this.#keys.at(key) - 1
    }
    const batches = lately.map((batch) => ({
      epoch: batch.epoch,
      sequence: journal.isFirstOfSequence(batch) ? batch.sequence : null,
      records: archived.recordsOf(batch.id).filter((number) => number < records),
      keys: bytesOf(table.of(batch.keys).map(numberOf)),
    }))
    this.#keyCount += names.length
    return toCbor(pieceCodec, { names, batches, later: [], marks: new Uint8Array() })
  }
}

function bytesOf(numbers: Uint32Array): Uint8Array {
  return new Uint8Array(numbers.buffer, numbers.byteOffset, numbers.byteLength)
}

function numbersIn(bytes: Uint8Array): Uint32Array {
  return new Uint32Array(bytes.slice().buffer)
}
