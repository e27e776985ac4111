/**
 * The file of an audit's list or export. Until the history is verified, its lines are in a file without
 * a name, which the operating system removes even if the process is killed.
 */
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { giveToOwnerOfFolder } from '../../system/file-owner.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { linkWithoutOverwrite } from '../../system/private-files.js'

const COPY_BYTES = 1024 * 1024

/** The bytes from `from` to before `to`. */
export interface ByteRange {
  from: number
  to: number
}

export class PendingFile {
  /** The number of bytes that were appended. */
  length = 0
  readonly #draft: string
  readonly #lines: number

  /** Throws `BAD_INPUT`. */
  constructor(readonly path: string) {
    this.#draft = join(dirname(path), `.${basename(path)}.${randomBytes(6).toString('hex')}.unverified`)
    try {
      this.#lines = openSync(this.#draft, 'wx+', 0o600)
      rmSync(this.#draft)
    } catch (error) {
      throw this.#cannotWrite(error)
    }
  }

  /** Throws `BAD_INPUT`. */
  append(lines: string): void {
    const bytes = Buffer.from(lines)
    try {
      writeFileSync(this.#lines, bytes)
    } catch (error) {
      throw this.#cannotWrite(error)
    }
    this.length += bytes.length
  }

  /**
   * Creates the file from a header and the lines, without the `omitted` ones, which must be in order.
   * Throws `ALREADY_EXISTS`, `BAD_INPUT` or the reason of the signal.
   */
  async publish(header: string, omitted: readonly ByteRange[], signal: AbortSignal | undefined): Promise<void> {
    try {
      const draft = await open(this.#draft, 'wx', 0o600)
      await this.#fill(draft, Buffer.from(header), omitted, signal).finally(() => draft.close())
      giveToOwnerOfFolder(this.#draft)
      await linkWithoutOverwrite(this.#draft, this.path)
      await syncFolder(dirname(this.path))
    } catch (error) {
      throw error instanceof MusigError || error === signal?.reason ? error : this.#cannotWrite(error)
    } finally {
      await rm(this.#draft, { force: true }).catch(() => {})
    }
  }

  close(): void {
    closeSync(this.#lines)
  }

  /** The header comes last, or a kill could leave a draft that looks like a complete, shorter file. */
  async #fill(draft: FileHandle, header: Buffer, omitted: readonly ByteRange[], signal?: AbortSignal): Promise<void> {
    await draft.writeFile(Buffer.alloc(header.length))
    for (const piece of this.#piecesWithout(omitted)) {
      signal?.throwIfAborted()
      await draft.writeFile(piece)
    }
    await draft.sync()
    await draft.write(header, 0, header.length, 0)
    await draft.sync()
  }

  /** Each piece overwrites the one before it. */
  *#piecesWithout(omitted: readonly ByteRange[]): Iterable<Buffer> {
    const buffer = Buffer.alloc(COPY_BYTES)
    let at = 0
    for (const { from, to } of [...omitted, { from: this.length, to: this.length }]) {
      while (at < from) {
        const length = readSync(this.#lines, buffer, 0, Math.min(buffer.length, from - at), at)
        if (length === 0) throw new Error('its temporary copy is cut off')
        at += length
        yield buffer.subarray(0, length)
      }
      at = to
    }
  }

  #cannotWrite(error: unknown): MusigError {
    return new MusigError(
      'BAD_INPUT',
      `cannot write ${this.path}: ${reasonOf(error)}; give a folder in which you can write, and which has room for twice the size of the file`,
      { cause: error },
    )
  }
}
