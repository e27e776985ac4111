/**
 * Creates and locks a store's folder, and binds it to one signer of one cluster.
 * `leveldb-record-store.ts` manages the records in the folder's database.
 */

import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { concat, equalBytes, fromHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { diskOf, existsSync, mkdirSync, readdirSync, statSync } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import { type Head, readHead, replaceHead } from './head-file.js'
import { type Database, genesisOf, type StoreIdentity } from './record-chain.js'
import { storeError } from './store-errors.js'

/** The database key of the store's identity. It sorts after every other key. */
const IDENTITY_KEY = Uint8Array.of(0xff)

/**
 * The lowest limit on open files that LevelDB accepts: 64 table files (of 2 MiB each) plus 10
 * internal files.
 */
export const OPEN_FILES = 74

/** Creates the folder of a store if it is missing. Throws `STORE_FAILED`. */
export async function makeFolder(folder: string): Promise<void> {
  try {
    if (mkdirSync(folder, { recursive: true, mode: 0o700 }) === undefined) return
    // Sync the parent folder too, so that the new folder still exists after a power loss.
    for (const path of [folder, dirname(folder)]) await syncFolder(path)
  } catch (error) {
    throw storeError(`the store's folder ${folder} cannot be created`, error)
  }
}

/** Opens the database in a folder. Throws `BUSY` if it is in use, or `STORE_FAILED`. */
export async function openDatabase(folder: string): Promise<Database> {
  // Compression is off because signatures and hashes do not shrink. Open files are limited because
  // LevelDB maps them into memory, and its default of a thousand would map all of a large store.
  const options = { keyEncoding: 'view', valueEncoding: 'view', compression: false, maxOpenFiles: OPEN_FILES } as const
  const path = databasePath(folder)
  const database: Database = diskOf(path).newDatabase?.(path, 'view') ?? new ClassicLevel(path, options)
  try {
    await database.open()
    return database
  } catch (error) {
    const cause = (error as Error).cause
    if ((cause as { code?: string } | undefined)?.code === 'LEVEL_LOCKED')
      throw new MusigError('BUSY', `the store in ${folder} is in use by ${owner(folder)}`)
    throw storeError(`the store in ${folder} cannot be opened`, cause ?? error)
  }
}

/**
 * Describes the process that holds the database lock. The lock itself belongs to the operating
 * system and is released when that process exits.
 */
function owner(folder: string): string {
  try {
    return `process ${Number.parseInt(readLimitedSync(ownerPath(folder)).toString('latin1'), 10)}`
  } catch {
    return 'another process'
  }
}

/**
 * Checks that a store belongs to the given signer and cluster, or records that identity if the
 * store is new. Returns the record count and chain hash from the head file. Throws `STORE_FAILED`;
 * the error includes `advice` if the identity is missing, or the head file without a `substitute`.
 */
export async function verifyIdentity(
  folder: string,
  database: Database,
  identity: StoreIdentity,
  advice: string,
  substitute: () => Promise<Head | undefined>,
): Promise<Head> {
  const lost = (what: string) => new MusigError('STORE_FAILED', `the store in ${folder} has lost ${what}; ${advice}`)
  const expected = concat(fromHex(identity.clusterId), identity.publicKey)
  const found = await database.get(IDENTITY_KEY)
  const head = readHead(headPath(folder))
  if (found === undefined) {
    const [first] = await database.keys({ limit: 1 }).all()
    if (first !== undefined || head === 'damaged' || (head && head.count > 0)) throw lost('its identity or its records')
    const fresh = { count: 0, chain: genesisOf(identity) }
    replaceHead(headPath(folder), fresh)
    await database.put(IDENTITY_KEY, expected, { sync: true })
    // Flush the identity entry, which has the highest database key, into its own LevelDB table
    // file. Otherwise the first table of records would span all later keys. Records are written in
    // key order, so their tables now never overlap and LevelDB never has to rewrite them.
    await database.compactRange(IDENTITY_KEY, IDENTITY_KEY)
    return fresh
  }
  if (!equalBytes(found.subarray(0, 32), expected.subarray(0, 32)))
    throw new MusigError('STORE_FAILED', `the store in ${folder} belongs to another cluster`)
  if (!equalBytes(found, expected))
    throw new MusigError('STORE_FAILED', `the store in ${folder} belongs to another signer`)
  if (head && head !== 'damaged') return head
  const known = await substitute()
  if (!known)
    throw lost(`its head file${head ? ', which is damaged' : ''}, so the number of stored records cannot be verified`)
  replaceHead(headPath(folder), known)
  return known
}

/** Returns the total size of a store's files, in bytes. */
export function diskUsageOf(folder: string): number {
  const folders = [folder, databasePath(folder), valuesPath(folder)].filter((path) => existsSync(path))
  const paths = folders.flatMap((path) => readdirSync(path).map((name) => join(path, name)))
  // LevelDB may delete a file after the folder was listed, so tolerate a missing file.
  const files = paths.map((path) => statSync(path, { throwIfNoEntry: false }))
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.size : 0), 0)
}

/** The path of the folder with the files of LevelDB. */
export function databasePath(folder: string): string {
  return join(folder, 'records')
}

/** The path of the folder with the value store, which only keyed state machines have. */
export function valuesPath(folder: string): string {
  return join(folder, 'values')
}

/** The path of the head file. */
export function headPath(folder: string): string {
  return join(folder, 'head')
}

/** The path of the file that names the process which has the store open. */
export function ownerPath(folder: string): string {
  return join(folder, 'owner')
}
