/**
 * Checks the duplicates that a trial skips after it has converted its history (protocol/peers.md,
 * SNAP-36). Its learner still knows the dropped ids, which no later confirmation covers.
 */
import { type Id, toHex } from '../../../base/bytes.js'
import { decodeSummaries } from '../../../protocol/core/journal/execution-history-entries.js'
import type { SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import type { StartedBatch } from '../../execution/started-batch.js'

const ID_BYTES = 32
/** Each check reads the whole history, so it waits for a comparison or for this many ids. */
const MAX_UNCHECKED = 256 * 1024

export class SkippedDuplicates {
  readonly #unchecked = new Set<Id>()
  #areListed = true

  /** `history` is the converted history, and `cutOff` the cut-off time of its epoch. */
  constructor(
    private readonly history: SnapshotHistory,
    private cutOff: number,
  ) {}

  /** Call this once the history has the entries of the batch. */
  onCommit({ executed: { batch, skipped }, collectsGarbageBefore = 0 }: StartedBatch): void {
    batch.txIds.forEach((txId, index) => {
      // A transaction that expired before the cut-off time counts as a duplicate without any entry.
      const isCutOff = (batch.transactions[index]?.expiry ?? this.cutOff) < this.cutOff
      if (skipped.get(index) === 'duplicate' && !isCutOff) this.#unchecked.add(txId)
    })
    this.cutOff = Math.max(this.cutOff, collectsGarbageBefore)
    if (this.#unchecked.size >= MAX_UNCHECKED) this.check()
  }

  /** Returns whether the history lists every transaction that was skipped as a duplicate. */
  check(): boolean {
    for (const entry of decodeSummaries(this.history, false)) {
      if (this.#unchecked.size === 0) break
      if (entry.type === 'keyless') this.#unchecked.delete(entry.txId)
      if (!('transactions' in entry)) continue
      const { txIds } = entry.transactions
      for (let at = 0; at < txIds.length; at += ID_BYTES)
        this.#unchecked.delete(toHex(txIds.subarray(at, at + ID_BYTES)))
    }
    this.#areListed &&= this.#unchecked.size === 0
    this.#unchecked.clear()
    return this.#areListed
  }
}
