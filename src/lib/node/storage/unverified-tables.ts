/**
 * Verifies each LevelDB table of a record store before the first read from it. A start reads only
 * the latest records, so its time does not depend on the size of the store.
 */
import type { LiveTable } from './leveldb-format.js'
import type { ManifestReader } from './leveldb-manifest.js'
import { liveTables, verifyLiveTable, verifyTableSync } from './leveldb-verification.js'
import { countIn } from './record-chain.js'

/** This many bytes of the latest records are verified before the database is opened. */
const BYTES_AT_START = 16 * 1024 * 1024
const RECORD_KEY_BYTES = 8

/** A table with the numbers of its first and last record. */
type RecordTable = LiveTable & { first: number; last: number }

export class UnverifiedTables {
  private constructor(
    private readonly manifest: ManifestReader,
    private readonly tables: Set<RecordTable>,
    private readonly onProgress: () => void,
  ) {}

  /**
   * Verifies the tables with the latest records or with other entries, and those of level 0, which
   * every scan reads. All methods throw `DamagedFile` or system errors.
   */
  static async open(manifest: ManifestReader, onProgress: () => void): Promise<UnverifiedTables> {
    const numberIn = (key: Uint8Array) => (key.length === RECORD_KEY_BYTES ? countIn(key) : Number.MAX_VALUE)
    const tables = (await liveTables(manifest))
      .map((table) => ({ ...table, first: numberIn(table.smallest), last: numberIn(table.largest) }))
      .sort((a, b) => b.last - a.last)
    const unverified = new UnverifiedTables(manifest, new Set(tables), onProgress)
    let bytes = 0
    for (const table of tables) {
      if (bytes < BYTES_AT_START || table.level === 0 || table.last === Number.MAX_VALUE)
        await unverified.#verify(table)
      bytes += table.size
    }
    return unverified
  }

  /** Verifies the tables that hold this record or later ones. */
  async verifyFrom(record: number): Promise<void> {
    for (const table of this.tables) if (table.last >= record) await this.#verify(table)
  }

  /** Verifies the tables that may hold this record. */
  verifyAt(record: number): void {
    for (const table of this.tables) {
      if (table.last < record) return
      if (table.first > record) continue
      verifyTableSync(this.manifest.folder, table)
      this.tables.delete(table)
    }
  }

  /** Notes that all tables have been verified. */
  clear(): void {
    this.tables.clear()
  }

  async #verify(table: RecordTable): Promise<void> {
    this.onProgress()
    await verifyLiveTable(this.manifest, table)
    this.tables.delete(table)
  }
}
