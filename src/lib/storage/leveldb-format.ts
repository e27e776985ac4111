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
const LOG_BLOCK_BYTES = 32 * 1024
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

const isZero = (bytes: Buffer): boolean => bytes.every((byte) => byte === 0)

/**
 * Verifies the footer and every block of a LevelDB table file, and thereby every byte of the file.
 * Throws `FormatError`.
 */
export function verifyTable(table: Buffer): void {
  const footer = new Cursor(table.subarray(-FOOTER_BYTES, -TABLE_MAGIC.length))
  const indexes = [verifiedBlock(table, footer), verifiedBlock(table, footer)]
  if (!isZero(footer.bytes(footer.remaining)) || !table.subarray(-TABLE_MAGIC.length).equals(TABLE_MAGIC))
    throw new FormatError('has an invalid footer')
  // A LevelDB table has two index blocks: the first points to the filter block, and the second to
  // the data blocks. Verify every block that they point to.
  for (const index of indexes) if (index) for (const handle of valuesIn(index)) verifiedBlock(table, new Cursor(handle))
}

/**
 * Verifies the checksum of a LevelDB table block and returns its content. The block's offset and
 * size are read from `handle`. Returns undefined for a compressed block; musig turns compression
 * off, so only another program can have written such a block.
 */
function verifiedBlock(table: Buffer, handle: Cursor): Buffer | undefined {
  const offset = handle.varint()
  const end = offset + handle.varint()
  if (end + TRAILER_BYTES > table.length) throw new FormatError('refers to a block beyond its end')
  if (!hasChecksum(table.subarray(offset, end + 1), table.readUInt32LE(end + 1)))
    throw new FormatError(`has a wrong checksum in the block at byte ${offset}`)
  return table[end] === 0 ? table.subarray(offset, end) : undefined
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
  /** `torn`: the last write is incomplete, as after a crash. `damaged`: a fragment is invalid. */
  end: 'clean' | 'torn' | 'damaged'
}

/** Reads a write-ahead log or a MANIFEST up to the first invalid fragment. */
export function readLog(log: Buffer): LogContent {
  const records: Buffer[] = []
  let fragments: Buffer[] = []
  for (let at = 0; at < log.length; ) {
    const blockEnd = at - (at % LOG_BLOCK_BYTES) + LOG_BLOCK_BYTES
    if (blockEnd - at < LOG_HEADER_BYTES) {
      at = blockEnd
      continue
    }
    if (at + LOG_HEADER_BYTES > log.length) return { records, end: 'torn' }
    const end = at + LOG_HEADER_BYTES + log.readUInt16LE(at + 4)
    if (end > log.length && log.length < blockEnd) return { records, end: 'torn' }
    if (end > blockEnd || !hasChecksum(log.subarray(at + LOG_HEADER_BYTES - 1, end), log.readUInt32LE(at)))
      return { records, end: isZero(log.subarray(at)) ? 'torn' : 'damaged' }
    const type = log[at + LOG_HEADER_BYTES - 1]
    fragments.push(log.subarray(at + LOG_HEADER_BYTES, end))
    if (type === FRAGMENT.whole || type === FRAGMENT.last) {
      records.push(Buffer.concat(fragments))
      fragments = []
    }
    at = end
  }
  return { records, end: fragments.length > 0 ? 'torn' : 'clean' }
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
export function liveFilesOf(records: readonly Buffer[]): LiveFiles {
  const live: LiveFiles = { tables: new Map(), firstLog: 0 }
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
