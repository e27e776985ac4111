/**
 * The retry file (`--rest`) of a bulk submission, which lists the unfinished transactions and can
 * be submitted like the original input. A transaction that may have been executed is stored
 * signed, so that it cannot execute twice. Any other is stored unsigned, so that it cannot expire.
 * The file is valid at every moment, because the command may be killed.
 */
import { createHash } from 'node:crypto'
import { constants, createReadStream } from 'node:fs'
import { open, rm, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { systemCode, writePrivateFile } from '../../../system/private-files.js'
import { formatNote, LinesDigest, replaceLines } from './progress-notes.js'

/**
 * The file is written again once its notes exceed its lines by `spare` bytes, or reach `max` bytes.
 * The second limit bounds memory, because a process that writes or reads the file holds all notes.
 */
const NOTE_BYTES = { spare: 1024 * 1024, max: 16 * 1024 * 1024 }

/** An item, and the index of its line. */
export type IndexedItem = readonly [index: number, item: unknown]
type Items = AsyncIterable<Iterable<IndexedItem>>

export class RetryFile {
  /** The new texts of lines, by index. A line is empty once its item has succeeded. */
  readonly #unsaved = new Map<number, string>()
  readonly #noted = new Map<number, string>()
  #written = { digest: '', lineCount: 0, bytesLeft: 0 }
  /** Stays rejected after a failure, because no note may follow one that is incomplete. */
  #saving = Promise.resolve()
  /** The number of lines in the finished file. */
  left = 0
  /** The SHA-256 of the finished file, unless that was removed. */
  digest: string | undefined
  isFinished = false

  /** `isSource` says whether the retry file is also the input file. */
  private constructor(
    readonly path: string,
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

  /**
   * Writes the items, whose indexes must ascend, with empty lines in the gaps, and then any lines of
   * `end`. An error of `items` leaves the file as it was. Like the other methods, it throws
   * `BAD_INPUT` if it cannot write.
   */
  begin(items: Items, end?: () => AsyncIterable<string[]> | undefined): Promise<void> {
    async function* lines(): AsyncGenerator<string[]> {
      yield* linesOf(items, 0)
      yield* end?.() ?? []
    }
    return this.#write(lines())
  }

  /** Like `begin`, but keeps the first `count` lines. No item may be set meanwhile. */
  async replaceEnd(count: number, items: Items): Promise<void> {
    await this.#saving
    const kept = this.#currentLines(count)
    async function* lines(): AsyncGenerator<string[]> {
      yield* kept
      yield* linesOf(items, count)
    }
    await this.#write(lines())
  }

  /** Replaces an item, or removes it. Resolves when that is durable. Concurrent calls share a write. */
  set(index: number, item: unknown): Promise<void> {
    if (this.#unsaved.size === 0) this.#saving = this.#saving.then(() => this.#save())
    this.#unsaved.set(index, item === undefined ? '' : JSON.stringify(item))
    return this.#saving
  }

  /**
   * Leaves only the unfinished items, without notes, or removes the file if there are none. `edit`
   * returns the final text of a line.
   */
  async finish(edit = (line: string, _index: number) => line): Promise<void> {
    await this.#saving
    const groups = this.#currentLines()
    const hash = createHash('sha256')
    let left = 0
    async function* text(): AsyncGenerator<string> {
      let index = 0
      for await (const lines of groups) {
        const kept = lines.map((line) => edit(line, index++)).filter((line) => line !== '')
        left += kept.length
        const part = kept.map((line) => `${line}\n`).join('')
        hash.update(part)
        yield part
      }
    }
    await writePrivateFile(this.path, text(), { replace: true })
    this.left = left
    this.isFinished = true
    if (left === 0) await this.remove()
    else this.digest = hash.digest('hex')
  }

  remove(): Promise<void> {
    this.left = 0
    this.isFinished = true
    return rm(this.path, { force: true })
  }

  async #save(): Promise<void> {
    const note = formatNote(this.#written.digest, [...this.#unsaved])
    for (const [index, line] of this.#unsaved) this.#noted.set(index, line)
    this.#unsaved.clear()
    this.#written.bytesLeft -= note.length
    return this.#written.bytesLeft < 0 ? this.#write(this.#currentLines()) : appendDurably(this.path, note)
  }

  async *#currentLines(count = this.#written.lineCount): AsyncGenerator<string[]> {
    yield* replaceLines(createReadStream(this.path, 'utf8'), this.path, count, this.#noted)
  }

  /** The empty note marks where the lines end, even if a crash cuts the next one short. */
  async #write(groups: AsyncIterable<readonly string[]>): Promise<void> {
    const digest = new LinesDigest()
    let written = this.#written
    async function* text(): AsyncGenerator<string> {
      let length = 0
      for await (const lines of groups) {
        for (const line of lines) digest.add(line)
        const part = lines.length > 0 ? `${lines.join('\n')}\n` : ''
        length += part.length
        yield part
      }
      const { count, hex } = digest.finish()
      written = { digest: hex, lineCount: count, bytesLeft: Math.min(length + NOTE_BYTES.spare, NOTE_BYTES.max) }
      yield formatNote(hex, [])
    }
    await writePrivateFile(this.path, text(), { replace: true })
    this.#written = written
    this.#noted.clear()
  }
}

async function* linesOf(items: Items, firstIndex: number): AsyncGenerator<string[]> {
  let count = firstIndex
  for await (const group of items) {
    const lines: string[] = []
    for (const [index, item] of group) {
      while (count++ < index) lines.push('')
      lines.push(JSON.stringify(item))
    }
    yield lines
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
