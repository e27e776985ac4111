/**
 * Converts a node's batch summaries to the history that a snapshot of the current epoch holds.
 * Executed batches never change, so that history only grows until the epoch ends.
 */
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import { endsEpoch, SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import { type HistoryFilter, stateSyncEntryFilter } from '../checkpoints/retained-history.js'

export class HistoryEncoder {
  readonly history: SnapshotHistory
  readonly epoch: number
  readonly #convert: HistoryFilter
  /** The rest of the entries of the summary that was read last. */
  #entries: Iterator<HistoryEntry | undefined> = [].values()

  /** `next` returns the next summary, if there is one yet. */
  constructor(
    journal: Journal,
    private readonly next: () => Uint8Array | undefined,
    newFile: () => TemporaryFile,
  ) {
    this.epoch = journal.manifest.epoch
    this.#convert = stateSyncEntryFilter(journal)
    this.history = new SnapshotHistory(journal.manifest.clusterId, newFile)
  }

  /** Converts summaries until `shouldYield` returns true. Returns whether none is left. */
  advance(shouldYield: () => boolean): boolean {
    for (;;) {
      for (let step = this.#entries.next(); !step.done; step = this.#entries.next()) {
        if (step.value) this.history.append(encodeEntry(step.value), endsEpoch(step.value))
        if (shouldYield()) return false
      }
      const summary = this.next()
      if (!summary) return true
      this.#entries = this.#convert(decodeEntry(summary))[Symbol.iterator]()
      if (shouldYield()) return false
    }
  }
}
