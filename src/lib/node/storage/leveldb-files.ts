/** Reads the files of a LevelDB database, and reports a missing or malformed one as damage. */
import { join } from 'node:path'
import { readdir, readFile, stat } from '../../system/disk.js'
import { systemCode } from '../../system/private-files.js'
import { FormatError } from './leveldb-format.js'

/** A file of the database is damaged or missing. The message names the file and the problem. */
export class DamagedFile extends Error {}

/** The size limit for a file that is read whole, far above the size of any table or log. */
const MAX_FILE_BYTES = 2 ** 30

export async function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (systemCode(error) === 'ENOENT') return []
    throw error
  })
}

/** Reads a file and parses it. Throws `DamagedFile` or system errors. */
export async function parseFile<T>(folder: string, name: string, parse: (bytes: Buffer) => T): Promise<T> {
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
