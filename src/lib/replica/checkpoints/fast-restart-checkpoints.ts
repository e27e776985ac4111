/**
 * Writes the checkpoints that make the restart of an archive node fast. An archive node never
 * prunes, so without a checkpoint it would replay all of its records. This file decides when a
 * checkpoint is due, and maintains the record index.
 *
 * For each batch, the record index lists the stored records about the batch and the batch's
 * dependency keys. Each key is stored as a number, which loads faster than its name. The index also
 * holds short fingerprints of the hashes of each key's log.
 */
import { setTimeout as sleep, setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { bytesOfIds, toHex } from '../../base/bytes.js'
import { bytes, fromCbor, list, nullable, object, text, toCbor, uint } from '../../base/codec.js'
import { invariant } from '../../base/errors.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { encodeSnapshot } from '../../core/journal/snapshot.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { Batch } from '../../core/model/transaction.js'
import type { KeyLogs } from '../../core/ordering/dependency-key-logs.js'
import type { Signer } from '../../core/signer.js'
import type { Executor } from '../../execution/executor.js'
import { isCheckpointable } from '../../machines/state-machine.js'
import {
  canSnapshot,
  IDLE_SNAPSHOT_FRACTION,
  intactSnapshotOf,
  PRUNING_POLL_MS,
  QUIET_MS,
} from '../../memory/record-pruning.js'
import { runInBackground } from '../../storage/background-task-scheduler.js'
import { MAX_BYTES, type SummaryList } from '../../storage/checkpoint-files.js'
import { archivedBatchesIn } from '../../storage/indexes/archived-batches.js'
import { compactKeyLogsOf } from '../../storage/indexes/key-logs.js'
import { PagedNumbers } from '../../storage/indexes/paged-numbers.js'
import type { ListFile } from '../../storage/length-prefixed-list.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import { captureCheckpointState, type IndexEntry } from './checkpoint.js'

/**
 * Roughly how many transactions a restart may have to replay: after a crash, and after a clean
 * shutdown.
 */
const MAX_REPLAY_WORK = 20_000
const MAX_REPLAY_WORK_AFTER_SHUTDOWN = 1_000
/**
 * Constants for estimating the cost of a restart, where replaying one transaction costs 1. Each
 * replayed batch costs an additional `WORK_PER_BATCH`. Computing `HEADS_PER_TRANSACTION` log hashes
 * costs 1.
 */
const WORK_PER_BATCH = 20
const HEADS_PER_TRANSACTION = 20
/** Writing this many checkpoint bytes costs about as much as replaying one transaction. */
const BYTES_PER_TRANSACTION = 30
/**
 * A checkpoint folds every changed key into the digest of a keyed state machine. A busy signer
 * waits for this many more transactions per key, so that repeated writes to a key are folded only
 * once.
 */
const WORK_PER_UNFOLDED_KEY = 2
/** A chunk of the record index ends after this many batches or dependency keys. */
const BATCHES_PER_CHUNK = 256
const KEYS_PER_CHUNK = 8192
const DIGEST_BYTES = 32

const numbers = list(uint(), 2 ** 24)
const packed = bytes({ max: MAX_BYTES })
const chunkCodec = object({
  /**
   * The dependency keys that first appear in this chunk of the index. Elsewhere the index refers to
   * a key by its position in the concatenation of these lists over all chunks.
   */
  names: list(text(LIMITS.keyBytes, 1), BATCHES_PER_CHUNK * LIMITS.keysPerBatch),
  batches: list(
    object({ epoch: uint(), sequence: nullable(uint()), records: numbers, keys: packed }),
    BATCHES_PER_CHUNK,
  ),
  /**
   * Records that were stored about a batch after the batch had been written to the index. The list
   * alternates between a batch's position in the execution order and a record number.
   */
  later: numbers,
  marks: packed,
})

export interface FastRestartOptions {
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isVerifyingLog'>
  executor: Executor
  store: Pick<SignerStore, 'durable' | 'pointAt' | 'files'>
  summaries: SummaryList
  index: ListFile
  version: string
  /** The minimum number of transactions between two checkpoints. Default: MAX_REPLAY_WORK. */
  work?: number | undefined
  /** Called when a checkpoint cannot be written. The signer keeps running. */
  failed: (error: unknown) => void
}

/**
 * A checkpoint in progress. The journal's state is already captured; the checkpoint is written once
 * the state machine has applied the same batches.
 */
interface PendingCheckpoint {
  records: number
  executed: number
  journal: Uint8Array
  later: number[]
  /** The heads, or the steps that read them if they are many. */
  heads: Uint32Array | Steps<Uint32Array>
  marks: Uint32Array
}

type RecentBatch = Pick<Batch, 'id' | 'initiator' | 'epoch' | 'sequence' | 'keys'>

export class FastRestartCheckpoints {
  /** The batches applied since the last checkpoint, and the estimated work to replay them. */
  #recentBatches: RecentBatch[] = []
  #work = 0
  /**
   * Maps the number that identifies a dependency key in memory to the number that identifies it in
   * the on-disk index. Values are stored plus 1, so that 0 can mean "not in the index yet".
   */
  readonly #keys = new PagedNumbers()
  #keyCount = 0
  /**
   * How many hashes of the per-key logs had been computed (`hashed`) and fingerprinted (`marked`)
   * when the last checkpoint was taken.
   */
  #heads = { hashed: 0, marked: 0 }
  #pending: PendingCheckpoint | undefined
  #writing: Promise<void> | undefined
  /**
   * Used by `poll`. `next` is the time of the next check, and `work` is the estimated replay cost
   * at the last check. The signer counts as idle from the time `quietFrom`, unless more batches are
   * applied.
   */
  #lastPoll = { next: 0, work: 0, quietFrom: 0 }
  /** The size of the last checkpoint in bytes, without the hashes of the per-key logs. */
  #bytes = 0
  #hasEnded = false
  readonly #ending = new AbortController()
  /**
   * The journal's `logs` object as it was when the startup replay finished. A rollback replaces
   * that object, so `#isDisabled` detects a rollback by comparing the two references.
   */
  #logs: KeyLogs | undefined

  constructor(private readonly options: FastRestartOptions) {}

  /**
   * Loads the on-disk index of each batch's records and dependency keys. The callback `restore`
   * must restore the checkpoint, and receives an iterator over the index entries.
   */
  restore(heads: Uint8Array, restore: (indexed: Iterator<IndexEntry>) => void): void {
    const { journal } = this.options.signer
    const [logs, marks] = [compactKeyLogsOf(journal.logs), [] as Uint32Array[]]
    const indexed = this.#read(marks)
    restore(indexed)
    // The last chunk of the index lists no batches, so restoring the batches has not read it yet.
    // This call reads it.
    invariant(indexed.next().done, 'the index and the summaries list the same batches')
    if (journal.logs.acrossRestarts.offset > 0) return restoreFinalDigests(journal.logs, heads)
    logs.restoreHeads(numbersIn(heads), marks)
    this.#heads = { hashed: logs.hashed, marked: logs.marked }
  }

  *#read(marks: Uint32Array[]): Iterator<IndexEntry> {
    const { journal } = this.options.signer
    const { table } = compactKeyLogsOf(journal.logs)
    /**
     * Maps the number that identifies a dependency key in the on-disk index to the number that
     * identifies it in memory.
     */
    const own: number[] = []
    for (const encoded of this.options.index) {
      const chunk = fromCbor(chunkCodec, encoded, MAX_BYTES, 'index', { shares: true })
      for (const key of table.of(chunk.names)) this.#keys.put(key, own.push(key))
      for (const { keys, ...kept } of chunk.batches)
        yield { unprunedRecords: kept, keys: table.listOf(numbersIn(keys).map((number) => own[number] ?? 0)) }
      archivedBatchesIn(journal).restoreLater(chunk.later)
      marks.push(numbersIn(chunk.marks))
    }
    this.#keyCount = own.length
  }

  /**
   * Called when the startup replay is complete. Remembers the current logs of executed batches, so
   * that a later rollback is detected and stops further checkpoints.
   */
  onReplayFinished(): void {
    this.#logs = this.options.signer.journal.logs
  }

  /**
   * Whether checkpoints are no longer written: after shutdown, after a failed write, or because a
   * rollback or state recovery may have invalidated earlier checkpoints.
   */
  get #isDisabled(): boolean {
    const { journal } = this.options.signer
    return this.#hasEnded || journal.hasRejoined || (this.#logs !== undefined && journal.logs !== this.#logs)
  }

  /** Called after the state machine has applied a batch and the batch's summary is stored. */
  onBatchApplied({ id, initiator, epoch, sequence, keys, txIds }: Batch): void {
    if (this.#isDisabled) return void this.#recentBatches.splice(0)
    this.#recentBatches.push({ id, initiator, epoch, sequence, keys })
    this.#work += txIds.length + WORK_PER_BATCH
    this.#writeWhenApplied()
  }

  /**
   * Starts a checkpoint if one is due. Call this each time the signer has processed an event.
   * `records` is the total number of records that the signer has produced.
   */
  poll(now: number, records: number): void {
    if (now < this.#lastPoll.next) return
    const quietFrom = this.#work === this.#lastPoll.work ? this.#lastPoll.quietFrom : now + QUIET_MS
    this.#lastPoll = { next: now + PRUNING_POLL_MS, work: this.#work, quietFrom }
    const work = Math.max(this.options.work ?? MAX_REPLAY_WORK, this.#bytes / BYTES_PER_TRANSACTION)
    const unfolded = Math.min(MAX_REPLAY_WORK, this.options.executor.machine.values?.slicedDigest.unhashed ?? 0)
    this.#beginIfDue(records, now < quietFrom ? work + WORK_PER_UNFOLDED_KEY * unfolded : work * IDLE_SNAPSHOT_FRACTION)
  }

  /**
   * At a clean shutdown, writes a final checkpoint if the next start would otherwise have to replay
   * many transactions.
   */
  async end(records: number): Promise<void> {
    this.#ending.abort()
    await this.#writing
    this.#beginIfDue(records, Math.min(this.options.work ?? MAX_REPLAY_WORK, MAX_REPLAY_WORK_AFTER_SHUTDOWN))
    this.#hasEnded = true
    await this.#writing
  }

  #beginIfDue(records: number, work: number): void {
    const { signer } = this.options
    const { journal } = signer
    if (this.#pending || this.#writing || this.#isDisabled || !canSnapshot(signer)) return
    const logs = compactKeyLogsOf(journal.logs)
    const isRestarted = journal.logs.acrossRestarts.offset > 0
    if (this.#work + (isRestarted ? 0 : logs.hashed - this.#heads.hashed) / HEADS_PER_TRANSACTION < work) return
    const executed = journal.logs.count
    const snapshot = encodeSnapshot(journal.manifest.clusterId, intactSnapshotOf(journal))
    const later = archivedBatchesIn(journal).takeLater(executed)
    const heads = isRestarted
      ? finalDigestsOf(journal.logs)
      : { heads: logs.exportHeads(), marks: logs.exportMarks(this.#heads.marked) }
    this.#pending = { records, executed, journal: snapshot, later, ...heads }
    this.#heads = { hashed: logs.hashed, marked: logs.marked }
    this.#writeWhenApplied()
  }

  #writeWhenApplied(): void {
    if (this.#pending?.executed !== this.options.executor.executedBatches) return
    this.#writing = this.#write(this.#pending).then(
      () => {
        this.#writing = undefined
      },
      (error: unknown) => {
        // Stop writing checkpoints, because the next one would build on the one that failed.
        this.#hasEnded = true
        this.options.failed(error)
      },
    )
    this.#pending = undefined
    this.#work = 0
  }

  async #write({ records, journal, later, marks, ...pending }: PendingCheckpoint): Promise<void> {
    const { executor, store, summaries, index, version } = this.options
    // Do not compute a digest of the state machine's state. For a large state it would dominate the
    // cost, and the state can always be rebuilt from the records, which an archive node keeps.
    const state = {
      summaries,
      summaryCount: summaries.length,
      journal,
    }
    // An upgrade may have led to a user's whole-state machine, whose snapshots block and may fail.
    const isCheap = executor.machine.values || isCheckpointable(executor.machine)
    const machine =
      isCheap && executor.runtime.canCapture !== false ? captureCheckpointState(executor, false) : undefined
    for (const recentBatches = this.#recentBatches.splice(0); recentBatches.length > 0; await yieldToEventLoop())
      index.put(this.#encodeChunk(takeChunk(recentBatches), records))
    index.put(toCbor(chunkCodec, { names: [], batches: [], later, marks: bytesOf(marks) }))
    // The next checkpoint builds on these entries of the index, even if this one is skipped.
    if (!machine) return
    const heads =
      pending.heads instanceof Uint32Array ? pending.heads : await runSteps(pending.heads, this.#ending.signal)
    while (store.durable < records && !this.#hasEnded) await sleep(PRUNING_POLL_MS)
    const point = await store.pointAt(records)
    if (!point) return
    const kept = { version, index, heads: bytesOf(heads) }
    // `#bytes` estimates the cost of writing a checkpoint. Do not count the log hashes (`heads`),
    // because they are written straight from memory at almost no cost.
    this.#bytes =
      (await store.files.write('checkpoint', { ...state, machine, records: point, kept })) - heads.byteLength
  }

  /**
   * Encodes one chunk of the index. `records` is the number of records that the checkpoint covers;
   * later records are omitted, because a restart replays them.
   */
  #encodeChunk(recentBatches: readonly RecentBatch[], records: number): Uint8Array {
    const { journal } = this.options.signer
    const [{ table }, archived, names] = [compactKeyLogsOf(journal.logs), archivedBatchesIn(journal), [] as string[]]
    const numberOf = (key: number) => {
      if (this.#keys.at(key) === 0) this.#keys.put(key, this.#keyCount + names.push(table.keyOf(key)))
      return this.#keys.at(key) - 1
    }
    const batches = recentBatches.map((batch) => ({
      epoch: batch.epoch,
      sequence: journal.isFirstOfSequence(batch) ? batch.sequence : null,
      records: archived.recordsOf(batch.id).filter((number) => number < records),
      keys: bytesOf(table.of(batch.keys).map(numberOf)),
    }))
    this.#keyCount += names.length
    return toCbor(chunkCodec, { names, batches, later: [], marks: new Uint8Array() })
  }
}

/**
 * Once the key logs have restarted (protocol/retention.md), a checkpoint holds the known final
 * digests of the closed segments instead of heads. A restart then hashes only the later segments.
 */
function finalDigestsOf({ segments }: KeyLogs): Pick<PendingCheckpoint, 'heads' | 'marks'> {
  const digests = segments.flatMap((segment) => (segment.hasFinalDigest ? segment.finalDigest : []))
  return { heads: numbersIn(bytesOfIds(digests)), marks: new Uint32Array() }
}

function restoreFinalDigests({ segments }: KeyLogs, digests: Uint8Array): void {
  for (let i = 0; DIGEST_BYTES * i < digests.length; i++)
    segments[i]?.restoreFinalDigest(toHex(digests.subarray(DIGEST_BYTES * i, DIGEST_BYTES * (i + 1))))
}

/** Removes the batches of the next chunk from the start of a list, and returns them. */
function takeChunk(batches: RecentBatch[]): RecentBatch[] {
  let count = 0
  for (let keys = 0; count < Math.min(batches.length, BATCHES_PER_CHUNK) && keys < KEYS_PER_CHUNK; count++)
    keys += batches[count]?.keys.length ?? 0
  return batches.splice(0, count)
}

/** Runs all steps but the first in the process's idle time, or at once after `stop`. */
async function runSteps<T>(steps: Steps<T>, stop: AbortSignal): Promise<T> {
  let step = steps.next()
  if (!step.done)
    await runInBackground(stop, async (yieldPoint) => {
      for (; !step.done; step = steps.next()) await yieldPoint()
    })
  return step.value as T
}

function bytesOf(numbers: Uint32Array): Uint8Array {
  return new Uint8Array(numbers.buffer, numbers.byteOffset, numbers.byteLength)
}

function numbersIn(bytes: Uint8Array): Uint32Array {
  return new Uint32Array(bytes.slice().buffer)
}
