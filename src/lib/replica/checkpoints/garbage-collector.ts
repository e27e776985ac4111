/**
 * Deletes old history after the cluster has agreed to garbage-collect it (protocol/epochs.md). The
 * collector first writes a new checkpoint without that history. It then rebuilds the in-memory
 * indexes of executed batches and transactions from the checkpoint in the background, and finally
 * switches the running signer to the new indexes.
 */
import { performance } from 'node:perf_hooks'
import type { Id } from '../../base/bytes.js'
import {
  decodeEntry,
  decodeSummary,
  encodeEntry,
  toRestorableSummaries,
} from '../../core/journal/execution-history-entries.js'
import type { KeyLogs } from '../../core/ordering/dependency-key-logs.js'
import type { Signer } from '../../core/signer.js'
import type { Executor } from '../../execution/executor.js'
import { RestoredHistory } from '../../execution/restored-history.js'
import { CompactedJournal, type GcHorizon } from '../../core/journal/garbage-collection.js'
import { runInBackground, type YieldPoint } from '../../storage/background-task-scheduler.js'
import type { SummaryList } from '../../storage/checkpoint-files.js'
import type { IdTable } from '../../storage/indexes/id-table.js'
import { compactMemory } from '../../storage/indexes/indexes.js'
import { compactKeyLogsOf } from '../../storage/indexes/key-logs.js'
import type { KeyTable } from '../../storage/indexes/key-table.js'
import type { ListFile } from '../../storage/length-prefixed-list.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import { entriesIn } from './checkpoint.js'
import { retainedEntryFilter } from './retained-history.js'

/** How long the collector computes log hashes before it yields to other work, in milliseconds. */
const HASHING_MS = 5

/** The signers of a process that share a table of ids after a horizon share its keys as well. */
const keyTables = new WeakMap<IdTable, KeyTable>()

/**
 * Returns the table of keys for the logs after a horizon. A table never removes a key, so logs that
 * restarted at the horizon get a new one.
 */
function keyTableAfter(logs: KeyLogs, reconfigurationId: Id, ids: IdTable): KeyTable {
  const { table } = compactKeyLogsOf(logs)
  if (!logs.segmentAt(logs.countThrough(reconfigurationId)).isRestarted) return table
  const shared = keyTables.get(ids) ?? table.emptyCopy()
  keyTables.set(ids, shared)
  return shared
}

export interface GarbageCollectorOptions {
  signer: Pick<Signer, 'journal'>
  executor: Executor
  store: SignerStore
  /**
   * Returns the table of transaction ids to use once the history up to the given reconfiguration
   * has been garbage-collected. Without it, only the disk is collected, and the next start frees
   * the memory.
   */
  idsBehind?: ((reconfigurationId: Id) => Promise<IdTable>) | undefined
}

export class GarbageCollector {
  readonly #stopping = new AbortController()
  /**
   * The temporary file for data that does not fit into memory. Each garbage collection starts a new
   * file.
   */
  #spill: ListFile
  /**
   * The files from before the last garbage collection. Without retention, transaction outcomes are
   * still read from them until the next garbage collection.
   */
  #previousFiles: ListFile[] = []
  /**
   * Whether the current collection began under retention. The batches after its horizon are then
   * not pruned, and must stay readable.
   */
  #hasRetention = false

  constructor(private readonly options: GarbageCollectorOptions) {
    this.#spill = options.store.spill
  }

  /**
   * Deletes the history before `horizon`. The callback `prune` must write a checkpoint that
   * replaces the old records and covers the first `summaryCount` batch summaries. The callback
   * `replace` receives the new, shorter list of batch summaries once that list is complete.
   */
  collect(
    horizon: GcHorizon,
    summaries: SummaryList,
    summaryCount: number,
    prune: (summaries: SummaryList, summaryCount: number) => Promise<void>,
    replace: (summaries: SummaryList) => void,
  ): Promise<void> {
    this.#hasRetention = this.options.signer.journal.manifest.retentionSeconds !== undefined
    return runInBackground(this.#stopping.signal, async (yieldPoint) => {
      const { signer, store, idsBehind } = this.options
      const retained = store.files.newSummaryList()
      this.#previousFiles.push(retained)
      const hashUntil = (end: number) => signer.journal.logs.hash(() => performance.now() >= end)
      while (!this.#isStopped && !hashUntil(performance.now() + HASHING_MS)) await yieldPoint()
      const retain = retainedEntryFilter(signer.journal, horizon)
      for (let number = 0; number < summaryCount && !this.#isStopped; await yieldPoint())
        for (const entry of retain(decodeEntry(summaries.get(number++)))) {
          if (entry) retained.put(encodeEntry(entry))
          if (this.#isStopped) break
          await yieldPoint()
        }
      // Under retention, the next start repeats the whole step, so that no collection is skipped.
      if (this.#isStopped) return this.#hasRetention ? undefined : prune(summaries, summaryCount)
      await prune(retained, retained.length)
      if (!idsBehind) return
      await this.#rebuildTables(
        retained,
        { summaries, replaced: summaryCount - retained.length },
        { reconfigurationId: horizon.change, ids: await idsBehind(horizon.change) },
        yieldPoint,
        replace,
      )
    })
  }

  /**
   * Rebuilds the in-memory indexes of executed batches and transactions from the batch summaries
   * that survive garbage collection (`retained`). The signer keeps executing batches meanwhile, so
   * their summaries are appended to `retained` too.
   */
  async #rebuildTables(
    retained: SummaryList,
    { summaries, replaced }: { summaries: SummaryList; replaced: number },
    { reconfigurationId, ids }: { reconfigurationId: Id; ids: IdTable },
    yieldPoint: YieldPoint,
    replace: (summaries: SummaryList) => void,
  ): Promise<void> {
    const { signer, executor, store } = this.options
    const spill = store.newSpill()
    this.#previousFiles.push(spill)
    const keys = keyTableAfter(signer.journal.logs, reconfigurationId, ids)
    const memory = compactMemory({ ids, keys, spill })
    const compacted = new CompactedJournal(signer.journal.manifest.clusterId, memory, signer.journal.epochs)
    const history = new RestoredHistory(spill, ids, entriesIn(retained))
    let [next, isBefore] = [0, true]
    function* unread() {
      for (; next + replaced < summaries.length; next++) {
        if (next === retained.length) retained.put(summaries.get(next + replaced))
        yield decodeSummary(retained.get(next))
      }
    }
    // Keep catching up, and do not switch to the rebuilt indexes, while any committed batch awaits
    // execution. Ordering such a batch needs state that the rebuilt indexes do not hold.
    while (next + replaced < summaries.length || signer.journal.waiting.size > 0) {
      for (const entry of toRestorableSummaries(unread())) {
        compacted.addEntry(entry)
        // Compute the hash chains of the key logs now. Otherwise the first request for a hash would
        // have to compute them all.
        compacted.logs.hash(() => false)
        if (isBefore || this.#hasRetention) history.add(entry)
        if (entry.type === 'before' && entry.id === reconfigurationId) isBefore = false
        if (this.#isStopped) return
        await yieldPoint()
      }
      if (this.#isStopped) return
      if (signer.journal.waiting.size > 0) await yieldPoint()
    }
    while (compacted.logs.count < signer.journal.logs.count) compacted.append(signer.journal)
    signer.journal.garbageCollect(compacted)
    executor.useKeyTable(keys)
    if (this.#hasRetention) executor.replaceHistory(history)
    else executor.garbageCollect(history)
    replace(retained)
    const unused = this.#previousFiles.slice(0, -2)
    this.#previousFiles = [summaries, this.#spill]
    this.#spill = spill
    if (this.#hasRetention) unused.push(...this.#previousFiles.splice(0))
    for (const { file } of unused) await file.close()
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Aborts a running garbage collection as soon as possible. */
  stop(): void {
    this.#stopping.abort()
  }

  async close(): Promise<void> {
    for (const { file } of [...this.#previousFiles, this.#spill]) await file.close()
  }
}
