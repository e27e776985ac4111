/**
 * Finds the end of the last complete line in a JSON Lines sink, after a crash in the middle of a
 * write. A torn write at the end may be truncated; a file with other damage is left unchanged.
 */
import type { FileHandle } from 'node:fs/promises'
import { MusigError } from '../../../base/errors.js'
import { parseJson } from '../../../base/json-depth.js'
import type { SinkPosition, SinkRecord } from './sink-interface.js'

/**
 * The maximum number of bytes written between two syncs, unless a single line is longer. This
 * bounds the length of a torn write.
 */
export const UNSYNCED_BYTES = 4 * 1024 * 1024

/** The search for a complete line stops this far from the end. No real line is nearly as long. */
const MAX_LINE_BYTES = 64 * 1024 * 1024

/** The number of bytes per read. */
const READ_BYTES = 1024 * 1024

/** The fields of a line that are read back. */
export type ReadLine = Pick<SinkRecord, 'index' | 'txId' | 'batchId' | 'position' | 'logDigest'>

export interface Tail extends SinkPosition {
  /** The byte offset at which the last complete line ends. */
  end: number
}

/** Parses a line of a JSON Lines sink. Returns undefined if the line is not a sink record. */
export function readLine(line: string): ReadLine | undefined {
  try {
    const read: Partial<ReadLine> | null = parseJson(line)
    const { index, txId, batchId, position, logDigest } = read ?? {}
    if (
      typeof index !== 'number' ||
      typeof txId !== 'string' ||
      typeof batchId !== 'string' ||
      typeof position !== 'object'
    )
      return undefined
    return logDigest === null || typeof logDigest === 'string'
      ? { index, txId, batchId, position, logDigest }
      : undefined
  } catch {
    return undefined
  }
}

/**
 * Finds the end of the last complete line. `begin` is the offset of the first record. Throws
 * `CHECK_FAILED` if a torn write cannot explain the damage.
 */
export async function findTail(file: FileHandle, begin: number, path: string): Promise<Tail> {
  const { size } = await file.stat()
  for (let window = 2 * UNSYNCED_BYTES; window <= MAX_LINE_BYTES; window *= 2) {
    const from = Math.max(begin, size - window)
    const buffer = Buffer.alloc(size - from)
    await readFully(file, buffer, from)
    const tail = lastCompleteLine(buffer, from, from === begin)
    if (!tail) continue
    const cut = buffer.subarray(tail.end - from)
    if (cut.length > UNSYNCED_BYTES && cut.indexOf('\n') !== cut.lastIndexOf('\n'))
      throw new MusigError(
        'CHECK_FAILED',
        `${path} is damaged at byte ${tail.end}, and a torn write cannot explain it: move the file away so that it is written again`,
      )
    return tail
  }
  throw new MusigError(
    'CHECK_FAILED',
    `${path} is damaged: no line ends within its last ${MAX_LINE_BYTES} bytes; move the file away so that it is written again`,
  )
}

/**
 * Finds the last line in a buffer up to which all lines are complete. Returns undefined if there is
 * no such line and the buffer covers only a part of the file.
 */
function lastCompleteLine(buffer: Buffer, from: number, isAll: boolean): Tail | undefined {
  let start = isAll ? 0 : buffer.indexOf('\n') + 1
  let tail: Tail | undefined = isAll ? { count: 0, logDigest: null, end: from } : undefined
  for (let end = buffer.indexOf('\n', start); end >= 0; end = buffer.indexOf('\n', start)) {
    const line = readLine(buffer.toString('utf8', start, end))
    if (!line || (tail && line.index !== tail.count)) break
    start = end + 1
    tail = { count: line.index + 1, logDigest: line.logDigest, end: from + start }
  }
  return tail
}

/** Yields the complete lines between two byte offsets, in one array per read. */
export async function* linesOf(file: FileHandle, begin: number, end: number): AsyncIterable<string[]> {
  let rest = Buffer.alloc(0)
  for (let at = begin; at < end; ) {
    const chunk = Buffer.alloc(Math.min(READ_BYTES, end - at))
    await readFully(file, chunk, at)
    at += chunk.length
    // Node's line readers also end lines at U+2028, which JSON may contain.
    const last = chunk.lastIndexOf('\n')
    if (last < 0) rest = Buffer.concat([rest, chunk])
    else {
      yield Buffer.concat([rest, chunk.subarray(0, last)])
        .toString('utf8')
        .split('\n')
      rest = chunk.subarray(last + 1)
    }
  }
}

/** Fills a buffer from a file offset. Any part beyond the end of the file stays zero. */
export async function readFully(file: FileHandle, buffer: Buffer, from: number): Promise<void> {
  for (let done = 0; done < buffer.length; ) {
    const { bytesRead } = await file.read(buffer, done, buffer.length - done, from + done)
    if (bytesRead === 0) return
    done += bytesRead
  }
}
