/**
 * Parses LevelDB's files as far as is needed to verify their checksums. The formats are described
 * in LevelDB's `doc/table_format.md`, `doc/log_format.md` and `db/version_edit.cc`.
 */
import { crc32c } from './crc32c.js'

/**
 * A LevelDB file violates its format. The message is a phrase that the caller appends to the file's
 * name.
 */
export class FormatError extends Error {}

const FOOTER_BYTES = 48
const TABLE_MAGIC = Buffer.from('57fb808b247547db', 'hex')
/** A block of a table is followed by its compression type and its checksum. */
const TRAILER_BYTES = 5
export const LOG_BLOCK_BYTES = 32 * 1024
/** The header of a log fragment holds its checksum, length and type. */
const LOG_HEADER_BYTES = 7
/** The types of the fragments that complete a record. */
const FRAGMENT = { whole: 1, last: 4 }

/** Reads consecutive fields from a buffer. Throws `FormatError` on a malformed field. */
class Cursor {
  #at = 0

  constructor(private readonly buffer: Buffer) {}

  get remaining(): number {
    return this.buffer.length - this.#at
  }

  bytes(length: number): Buffer {
    if (length > this.remaining) throw new FormatError('has a field that is cut short')
    this.#at += length
    return this.buffer.subarray(this.#at - length, this.#at)
  }

  varint(): number {
    for (let value = 0, scale = 1; scale < 2 ** 64; scale *= 128) {
      const byte = this.buffer[this.#at++]
      // LevelDB writes the shortest form, which has no trailing zero byte.
      if (byte === undefined || (byte === 0 && scale > 1)) break
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
    throw new FormatError('has an invalid number')
  }

  /** Reads a field that starts with its length. */
  string(): Buffer {
    return this.bytes(this.varint())
  }
}

/**
 * Whether the CRC32C of the bytes matches `stored`. LevelDB masks a stored checksum by rotating it
 * and adding a constant.
 */
function hasChecksum(bytes: Buffer, stored: number): boolean {
  const crc = crc32c(bytes)
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0 === stored
}

export const isZero = (bytes: Buffer): boolean => bytes.equals(Buffer.alloc(bytes.length))

/** Reads a part of a table file. */
export type ReadBytes = (offset: number, length: number) => Buffer

/**
 * Verifies the footer and every block of a LevelDB table file, and thereby every byte of the file.
 * Throws `FormatError`.
 */
export function verifyTable(table: Buffer): void {
  const read: ReadBytes = (offset, length) => table.subarray(offset, offset + length)
  for (const handle of valuesIn(verifiedIndex(read, table.length)))
    verifiedBlock(read, table.length, new Cursor(handle))
}

/** Verifies a table except for its data blocks, and returns their index. Throws `FormatError`. */
export function verifiedIndex(read: ReadBytes, size: number): Buffer {
  const end = read(Math.max(0, size - FOOTER_BYTES), Math.min(size, FOOTER_BYTES))
  const footer = new Cursor(end.subarray(0, -TABLE_MAGIC.length))
  const [filterIndex, dataIndex] = [verifiedBlock(read, size, footer), verifiedBlock(read, size, footer)]
  if (!isZero(footer.bytes(footer.remaining)) || !end.subarray(-TABLE_MAGIC.length).equals(TABLE_MAGIC))
    throw new FormatError('has an invalid footer')
  for (const handle of valuesIn(filterIndex)) verifiedBlock(read, size, new Cursor(handle))
  return dataIndex
}

/**
 * Verifies the data blocks that may hold the keys from `first` to `last`, and the next one, at
 * whose first key a scan ends. Throws `FormatError`.
 */
export function verifyBlocksBetween(read: ReadBytes, size: number, index: Buffer, first: Buffer, last: Buffer): void {
  // An index lists the offset of each of its entries. An entry has a bound for the keys of a block.
  const count = index.readUInt32LE(index.length - 4)
  const entryAt = (number: number) => {
    const entry = new Cursor(index.subarray(index.readUInt32LE(index.length - 4 * (count + 1 - number))))
    const [, keyBytes] = [entry.varint(), entry.varint(), entry.varint()]
    return { bound: entry.bytes(keyBytes).subarray(0, -KEY_SUFFIX_BYTES), handle: entry }
  }
  let number = 0
  for (let end = count; number < end; ) {
    const middle = (number + end) >>> 1
    if (entryAt(middle).bound.compare(first) < 0) number = middle + 1
    else end = middle
  }
  for (let beyond = 0; number < count && beyond < 2; number++) {
    const { bound, handle } = entryAt(number)
    verifiedBlock(read, size, handle)
    if (bound.compare(last) > 0) beyond++
  }
}

/** A block without entries. */
const EMPTY_BLOCK = Buffer.alloc(4)

/**
 * Verifies the checksum of a LevelDB table block and returns its content. The block's offset and
 * size are read from `handle`. A compressed block counts as empty; musig turns compression off, so
 * only another program can have written such a block.
 */
function verifiedBlock(read: ReadBytes, size: number, handle: Cursor): Buffer {
  const [offset, length] = [handle.varint(), handle.varint()]
  if (offset + length + TRAILER_BYTES > size) throw new FormatError('refers to a block beyond its end')
  const block = read(offset, length + TRAILER_BYTES)
  if (!hasChecksum(block.subarray(0, length + 1), block.readUInt32LE(length + 1)))
    throw new FormatError(`has a wrong checksum in the block at byte ${offset}`)
  return block[length] === 0 ? block.subarray(0, length) : EMPTY_BLOCK
}

/**
 * Yields the value of each key-value entry in a LevelDB table block. The list of offsets at the end
 * of the block is skipped.
 */
function* valuesIn(block: Buffer): Iterable<Buffer> {
  const offsets = block.readUInt32LE(block.length - 4)
  for (const entries = new Cursor(block.subarray(0, -4 * (offsets + 1))); entries.remaining > 0; ) {
    const [, keyBytes, valueBytes] = [entries.varint(), entries.varint(), entries.varint()]
    entries.bytes(keyBytes)
    yield entries.bytes(valueBytes)
  }
}

/** The valid records at the start of a log or MANIFEST. */
export interface LogContent {
  records: Buffer[]
  /** The fragments of the next record, which is incomplete. */
  fragments: Buffer[]
  /** The offset at which the last valid fragment ends. */
  bytes: number
  /** `torn`: the last write is incomplete, as after a crash. `damaged`: a fragment is invalid. */
  end: 'clean' | 'torn' | 'damaged'
}

/**
 * Reads a write-ahead log or a MANIFEST up to the first invalid fragment. `log` begins with a block.
 * To continue an earlier call, pass the offset at which it ended, and its `fragments`.
 */
export function readLog(log: Buffer, from = 0, earlier: readonly Buffer[] = []): LogContent {
  const records: Buffer[] = []
  let fragments = [...earlier]
  let bytes = from
  for (let at = from; at < log.length; ) {
    const blockEnd = at - (at % LOG_BLOCK_BYTES) + LOG_BLOCK_BYTES
    if (blockEnd - at < LOG_HEADER_BYTES) {
      at = blockEnd
      continue
    }
    if (at + LOG_HEADER_BYTES > log.length) return { records, fragments, bytes, end: 'torn' }
    const end = at + LOG_HEADER_BYTES + log.readUInt16LE(at + 4)
    if (end > log.length && log.length < blockEnd) return { records, fragments, bytes, end: 'torn' }
    if (end > blockEnd || !hasChecksum(log.subarray(at + LOG_HEADER_BYTES - 1, end), log.readUInt32LE(at)))
      return { records, fragments, bytes, end: isZero(log.subarray(at)) ? 'torn' : 'damaged' }
    const type = log[at + LOG_HEADER_BYTES - 1]
    fragments.push(log.subarray(at + LOG_HEADER_BYTES, end))
    if (type === FRAGMENT.whole || type === FRAGMENT.last) {
      records.push(Buffer.concat(fragments))
      fragments = []
    }
    bytes = end
    at = end
  }
  return { records, fragments, bytes, end: fragments.length > 0 ? 'torn' : 'clean' }
}

/** A table file, with its size in bytes and the range of its keys. */
export interface LiveTable {
  number: number
  level: number
  size: number
  smallest: Uint8Array
  largest: Uint8Array
}

/** The files of which a database consists. */
export interface LiveFiles {
  /** The tables by their file numbers. */
  tables: Map<number, LiveTable>
  /**
   * The file number of the oldest write-ahead log whose data LevelDB has not yet flushed to a table
   * file, or 0 if there is none.
   */
  firstLog: number
}

/** LevelDB appends a sequence number and a type to each key. */
const KEY_SUFFIX_BYTES = 8
const TAG = { comparator: 1, log: 2, nextFile: 3, sequence: 4, pointer: 5, deleted: 6, added: 7, previousLog: 9 }

/** Applies the records of a MANIFEST in order to find the live files. Throws `FormatError`. */
export function liveFilesOf(
  records: readonly Buffer[],
  live: LiveFiles = { tables: new Map(), firstLog: 0 },
): LiveFiles {
  for (const record of records)
    for (const edit = new Cursor(record); edit.remaining > 0; ) {
      const tag = edit.varint()
      const level = tag === TAG.pointer || tag === TAG.deleted || tag === TAG.added ? edit.varint() : 0
      if (tag === TAG.log) live.firstLog = edit.varint()
      else if (tag === TAG.deleted) live.tables.delete(edit.varint())
      else if (tag === TAG.added) {
        const key = () => edit.string().subarray(0, -KEY_SUFFIX_BYTES)
        const number = edit.varint()
        live.tables.set(number, { number, level, size: edit.varint(), smallest: key(), largest: key() })
      } else if (tag === TAG.comparator || tag === TAG.pointer) edit.string()
      else if (tag === TAG.nextFile || tag === TAG.sequence || tag === TAG.previousLog) edit.varint()
      else throw new FormatError(`has the unknown field ${tag}`)
    }
  return live
}
