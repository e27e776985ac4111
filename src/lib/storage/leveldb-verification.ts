/**
 * Finds damage in the files of a LevelDB database without opening it. This is needed because our
 * Node.js binding cannot turn on LevelDB's own checksum verification. Without verification, LevelDB
 * returns corrupt data from a damaged table or aborts the process. The checks here only read, and
 * may run while the database is open in this or another process.
 */

import { join } from 'node:path'
import { readdir, readFile, readFileSync, stat, statSync } from '../system/disk.js'
import { systemCode } from '../system/private-files.js'
import { FormatError, type LiveFiles, type LiveTable, liveFilesOf, readLog, verifyTable } from './leveldb-format.js'

/** A file of the database is damaged or missing. The message names the file and the problem. */
export class DamagedFile extends Error {}

/** The size limit for a database file, far above the size of any real one. */
const MAX_FILE_BYTES = 2 ** 30

/**
 * Verifies LevelDB's CURRENT and MANIFEST files, and every table file that the MANIFEST lists.
 * Succeeds if the database does not exist yet. `beforeTable` is awaited before each table. Throws
 * `DamagedFile` or system errors.
 */
export async function verifyDatabase(folder: string, beforeTable: () => unknown): Promise<void> {
  for (const table of await liveTables(folder)) {
    await beforeTable()
    await verifyLiveTable(folder, table)
  }
}

/** Returns the tables that the MANIFEST lists. Throws `DamagedFile` if one is missing. */
export async function liveTables(folder: string): Promise<LiveTable[]> {
  const tables = [...(await liveFiles(folder)).tables.values()]
  const names = new Set(await namesIn(folder))
  for (const table of tables) if (!names.has(fileName(table.number, 'ldb'))) await verifyLiveTable(folder, table)
  return tables
}

/** Verifies one table, unless a compaction has replaced it. */
export async function verifyLiveTable(folder: string, { number, size }: LiveTable): Promise<void> {
  try {
    await parseFile(folder, fileName(number, 'ldb'), (table) => {
      checkSize(table.length, size)
      verifyTable(table)
    })
  } catch (error) {
    if ((await liveFiles(folder)).tables.has(number)) throw error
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
export async function areLogsIntact(folder: string): Promise<boolean> {
  const { firstLog } = await liveFiles(folder)
  const numbers = (await namesIn(folder))
    .flatMap((name) => (/^\d+\.log$/.test(name) ? [Number.parseInt(name, 10)] : []))
    .filter((number) => number >= firstLog)
    .sort((a, b) => a - b)
  if (firstLog > 0 && numbers[0] !== firstLog) return false
  for (const number of numbers) {
    const end = await parseFile(folder, fileName(number, 'log'), (log) => readLog(log).end).catch(() => 'damaged')
    if (end === 'damaged' || (end === 'torn' && number !== numbers.at(-1))) return false
  }
  return true
}

function liveFiles(folder: string): Promise<LiveFiles> {
  // Retry once, because the MANIFEST file is replaced if another process opens the database during
  // this read.
  return readLiveFiles(folder).catch(() => readLiveFiles(folder))
}

async function readLiveFiles(folder: string): Promise<LiveFiles> {
  // Treat the database as existing if any of its files is present, so that a missing CURRENT file
  // is reported as damage. LevelDB would otherwise create an empty database and delete the existing
  // tables.
  const exists = (await namesIn(folder)).some((name) => /^CURRENT$|\.(ldb|log)$/.test(name))
  if (!exists) return liveFilesOf([])
  const manifest = await parseFile(folder, 'CURRENT', manifestNameIn)
  return parseFile(folder, manifest, (bytes) => {
    const { records, end } = readLog(bytes)
    if (end === 'damaged') throw new FormatError('has a wrong checksum')
    return liveFilesOf(records)
  })
}

export function manifestNameIn(current: Buffer): string {
  const name = /^(MANIFEST-\d{1,20})\n$/.exec(current.toString('latin1'))?.[1]
  if (name === undefined) throw new FormatError('does not name a MANIFEST file')
  return name
}

async function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (systemCode(error) === 'ENOENT') return []
    throw error
  })
}

/** Reads a file and parses it. Throws `DamagedFile` or system errors. */
async function parseFile<T>(folder: string, name: string, parse: (bytes: Buffer) => T): Promise<T> {
  const path = join(folder, name)
  try {
    if ((await stat(path)).size > MAX_FILE_BYTES) throw new FormatError(`is larger than ${MAX_FILE_BYTES} bytes`)
    return parse(await readFile(path))
  } catch (error) {
    throw asDamage(name, error)
  }
}

export function asDamage(name: string, error: unknown): unknown {
  if (error instanceof FormatError) return new DamagedFile(`${name} ${error.message}`)
  if (systemCode(error) === 'ENOENT') return new DamagedFile(`${name} is missing`)
  return systemCode(error) === 'EIO' ? new DamagedFile(`${name} cannot be read from the disk`) : error
}

export function fileName(number: number, extension: string): string {
  return `${String(number).padStart(6, '0')}.${extension}`
}
