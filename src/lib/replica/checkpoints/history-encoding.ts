/**
 * A signer's execution history in the encoding that state sync sends to other nodes. The history is
 * append-only because executed batches never change, so each snapshot uses a prefix of it.
 */
import type { Id } from '../../base/bytes.js'
import {
  decodeEntry,
  encodeEntry,
  HistoryDigest,
  type HistoryEntry,
} from '../../core/journal/execution-history-entries.js'
import type { Executor } from '../../execution/executor.js'
import { framed } from '../../protocols/state-sync/snapshot-parser.js'
import type { AppendOnlyFile } from '../../storage/append-only-file.js'
import type { HistoryFilter } from './retained-history.js'

export class StateSyncHistory {
  readonly digest: HistoryDigest
  /** The number of executed batches that this history covered when `advance` last caught up. */
  batches = 0
  /** The rest of the entries of the summary that was read last. */
  #entries: Iterator<HistoryEntry | undefined> = [].values()

  /**
   * `next` returns the store's next batch summary, if there is one. `convert` converts a history
   * entry to the entries that other nodes receive.
   */
  constructor(
    clusterId: Id,
    readonly file: AppendOnlyFile,
    private readonly next: () => Uint8Array | undefined,
    private readonly convert: HistoryFilter,
  ) {
    this.digest = new HistoryDigest(clusterId)
  }

  /**
   * Appends newly applied batches until `shouldYield` returns true. Returns whether the history is
   * now up to date.
   */
  advance({ executedBatches }: Executor, shouldYield: () => boolean): boolean {
    for (;;) {
      for (let step = this.#entries.next(); !step.done; step = this.#entries.next()) {
        if (step.value) this.#append(encodeEntry(step.value))
        if (shouldYield()) return false
      }
      const summary = this.next()
      if (!summary) break
      this.#entries = this.convert(decodeEntry(summary))[Symbol.iterator]()
      if (shouldYield()) return false
    }
    this.batches = executedBatches
    return true
  }

  #append(entry: Uint8Array): void {
    this.digest.add(entry)
    this.file.append(framed(entry))
  }
}
