/** The execution history of one epoch in the encoding of a snapshot, in temporary files. */
import { bytesOfIds, fromHex, type Id } from '../../base/bytes.js'
import { statementId } from '../../base/hash.js'
import type { Steps } from '../../base/interruptible-computation.js'
import type { ExecutedReconfiguration } from '../core/journal/epochs.js'
import type { HistoryEntry } from '../core/journal/execution-history-entries.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { transactionId } from '../model/transaction.js'
import { framed, framesIn, type TemporaryFile } from './frames.js'
import { HistoryDigest } from './history-digest.js'

const COUNT_BYTES = 4
const LEAF_BYTES = 32

/** Whether an entry describes the batch of a reconfiguration. */
export function endsEpoch(entry: HistoryEntry): boolean {
  return entry.type === 'batch' && isReconfiguration(entry.keys)
}

export class SnapshotHistory implements Iterable<Uint8Array> {
  readonly file: TemporaryFile
  readonly digest: HistoryDigest
  /** Covers each entry after a reconfiguration, with the number of reconfigurations before it. */
  readonly #placements: HistoryDigest
  readonly #leaves: TemporaryFile
  #reconfigurations = 0

  constructor(
    private readonly clusterId: Id,
    newFile: () => TemporaryFile,
  ) {
    this.file = newFile()
    this.#leaves = newFile()
    this.digest = new HistoryDigest(clusterId, this.#leaves)
    this.#placements = new HistoryDigest(clusterId, this.#leaves)
  }

  append(entry: Uint8Array, isLastOfEpoch = false): void {
    const leaf = this.digest.add(entry)
    if (this.#reconfigurations > 0) this.#placements.add(placementOf(this.#reconfigurations, leaf))
    if (isLastOfEpoch) this.#reconfigurations++
    this.file.append(framed(entry))
  }

  /**
   * Returns steps that compute the `epochsDigest` of the present entries (protocol/peers.md,
   * SNAP-32), whatever is added later.
   */
  captureEpochsDigest(chain: readonly ExecutedReconfiguration[]): Steps<Id> {
    const expiring = chain.flatMap(({ transaction }) =>
      transaction.expiry === null ? [] : transactionId(this.clusterId, transaction),
    )
    return epochsDigestOf(this.clusterId, this.#placements.capture(), expiring)
  }

  [Symbol.iterator](): Iterator<Uint8Array> {
    return framesIn(this.file)
  }

  close(): void {
    void this.file.close()
    void this.#leaves.close()
  }
}

function placementOf(reconfigurations: number, leaf: Id): Uint8Array {
  const placement = new Uint8Array(COUNT_BYTES + LEAF_BYTES)
  new DataView(placement.buffer).setUint32(0, reconfigurations)
  placement.set(fromHex(leaf), COUNT_BYTES)
  return placement
}

function* epochsDigestOf(clusterId: Id, placements: Steps<Id>, expiring: readonly Id[]): Steps<Id> {
  return statementId('musig/v1/epochs', clusterId, bytesOfIds([yield* placements, ...expiring]))
}
