/**
 * The retry file (`--rest`) of a bulk submission, which lists the unfinished transactions and can
 * be submitted like the original input. A transaction that may have been executed is stored
 * unchanged, so that it cannot execute twice. A rejected or failed one is stored as the input for a
 * new transaction. The file is written before anything is sent, because the command may be killed.
 */
import { rm, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { toJson } from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { type Transaction, transactionCodec } from '../../core/model/transaction.js'
import { systemCode, writePrivateFile } from '../../system/private-files.js'

/** The size limit of the file, because commands cannot read larger input. */
const MAX_BYTES = 64 * 1024 * 1024

/** Returns the line that resubmits exactly this transaction. */
export function toRetryLine(transaction: Transaction): object {
  return { transaction: toJson(transactionCodec, transaction) }
}

export class RetryFile {
  readonly #path: string
  /** Whether the retry file is also the input file. */
  readonly isSource: boolean
  /** The number of lines in the file. */
  left = 0

  private constructor(path: string, isSource: boolean) {
    this.#path = path
    this.isSource = isSource
  }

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

  /**
   * Replaces the file's content with these lines, or removes the file if there are none. Throws
   * `BAD_INPUT` if the content is too large.
   */
  async write(lines: readonly unknown[]): Promise<void> {
    this.left = lines.length
    if (lines.length === 0) return rm(this.#path, { force: true })
    const text = lines.map((line) => `${JSON.stringify(line)}\n`).join('')
    if (Buffer.byteLength(text) > MAX_BYTES)
      throw new MusigError(
        'BAD_INPUT',
        `the unfinished transactions could take more than ${MAX_BYTES} bytes in ${this.#path}; split the input into several files`,
      )
    await writePrivateFile(this.#path, text, { replace: true })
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
