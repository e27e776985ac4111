/**
 * The retry file (`--rest`) of a bulk submission, which lists the unfinished transactions and can
 * be submitted like the original input. A transaction that may have been executed is stored
 * signed, so that it cannot execute twice. Any other is stored unsigned, so that it cannot expire.
 * The file is valid at every moment, because the command may be killed.
 */
import { constants } from 'node:fs'
import { open, rm, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { systemCode, writePrivateFile } from '../../system/private-files.js'
import { digestOfLines, formatNote } from './progress-notes.js'

/** The size limit of the input of a bulk submission, and therefore of a retry file. */
export const MAX_BATCH_BYTES = 256 * 1024 * 1024
/** The file is written again once its notes exceed its lines by this many bytes. */
const SPARE_NOTE_BYTES = 1024 * 1024

export class RetryFile {
  /** One line for each item of the input. It is empty once the item has succeeded. */
  #lines: string[] = []
  readonly #unsaved = new Map<number, string>()
  #written = { digest: '', bytesLeft: 0 }
  /** Stays rejected after a failure, because no note may follow one that is incomplete. */
  #saving = Promise.resolve()
  /** The number of lines in the finished file. */
  left = 0

  /** `isSource` says whether the retry file is also the input file. */
  private constructor(
    private readonly path: string,
    readonly isSource: boolean,
  ) {}

  /**
   * Opens the retry file. `source` is the input file, which may be the same file. Throws
   * `ALREADY_EXISTS` if the file has other content, and `BAD_INPUT` if it cannot be read.
   */
  static async open(path: string, source: string): Promise<RetryFile> {
    const isSource = resolve(path) === resolve(source)
    if (!isSource && (await sizeOf(path)) > 0)
      throw new MusigError(
        'ALREADY_EXISTS',
        `${path} is not empty; if it holds unfinished transactions of an earlier run, submit it first, or choose another name`,
      )
    return new RetryFile(path, isSource)
  }

  /** Writes one line for each item. Like the other methods, it throws `BAD_INPUT` if it cannot. */
  begin(items: readonly unknown[]): Promise<void> {
    this.#lines = items.map((item) => JSON.stringify(item))
    return this.#rewrite()
  }

  /** Replaces an item, or removes it. Resolves when that is durable. Concurrent calls share a write. */
  set(index: number, item: unknown): Promise<void> {
    const line = item === undefined ? '' : JSON.stringify(item)
    if (this.#lines[index] === line) return this.#saving
    if (this.#unsaved.size === 0) this.#saving = this.#saving.then(() => this.#save())
    this.#lines[index] = line
    this.#unsaved.set(index, line)
    return this.#saving
  }

  /** Leaves only the unfinished items, without notes, or removes the file if there are none. */
  async finish(): Promise<void> {
    await this.#saving
    const lines = this.#lines.filter((line) => line !== '')
    this.left = lines.length
    await (lines.length === 0 ? this.remove() : this.#replace(`${lines.join('\n')}\n`))
  }

  remove(): Promise<void> {
    this.left = 0
    return rm(this.path, { force: true })
  }

  async #save(): Promise<void> {
    const note = formatNote(this.#written.digest, [...this.#unsaved])
    this.#unsaved.clear()
    this.#written.bytesLeft -= note.length
    return this.#written.bytesLeft < 0 ? this.#rewrite() : appendDurably(this.path, note)
  }

  /** The empty note marks where the lines end, even if a crash cuts the next one short. */
  #rewrite(): Promise<void> {
    const digest = digestOfLines(this.#lines)
    const text = `${this.#lines.join('\n')}\n${formatNote(digest, [])}`
    const bytes = Buffer.byteLength(text)
    this.#written = { digest, bytesLeft: Math.min(bytes + SPARE_NOTE_BYTES, MAX_BATCH_BYTES - bytes) }
    return this.#replace(text)
  }

  async #replace(text: string): Promise<void> {
    if (Buffer.byteLength(text) > MAX_BATCH_BYTES)
      throw new MusigError(
        'BAD_INPUT',
        `the unfinished transactions take more than ${MAX_BATCH_BYTES} bytes in ${this.path}; split the input into several files`,
      )
    await writePrivateFile(this.path, text, { replace: true })
  }
}

async function appendDurably(path: string, text: string): Promise<void> {
  try {
    const file = await open(path, constants.O_WRONLY | constants.O_APPEND)
    try {
      await file.writeFile(text)
      await file.datasync()
    } finally {
      await file.close()
    }
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot write ${path}: ${reasonOf(error)}`, { cause: error })
  }
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return 0
    throw new MusigError('BAD_INPUT', `cannot read ${path}: ${reasonOf(error)}`, { cause: error })
  }
}
