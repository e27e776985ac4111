/** The fingerprints of all rows of an input. They are kept in a temporary file, because there may be many millions. */
import type { FileHandle } from 'node:fs/promises'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { openTemporaryFile } from './input-file.js'
import {
  bytesOf,
  FINGERPRINT_BYTES,
  type Fingerprint,
  type Fingerprints,
  listsKeys,
  readFingerprints,
} from './row-fingerprints.js'

/** Stands for a row that equals no other. A complete transaction keeps its id, so repeating it does no harm. */
export const NO_FINGERPRINT: Fingerprint = '00'.repeat(FINGERPRINT_BYTES)

export class InputRows {
  /** The number of rows, and of those among them that have a fingerprint. */
  count = 0
  compared = 0
  /** Whether any of them has a key mask. */
  listsKeys = false
  readonly fingerprints: Fingerprints = () => readFingerprints(this.file.fd, this.count)

  private constructor(private readonly file: FileHandle) {}

  /** The caller must close the result. Throws `BAD_INPUT`, and the errors of `groups`. */
  static async collect(groups: AsyncIterable<readonly Fingerprint[]>): Promise<InputRows> {
    const rows = new InputRows(await openTemporaryFile().catch(throwNoRoom))
    try {
      for await (const group of groups) {
        await rows.file.writeFile(bytesOf(group)).catch(throwNoRoom)
        rows.count += group.length
        for (const fingerprint of group) if (fingerprint !== NO_FINGERPRINT) rows.compared++
        rows.listsKeys ||= group.some(listsKeys)
      }
      return rows
    } catch (error) {
      await rows.close()
      throw error
    }
  }

  close(): Promise<void> {
    return this.file.close()
  }
}

function throwNoRoom(cause: unknown): never {
  throw new MusigError(
    'BAD_INPUT',
    `cannot write a temporary file to compare the rows with earlier imports: ${reasonOf(cause)}; set TMPDIR to a folder that has room`,
    { cause },
  )
}
