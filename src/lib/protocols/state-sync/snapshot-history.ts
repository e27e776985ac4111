/** The execution history of one epoch in the encoding of a snapshot, in temporary files. */
import type { Id } from '../../base/bytes.js'
import { framed, framesIn, type TemporaryFile } from './frames.js'
import { HistoryDigest } from './history-digest.js'

export class SnapshotHistory implements Iterable<Uint8Array> {
  readonly file: TemporaryFile
  readonly digest: HistoryDigest
  readonly #leaves: TemporaryFile

  constructor(clusterId: Id, newFile: () => TemporaryFile) {
    this.file = newFile()
    this.#leaves = newFile()
    this.digest = new HistoryDigest(clusterId, this.#leaves)
  }

  append(entry: Uint8Array): void {
    this.digest.add(entry)
    this.file.append(framed(entry))
  }

  [Symbol.iterator](): Iterator<Uint8Array> {
    return framesIn(this.file)
  }

  close(): void {
    void this.file.close()
    void this.#leaves.close()
  }
}
