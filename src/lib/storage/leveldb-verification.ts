/**
 * Finds damage in the files of a LevelDB database without opening it. This is needed because our
 * Node.js binding cannot turn on LevelDB's own checksum verification. Without verification, LevelDB
 * returns corrupt data from a damaged table or aborts the process. The checks here only read, and
 * may run while the database is open in this or another process.
 */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { systemCode } from '../system/private-files.js'
import { FormatError, type LiveFiles, liveFilesOf, readLog, verifyTable } from './leveldb-format.js'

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
  for (const [number, size] of (await liveFiles(folder)).tables) {
    await beforeTable()
    try {
      await parseFile(folder, fileName(number, 'ldb'), (table) => {
        if (table.length !== size) throw new FormatError(`has ${table.length} bytes instead of ${size}`)
        verifyTable(table)
      })
    } catch (error) {
      // A compaction may have replaced the table in the meantime.
      if ((await liveFiles(folder)).tables.has(number)) throw error
    }
  }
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
  const manifest = await parseFile(folder, 'CURRENT', (current) => {
    const name = /^(MANIFEST-\d{1,20})\n$/.exec(current.toString('latin1'))?.[1]
    if (name === undefined) throw new FormatError('does not name a MANIFEST file')
    return name
  })
  return parseFile(folder, manifest, (bytes) => {
    const { records, end } = readLog(bytes)
    if (end === 'damaged') throw new FormatError('has a wrong checksum')
    return liveFilesOf(records)
  })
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
    if (error instanceof FormatError) throw new DamagedFile(`${name} ${error.message}`)
    if (systemCode(error) === 'ENOENT') throw new DamagedFile(`${name} is missing`)
    if (systemCode(error) === 'EIO') throw new DamagedFile(`${name} cannot be read from the disk`)
    throw error
  }
}

function fileName(number: number, extension: string): string {
  return `${String(number).padStart(6, '0')}.${extension}`
}
