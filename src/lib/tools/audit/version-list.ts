/** Keeps the versions of keys on disk, because none may be shown before the history is verified. */
import { utf8 } from '../../base/bytes.js'
import { SpillFile } from '../../node/replica/history/spill-file.js'
import { framed, framesIn } from '../../protocol/state-sync/frames.js'
import type { KeyVersion } from './history-verdict.js'

export class VersionList implements Iterable<KeyVersion> {
  length = 0
  /** Whether a version has a time that is only a lower bound. */
  hasLowerBound = false
  #file: SpillFile | undefined

  /** The list outlasts the folder. Throws `STORE_FAILED` if its disk is full. */
  add(version: KeyVersion, folder: string): void {
    this.#file ??= new SpillFile(folder)
    this.#file.append(framed(utf8(JSON.stringify(version))))
    this.length++
    this.hasLowerBound ||= version.transaction?.isTimeLowerBound === true
  }

  *[Symbol.iterator](): Iterator<KeyVersion> {
    for (const frame of this.#file ? framesIn(this.#file) : []) yield JSON.parse(Buffer.from(frame).toString())
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }
}
