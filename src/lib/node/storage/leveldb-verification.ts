/**
 * Finds damage in the files of a LevelDB database without opening it. This is needed because our
 * Node.js binding cannot turn on LevelDB's own checksum verification. Without verification, LevelDB
 * returns corrupt data from a damaged table or aborts the process. The checks here only read, and
 * may run while the database is open in this or another process.
 */

import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { readFileSync, statSync } from '../../system/disk.js'
import { systemCode } from '../../system/private-files.js'
import { asDamage, fileName, namesIn, parseFile } from './leveldb-files.js'
import { FormatError, type LiveTable, readLog, verifyTable } from './leveldb-format.js'
import type { ManifestReader } from './leveldb-manifest.js'

/**
 * Verifies LevelDB's CURRENT and MANIFEST files, and every table file that the MANIFEST lists.
 * Succeeds if the database does not exist yet. `beforeTable` is awaited before each table. Throws
 * `DamagedFile` or system errors.
 */
export async function verifyDatabase(manifest: ManifestReader, beforeTable: () => unknown): Promise<void> {
  for (const table of await liveTables(manifest)) {
    await beforeTable()
    await verifyLiveTable(manifest, table)
  }
}

/** For each database of this process, the number of the table that `scrubDatabase` verified last. */
const lastScrubbed = new Map<string, number>()

/**
 * Like `verifyDatabase`, but begins where the previous call ended. A slow pass over a large store
 * takes longer than the store stays open, and would otherwise never reach its last tables. It goes
 * from newer tables to older ones, so that new tables cannot keep it from reaching the end either.
 */
export async function scrubDatabase(manifest: ManifestReader, beforeTable: () => unknown): Promise<void> {
  const last = lastScrubbed.get(manifest.folder) ?? 0
  const tables = (await liveTables(manifest)).sort((a, b) => b.number - a.number)
  const [due, done] = [tables.filter(({ number }) => number < last), tables.filter(({ number }) => number >= last)]
  for (const table of [...due, ...done]) {
    await beforeTable()
    await verifyLiveTable(manifest, table)
    lastScrubbed.set(manifest.folder, table.number)
  }
}

/** Returns the tables that the MANIFEST lists. Throws `DamagedFile` if one is missing. */
export async function liveTables(manifest: ManifestReader): Promise<LiveTable[]> {
  const tables = [...(await manifest.read()).tables.values()]
  const names = new Set(await namesIn(manifest.folder))
  for (const table of tables) if (!names.has(fileName(table.number, 'ldb'))) await verifyLiveTable(manifest, table)
  return tables
}

/**
 * The CRC32 of each table whose blocks have been verified. A table never changes, so a later pass only
 * compares this sum, which Node computes natively. LevelDB's CRC32C has to be computed in JavaScript.
 */
const verifiedSums = new WeakMap<LiveTable, number>()

/** Verifies one table, unless a compaction has replaced it. */
export async function verifyLiveTable(manifest: ManifestReader, live: LiveTable): Promise<void> {
  const { number, size } = live
  try {
    await parseFile(manifest.folder, fileName(number, 'ldb'), (table) => {
      checkSize(table.length, size)
      const sum = crc32(table)
      if (sum !== verifiedSums.get(live)) verifyTable(table)
      verifiedSums.set(live, sum)
    })
  } catch (error) {
    if ((await manifest.read()).tables.has(number)) throw error
  }
}

/** Like `verifyLiveTable`, but blocks, and leaves it to LevelDB to report a missing file. */
export function verifyTableSync(folder: string, { number, size }: LiveTable): void {
  const name = fileName(number, 'ldb')
  try {
    checkSize(statSync(join(folder, name)).size, size)
    verifyTable(readFileSync(join(folder, name)))
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw asDamage(name, error)
  }
}

function checkSize(found: number, expected: number): void {
  if (found !== expected) throw new FormatError(`has ${found} bytes instead of ${expected}`)
}

/**
 * Whether LevelDB's write-ahead logs are undamaged; an incomplete last write is allowed. LevelDB
 * itself would skip damaged parts silently. A result of false does not prove data loss, because a
 * power loss can damage writes that were never acknowledged. The caller must verify the hash chain
 * of the records to find out.
 */
export async function areLogsIntact(manifest: ManifestReader): Promise<boolean> {
  const { firstLog } = await manifest.read()
  const numbers = (await namesIn(manifest.folder))
    .flatMap((name) => (/^\d+\.log$/.test(name) ? [Number.parseInt(name, 10)] : []))
    .filter((number) => number >= firstLog)
    .sort((a, b) => a - b)
  if (firstLog > 0 && numbers[0] !== firstLog) return false
  for (const number of numbers) {
    const end = await parseFile(manifest.folder, fileName(number, 'log'), (log) => readLog(log).end).catch(
      () => 'damaged',
    )
    if (end === 'damaged' || (end === 'torn' && number !== numbers.at(-1))) return false
  }
  return true
}
