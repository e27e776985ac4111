/**
 * The `jsonl` sink: a JSON Lines file. The first line identifies the cluster, and each further line
 * is an executed transaction. Delivery is exactly-once: the last complete line gives the sink's
 * position, and a torn line after it is truncated (`jsonl-repair.ts`).
 */
import { constants } from 'node:fs'
import { type FileHandle, open, stat } from 'node:fs/promises'
import { invariant, MusigError } from '../../../base/errors.js'
import { parseJson } from '../../../base/json-depth.js'
import { takeLock } from '../../../system/lock-file.js'
import { systemCode, writePrivateFile } from '../../../system/private-files.js'
import { findTail, linesOf, readFully, readLine, UNSYNCED_BYTES } from './jsonl-repair.js'
import {
  type HeldRecord,
  type Sink,
  type SinkPosition,
  type SinkRecord,
  UNESCAPED_KEY_NAMES,
} from './sink-interface.js'

/**
 * Writes always go to the end of the file, even if another process has changed the file. Such a
 * change is detected afterwards from the file size.
 */
const MODE = constants.O_RDWR | constants.O_APPEND
/** An upper bound for the length of the header line. */
const MAX_HEADER_BYTES = 4096
const TYPE = 'musig-executed'

interface OpenFile {
  file: FileHandle
  /** The byte offsets of the first record and of the next record to be written. */
  begin: number
  end: number
  release: () => Promise<void>
}

/** Returns the first line of a file. Only the list of an audit has `audit`. */
export function headerLine(fields: { clusterId: string; cluster: string; audit?: object }): string {
  return `${JSON.stringify({ schema: 1, type: TYPE, ...fields })}\n`
}

export function recordLine(record: SinkRecord): string {
  return `${JSON.stringify(record)}\n`
}

export class JsonlSink implements Sink {
  readonly names = UNESCAPED_KEY_NAMES
  readonly #path: string
  readonly #cluster: { clusterId: string; cluster: string }
  #opening: Promise<SinkPosition> | undefined
  #open: OpenFile | undefined

  constructor(path: string, cluster: { clusterId: string; cluster: string }) {
    this.#path = path
    this.#cluster = cluster
  }

  open(): Promise<SinkPosition> {
    this.#opening = this.#begin()
    return this.#opening
  }

  async #begin(): Promise<SinkPosition> {
    const release = await takeLock(`${this.#path}.lock`, (holder) => `${holder} is writing to the sink file`)
    let file: FileHandle | undefined
    try {
      file = await this.#openFile()
      const begin = await this.#readHeader(file)
      const { end, count, logDigest } = await findTail(file, begin, this.#path)
      // Truncate a torn line before appending. Then sync, because lines that a crashed process
      // wrote without syncing count as delivered from now on.
      if ((await file.stat()).size > end) await file.truncate(end)
      await file.sync()
      this.#open = { file, begin, end, release }
      return { count, logDigest }
    } catch (error) {
      await file?.close()
      await release()
      throw error
    }
  }

  async write(records: readonly SinkRecord[]): Promise<void> {
    for (let rest = records.map((record) => Buffer.from(recordLine(record))); rest.length > 0; ) {
      let bytes = 0
      const over = rest.findIndex((line) => {
        bytes += line.length
        return bytes > UNSYNCED_BYTES
      })
      const lines = over < 0 ? rest : rest.slice(0, Math.max(1, over))
      rest = rest.slice(lines.length)
      await this.#append(Buffer.concat(lines))
    }
  }

  async *held(): AsyncIterable<readonly HeldRecord[]> {
    const { file, begin, end } = this.#opened()
    for await (const lines of linesOf(file, begin, end)) {
      yield lines.map((text) => {
        const line = readLine(text)
        if (!line)
          throw new MusigError('CHECK_FAILED', `${this.#path} is damaged: it has a line that is not a sink record`)
        return line
      })
    }
  }

  async close(): Promise<void> {
    // Wait for a pending open, which would otherwise take the lock after this close.
    await this.#opening?.catch(() => {})
    const opened = this.#open
    this.#open = undefined
    await opened?.file.close().catch(() => {})
    await opened?.release()
  }

  #opened(): OpenFile {
    invariant(this.#open, 'a sink is opened before it is used')
    return this.#open
  }

  async #append(lines: Buffer): Promise<void> {
    const opened = this.#opened()
    await this.#check(opened, opened.end)
    try {
      for (let done = 0; done < lines.length; ) done += (await opened.file.write(lines, done)).bytesWritten
      await opened.file.datasync()
    } catch (error) {
      // Remove the unsynced lines, because the next open would count them as delivered.
      await opened.file.truncate(opened.end).catch(() => {})
      throw error
    }
    await this.#check(opened, opened.end + lines.length)
    opened.end += lines.length
  }

  /**
   * Checks that the open file is still at its path and has the expected size. Throws if another
   * process has moved, truncated or extended the file.
   */
  async #check({ file }: OpenFile, bytes: number): Promise<void> {
    const [held, named] = await Promise.all([
      file.stat({ bigint: true }),
      stat(this.#path, { bigint: true }).catch(() => undefined),
    ])
    if (named?.ino !== held.ino || named.dev !== held.dev)
      throw new Error(`${this.#path} is no longer the file that was opened: another process has moved it away`)
    if (held.size !== BigInt(bytes))
      throw new Error(`${this.#path} has ${held.size} bytes instead of ${bytes}: another process has changed it`)
  }

  /** Opens the file, creating it with its header line if it does not exist. */
  async #openFile(): Promise<FileHandle> {
    try {
      return await open(this.#path, MODE)
    } catch (error) {
      if (systemCode(error) !== 'ENOENT') throw error
    }
    await writePrivateFile(this.#path, headerLine(this.#cluster))
    return open(this.#path, MODE)
  }

  /** Validates the header line and returns the offset just after it. */
  async #readHeader(file: FileHandle): Promise<number> {
    const buffer = Buffer.alloc(MAX_HEADER_BYTES)
    await readFully(file, buffer, 0)
    const end = buffer.indexOf('\n')
    const header = end < 0 ? undefined : readHeader(buffer.toString('utf8', 0, end))
    if (!header)
      throw new MusigError(
        'CHECK_FAILED',
        `${this.#path} exists but is not a file of executed transactions; it was left unchanged, so choose another path`,
      )
    if (header.clusterId !== this.#cluster.clusterId)
      throw new MusigError(
        'CHECK_FAILED',
        `${this.#path} holds the transactions of another cluster (${header.clusterId.slice(0, 16)}…)`,
      )
    return end + 1
  }
}

function readHeader(line: string): { clusterId: string } | undefined {
  try {
    const header: { type?: unknown; schema?: unknown; clusterId?: unknown } | null = parseJson(line)
    const { type, schema, clusterId } = header ?? {}
    return type === TYPE && schema === 1 && typeof clusterId === 'string' ? { clusterId } : undefined
  } catch {
    return undefined
  }
}
