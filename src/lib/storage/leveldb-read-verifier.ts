/**
 * Verifies the parts of LevelDB's tables on which a read depends. A record's hash cannot show that
 * a damaged key, index or filter has hidden a newer record, or the only one.
 */
import { closeSync, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { systemCode } from '../system/private-files.js'
import {
  FormatError,
  type LiveTable,
  liveFilesOf,
  type ReadBytes,
  readLog,
  verifiedIndex,
  verifyBlocksBetween,
} from './leveldb-format.js'
import { asDamage, fileName, manifestNameIn } from './leveldb-verification.js'

/** A table's index and filter are not verified again for this long. Its data blocks always are. */
const INDEX_TRUST_MS = 10
/** Optional verifications take at most this share of the time, after a burst of this length. */
const OPTIONAL = { share: 0.01, burstMs: 20 }
/** A verification that takes longer was interrupted by other work, which must not count. */
const MAX_COUNTED_MS = 2

export class ReadVerifier {
  readonly #manifestPath: string
  /** The bytes of the MANIFEST from which `#live` follows. */
  #manifestBytes = 0
  readonly #live = liveFilesOf([])
  #indexes = { byTable: new Map<number, Buffer>(), since: 0 }
  /** When the time for optional verifications was, or will be, used up. */
  #exhaustedAt = Number.NEGATIVE_INFINITY

  /** The database in `folder` must be open, because each opening starts a new MANIFEST. */
  constructor(private readonly folder: string) {
    this.#manifestPath = join(folder, manifestNameIn(readFileSync(join(folder, 'CURRENT'))))
  }

  /** Covers all keys from `first` to `last`. Throws `DamagedFile` or system errors. */
  verify(first: Buffer, last = first): void {
    const now = performance.now()
    if (now - this.#indexes.since > INDEX_TRUST_MS) this.#indexes = { byTable: new Map(), since: now }
    for (const table of this.#tables())
      if (first.compare(table.largest) <= 0 && last.compare(table.smallest) >= 0) this.#verifyTable(table, first, last)
  }

  /** Like `verify`, but does nothing while the reads are so many that it would slow them down. */
  verifyIfCheap(key: Buffer): void {
    const startedAt = performance.now()
    if (startedAt < this.#exhaustedAt) return
    this.verify(key)
    const from = Math.max(this.#exhaustedAt, startedAt - OPTIONAL.burstMs / OPTIONAL.share)
    this.#exhaustedAt = from + Math.min(MAX_COUNTED_MS, performance.now() - startedAt) / OPTIONAL.share
  }

  /** The background verification reports a damaged MANIFEST, which LevelDB does not read again. */
  #tables(): Iterable<LiveTable> {
    if ((statSync(this.#manifestPath, { throwIfNoEntry: false })?.size ?? 0) > this.#manifestBytes) {
      const { records, bytes } = readLog(readFileSync(this.#manifestPath), this.#manifestBytes)
      liveFilesOf(records, this.#live)
      this.#manifestBytes = bytes
    }
    return this.#live.tables.values()
  }

  #verifyTable({ number, size }: LiveTable, first: Buffer, last: Buffer): void {
    const name = fileName(number, 'ldb')
    let file: number | undefined
    try {
      file = openSync(join(this.folder, name), 'r')
      const read = readerOf(file)
      const index = this.#indexes.byTable.get(number) ?? verifiedIndex(read, size)
      this.#indexes.byTable.set(number, index)
      verifyBlocksBetween(read, size, index, first, last)
    } catch (error) {
      // A compaction may just have replaced the table.
      if (systemCode(error) !== 'ENOENT') throw asDamage(name, error)
    } finally {
      if (file !== undefined) closeSync(file)
    }
  }
}

function readerOf(file: number): ReadBytes {
  return (offset, length) => {
    const bytes = Buffer.allocUnsafe(length)
    if (readSync(file, bytes, 0, length, offset) < length) throw new FormatError('is cut short')
    return bytes
  }
}
