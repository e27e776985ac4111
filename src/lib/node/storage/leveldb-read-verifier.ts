/**
 * Verifies the parts of LevelDB's tables on which a read depends. A record's hash cannot show that
 * a damaged key, index or filter has hidden a newer record, or the only one.
 */
import { closeSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { systemCode } from '../../system/private-files.js'
import { asDamage, fileName } from './leveldb-files.js'
import { FormatError, type LiveTable, type ReadBytes, verifiedIndex, verifyBlocksBetween } from './leveldb-format.js'
import type { ManifestReader } from './leveldb-manifest.js'

/** A table's index and filter are not verified again for this long. Its data blocks always are. */
const INDEX_TRUST_MS = 10
/** Optional verifications take at most this share of the time, after a burst of this length. */
const OPTIONAL = { share: 0.01, burstMs: 20 }
/** A verification that takes longer was interrupted by other work, which must not count. */
const MAX_COUNTED_MS = 2

export class ReadVerifier {
  #indexes = { byTable: new Map<number, Buffer>(), since: 0 }
  /** When the time for optional verifications was, or will be, used up. */
  #exhaustedAt = Number.NEGATIVE_INFINITY

  /** `manifest` must have been read since the database was opened, which starts a new MANIFEST. */
  constructor(private readonly manifest: ManifestReader) {}

  /** Covers all keys from `first` to `last`. Throws `DamagedFile` or system errors. */
  verify(first: Buffer, last = first): void {
    const now = performance.now()
    if (now - this.#indexes.since > INDEX_TRUST_MS) this.#indexes = { byTable: new Map(), since: now }
    for (const table of this.manifest.tablesBetween(first, last)) this.#verifyTable(table, first, last)
  }

  /** Like `verify`, but does nothing while the reads are so many that it would slow them down. */
  verifyIfCheap(key: Buffer): void {
    const startedAt = performance.now()
    if (startedAt < this.#exhaustedAt) return
    this.verify(key)
    const from = Math.max(this.#exhaustedAt, startedAt - OPTIONAL.burstMs / OPTIONAL.share)
    this.#exhaustedAt = from + Math.min(MAX_COUNTED_MS, performance.now() - startedAt) / OPTIONAL.share
  }

  #verifyTable({ number, size }: LiveTable, first: Buffer, last: Buffer): void {
    const name = fileName(number, 'ldb')
    let file: number | undefined
    try {
      file = openSync(join(this.manifest.folder, name), 'r')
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
