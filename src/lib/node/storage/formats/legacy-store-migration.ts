/**
 * Migrates a store of musig 0.1.0. That version keeps the checkpoint that replaces pruned records
 * inside the database, whereas later versions keep it in files. The migration first writes the
 * files, then updates the database entry that points to the checkpoint, and only then deletes the
 * old copy. A complete checkpoint therefore exists at all times, and the next start resumes an
 * interrupted migration.
 */

import { join } from 'node:path'
import { equalBytes } from '../../../base/bytes.js'
import { bytes, fromCbor, list, object } from '../../../base/codec.js'
import { digestOf, sha256 } from '../../../base/hash.js'
import { rmSync } from '../../../system/disk.js'
import type { CheckpointFiles, MachineState } from '../checkpoint-files.js'
import { MAX_BYTES } from '../checkpoint-format.js'
import { decodeHead, HEAD_BYTES, type Head } from '../head-file.js'
import { chainKey, type Database, valueIn } from '../record-chain.js'

/**
 * The database keys under which musig 0.1.0 stores the parts of its base checkpoint: the batch
 * summaries, the snapshot, and the history retained after garbage collection.
 */
const [HISTORY_PREFIX, SNAPSHOT_KEY, RETAINED_HISTORY_PREFIX] = [
  Uint8Array.of(0xf0),
  Uint8Array.of(0xf2),
  Uint8Array.of(0xf3),
]
/**
 * The number of hash-chain positions in the database entry with which musig 0.1.0 describes its
 * checkpoint. The five positions are: the first unpruned record, the start and end of the history
 * kept after garbage collection, and the start and end of the batch summaries. The snapshot's
 * digest follows them.
 */
const HEADS = 5
/** Sync after this many batch summaries, so that a full disk is detected early. */
const SYNC_EVERY = 5_000
const raw = bytes({ max: MAX_BYTES })
const snapshotCodec = object({ journal: raw, machine: raw })

/** Deletes the files that musig 0.1.0 used for fast restarts. The records contain the same data. */
export function deleteLegacyFiles(folder: string): void {
  for (const name of ['state', 'state.new', 'state.refused', 'past']) rmSync(join(folder, name), { force: true })
}

/**
 * Copies a base checkpoint of musig 0.1.0 from the database to files, if the database has such a
 * checkpoint. Throws an error that names the damaged part if the checkpoint is damaged.
 */
export async function migrateLegacyBase(database: Database, files: CheckpointFiles, anchor: Uint8Array): Promise<void> {
  if (anchor.length !== HEADS * HEAD_BYTES + 32) throw new Error('the store was pruned by another version of musig')
  const headAt = (i: number) => decodeHead(anchor.subarray(i * HEAD_BYTES))
  const digest = anchor.subarray(HEADS * HEAD_BYTES)
  // An all-zero digest means that musig 0.1.0 crashed while writing its first checkpoint, so there
  // is nothing to migrate.
  if (digest.every((byte) => byte === 0)) return
  const snapshot = await database.get(SNAPSHOT_KEY)
  if (!snapshot || !equalBytes(sha256(snapshot), digest)) throw new Error('the snapshot is missing or altered')
  const { journal, machine } = fromCbor(snapshotCodec, snapshot, MAX_BYTES, 'snapshot')
  const summaries = files.newSummaryList()
  try {
    files.dropAllExcept(summaries)
    for (const chain of [
      chainIn(database, RETAINED_HISTORY_PREFIX, headAt(1), headAt(2)),
      chainIn(database, HISTORY_PREFIX, headAt(3), headAt(4)),
    ])
      for await (const summary of chain) if (summaries.put(summary) % SYNC_EVERY === 0) await summaries.sync()
    const state = { journal, machine: machineIn(machine) }
    await files.writeBase({ ...state, records: headAt(0), summaries, summaryCount: summaries.length })
  } finally {
    await summaries.close()
  }
}

async function* chainIn(database: Database, prefix: Uint8Array, start: Head, end: Head): AsyncIterable<Uint8Array> {
  let { chain } = start
  for await (const stored of database.values({ gte: chainKey(start.count, prefix), lt: chainKey(end.count, prefix) })) {
    chain = digestOf(chain, valueIn(stored))
    yield valueIn(stored)
  }
  if (!equalBytes(chain, end.chain)) throw new Error('the summaries of pruned batches are missing or altered')
}

function machineIn(encoded: Uint8Array): MachineState {
  try {
    return { isParted: true, ...fromCbor(object({ parts: list(raw, 2 ** 24), digest: bytes(32) }), encoded, MAX_BYTES) }
  } catch {
    const { state, digest } = fromCbor(object({ state: raw, digest: bytes(32) }), encoded, MAX_BYTES, 'machine')
    return { isParted: false, parts: [state], digest }
  }
}

/**
 * Whether the database still contains checkpoint data in the format of musig 0.1.0. The entry that
 * points to the checkpoint (key 0xf1) is ignored, because the current format uses it too.
 */
export async function hasLegacyBase(database: Database): Promise<boolean> {
  return (await database.keys({ gte: HISTORY_PREFIX, lt: Uint8Array.of(0xf4), limit: 2 }).all()).some(
    ([first]) => first !== 0xf1,
  )
}

/**
 * Deletes checkpoint data in the format of musig 0.1.0 from the database. The entry that points to
 * the checkpoint (key 0xf1) is kept, because the current format uses it too.
 */
export async function deleteLegacyBase(database: Database): Promise<void> {
  await database.clear({ gte: HISTORY_PREFIX, lt: Uint8Array.of(0xf1) })
  await database.clear({ gte: SNAPSHOT_KEY, lt: Uint8Array.of(0xf4) })
  await database.compactRange(HISTORY_PREFIX, Uint8Array.of(0xf4))
}
