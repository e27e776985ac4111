/**
 * Reads a store's base checkpoint, which replaces its pruned records, and deletes those records. An
 * *anchor* entry in the database notes that a base checkpoint exists, so that a store that has lost
 * the checkpoint file is not mistaken for a complete store.
 */
import { concat, equalBytes, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import { systemCode } from '../../system/private-files.js'
import type { YieldPoint } from './background-task-scheduler.js'
import type { BaseStatements } from './base-statements.js'
import type { CheckpointFiles, StoredBase } from './checkpoint-files.js'
import { deleteLegacyBase, hasLegacyBase, migrateLegacyBase } from './formats/legacy-store-migration.js'
import { DamagedFile } from './leveldb-files.js'
import { chainKey, countIn, type Database } from './record-chain.js'

const ANCHOR_KEY = Uint8Array.of(0xf1)
const IN_FILES = utf8('base')
/**
 * The maximum work per step when pruned records are removed: the number of records to delete, and
 * the number of database bytes to compact.
 */
const MAX_PER_STEP = { records: 2000, room: 16 * 1024 * 1024 }

/**
 * Builds the anchor: the database entry that says that the store has a checkpoint in place of its
 * pruned records. The entry consists of `content` and a checksum that binds it to this store.
 */
function anchorOf(genesis: Uint8Array, content = IN_FILES): Uint8Array {
  return concat(content, digestOf(utf8('musig/v1/store-anchor\0'), genesis, content))
}

/** Whether reading a checkpoint has failed because of the content of its files. */
export function isFileDamage(error: unknown): error is Error {
  return error instanceof DamagedFile || systemCode(error) === 'EIO'
}

/**
 * Like `readBase`, but returns a description of the damage if the database has the statements of a
 * base, so that the node can do without the file.
 */
export async function readUsableBase(
  database: Database,
  files: CheckpointFiles,
  genesis: Uint8Array,
  statements: BaseStatements | undefined,
): Promise<StoredBase | string | undefined> {
  if (!statements) return readBase(database, files, genesis)
  const base = await readBase(database, files, genesis).catch((error: unknown) => {
    if (isFileDamage(error)) return error.message
    throw error
  })
  if (typeof base === 'object' && base.records.count >= statements.records.count) return base
  files.journalOfBase = statements.journal
  return typeof base === 'string' ? base : 'the file base is missing or an older copy'
}

/**
 * Reads the checkpoint that replaces the store's pruned records, if there is one. If the checkpoint
 * is damaged, throws an error that names the damaged part.
 */
async function readBase(
  database: Database,
  files: CheckpointFiles,
  genesis: Uint8Array,
): Promise<StoredBase | undefined> {
  const anchor = await database.get(ANCHOR_KEY)
  const content = anchor?.subarray(0, -32)
  const isLegacy = await hasLegacyBase(database)
  if (anchor ? !equalBytes(anchor, anchorOf(genesis, content)) : isLegacy)
    throw new Error('the anchor is missing or altered')
  const isInFiles = content !== undefined && equalBytes(content, IN_FILES)
  if (content && !isInFiles) await migrateLegacyBase(database, files, content)
  const base = await files.readBase()
  if (!base && isInFiles) throw new DamagedFile('the file base is missing')
  if (base && anchor) await setAnchor(database, genesis)
  if (isLegacy) await deleteLegacyBase(database)
  if (!base && anchor) await database.del(ANCHOR_KEY, { sync: true })
  return base
}

/**
 * Durably records in the database that a checkpoint file replaces the store's pruned records, so
 * that the loss of that file can be detected.
 */
export async function setAnchor(database: Database, genesis: Uint8Array): Promise<void> {
  if (equalBytes((await database.get(ANCHOR_KEY)) ?? IN_FILES, anchorOf(genesis))) return
  await database.put(ANCHOR_KEY, anchorOf(genesis), { sync: true })
}

/** Deletes any of the first `count` records that still exist, and reclaims their disk space. */
export async function deleteRecords(database: Database, count: number, yieldPoint: YieldPoint): Promise<void> {
  const [first] = await database.keys({ lt: chainKey(count), limit: 1 }).all()
  for (let from = first ? countIn(first) : count; from < count; from += MAX_PER_STEP.records) {
    await database.clear({ gte: chainKey(from), lt: chainKey(Math.min(count, from + MAX_PER_STEP.records)) })
    await yieldPoint()
  }
  await compact(database, 0, count)
}

/**
 * Compacts a range of records. Large ranges are split, because the database cannot be closed during
 * a compaction.
 */
async function compact(database: Database, from: number, end: number): Promise<void> {
  const range = [chainKey(from), chainKey(end)] as const
  if (end - from < 2 || (await database.approximateSize(...range)) <= MAX_PER_STEP.room)
    return database.compactRange(...range)
  const middle = Math.floor((from + end) / 2)
  await compact(database, from, middle)
  await compact(database, middle, end)
}
