/**
 * Follows LevelDB's MANIFEST, the log that says which files make up a database. LevelDB appends to
 * it at every compaction, so each part of it is parsed only once, and in small pieces.
 */
import { closeSync, openSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { asDamage, namesIn, parseFile } from './leveldb-files.js'
import {
  FormatError,
  isZero,
  type LiveFiles,
  type LiveTable,
  LOG_BLOCK_BYTES,
  liveFilesOf,
  readLog,
} from './leveldb-format.js'
import { TableRanges } from './leveldb-table-ranges.js'

const PIECE_BYTES = 8 * LOG_BLOCK_BYTES

export class ManifestReader {
  #file: ManifestFile | undefined

  constructor(readonly folder: string) {}

  /** Returns no files if the database does not exist yet. Throws `DamagedFile` or system errors. */
  read(): Promise<LiveFiles> {
    // Retry once, because the MANIFEST is replaced if another process opens the database meanwhile.
    return this.#read().catch(() => this.#read())
  }

  async #read(): Promise<LiveFiles> {
    // Treat the database as existing if any of its files is present, so that a missing CURRENT file
    // is reported as damage. LevelDB would otherwise create an empty database and delete the
    // existing tables.
    const exists = (await namesIn(this.folder)).some((name) => /^CURRENT$|\.(ldb|log)$/.test(name))
    if (!exists) return liveFilesOf([])
    const name = await parseFile(this.folder, 'CURRENT', manifestNameIn)
    const path = join(this.folder, name)
    if (this.#file?.path !== path) this.#file = new ManifestFile(path)
    const file = this.#file
    try {
      while (file.readPiece()) await yieldToEventLoop()
      await file.verifyRest()
      return file.live
    } catch (error) {
      throw asDamage(name, error)
    }
  }

  /**
   * Like `read`, but blocks, and keeps to the file that `read` last found. It leaves it to `read`
   * to report damage, which does no harm yet, because an open database does not read its MANIFEST.
   */
  readSync(): LiveFiles {
    try {
      while (this.#file?.readPiece());
    } catch (error) {
      if (asDamage('MANIFEST', error) === error) throw error
    }
    return this.#file?.live ?? liveFilesOf([])
  }

  /** Returns the current tables that may hold keys from `first` to `last`. Blocks like `readSync`. */
  tablesBetween(first: Buffer, last: Buffer): LiveTable[] {
    this.readSync()
    return this.#file?.ranges.between(first, last) ?? []
  }

  /** The bytes that opening the database again would remove from the MANIFEST, roughly. */
  get appendedBytes(): number {
    this.readSync()
    return this.#file?.appendedBytes ?? 0
  }
}

class ManifestFile {
  readonly live = liveFilesOf([])
  /** The end of the last valid fragment. */
  #offset = 0
  /** The fragments of a record that has not ended yet. */
  #fragments: Buffer[] = []
  /** The first record lists all tables that existed when the database was opened. */
  #firstRecordBytes: number | undefined
  #hasReachedZeros = false
  #ranges: TableRanges | undefined

  constructor(readonly path: string) {}

  get ranges(): TableRanges {
    this.#ranges ??= new TableRanges(this.live.tables.values())
    return this.#ranges
  }

  get appendedBytes(): number {
    return this.#offset - (this.#firstRecordBytes ?? this.#offset)
  }

  /** Applies the next records to `live`. Returns false at the end. Throws `FormatError`. */
  readPiece(): boolean {
    const { size } = statSync(this.path)
    if (size < this.#offset) throw new FormatError('is cut short')
    if (size === this.#offset) return false
    const from = this.#offset % LOG_BLOCK_BYTES
    const piece = this.#pieceAt(this.#offset - from)
    const { records, fragments, bytes, end } = readLog(piece, from, this.#fragments)
    if (records.length > 0) this.#ranges = undefined
    liveFilesOf(records, this.live)
    this.#firstRecordBytes ??= records[0]?.length
    this.#fragments = fragments
    this.#offset += bytes - from
    if (end === 'damaged') throw new FormatError('has a wrong checksum')
    this.#hasReachedZeros = bytes === from && piece.length === PIECE_BYTES
    return bytes > from
  }

  /**
   * A power loss can leave zeros at the end. Zeros with records after them have replaced others.
   */
  async verifyRest(): Promise<void> {
    for (let at = this.#offset; this.#hasReachedZeros; at += PIECE_BYTES) {
      const piece = this.#pieceAt(at)
      if (piece.length === 0) return
      if (!isZero(piece)) throw new FormatError('has a wrong checksum')
      await yieldToEventLoop()
    }
  }

  #pieceAt(offset: number): Buffer {
    const [file, piece] = [openSync(this.path, 'r'), Buffer.allocUnsafe(PIECE_BYTES)]
    try {
      return piece.subarray(0, readSync(file, piece, 0, PIECE_BYTES, offset))
    } finally {
      closeSync(file)
    }
  }
}

function manifestNameIn(current: Buffer): string {
  const name = /^(MANIFEST-\d{1,20})\n$/.exec(current.toString('latin1'))?.[1]
  if (name === undefined) throw new FormatError('does not name a MANIFEST file')
  return name
}
