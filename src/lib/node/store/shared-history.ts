/**
 * The history of a signer as snapshots for others contain it. It only grows, for what was executed
 * never changes, and each snapshot is its first bytes up to some point.
 */
import type { Id } from '../../base/bytes.js'
import { decodeEntry, encodeEntry, PastDigest, type PastEntry } from '../../core/journal/history-entries.js'
import { framed } from '../../learner/snapshot-body.js'
import type { Executor } from '../execution/executor.js'
import type { GrowingFile } from './growing-file.js'

export class SharedHistory {
  readonly digest: PastDigest
  /** How many batches it contained when it last had all. */
  batches = 0

  /** `next`: the next outline of the store, if there is one. `tell`: what others are told of it. */
  constructor(
    clusterId: Id,
    readonly file: GrowingFile,
    private readonly next: () => Uint8Array | undefined,
    private readonly tell: (entry: PastEntry) => PastEntry[],
  ) {
    this.digest = new PastDigest(clusterId)
  }

  /** Takes in batches that were applied since, until `isTime`. Returns whether that is all. */
  advance({ executedBatches }: Executor, isTime: () => boolean): boolean {
    for (let outline = this.next(); outline; outline = this.next()) {
      for (const entry of this.tell(decodeEntry(outline)).map(encodeEntry)) {
        this.digest.add(entry)
        this.file.append(framed(entry))
      }
      if (isTime()) return false
    }
    this.batches = executedBatches
    return true
  }
}
