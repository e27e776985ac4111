/**
 * Carries over a store of version 0.1.0, which has its base in the database. The base is written to
 * files before the anchor says so, and is deleted after that. So it is whole wherever this is
 * interrupted, and the next start goes on.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { equalBytes } from '../../base/bytes.js'
import { bytes, fromCbor, list, object } from '../../base/codec.js'
import { digestOf, sha256 } from '../../base/hash.js'
import { type CheckpointFiles, MAX_BYTES, type MachineState } from './checkpoint-files.js'
import { chainKey, type Database, valueIn } from './store-chain.js'
import { decodeHead, HEAD_BYTES, type Head } from './store-head.js'

/** The keys around the anchor: outlines, the snapshot, and what a renewal left. */
const [PAST, SNAPSHOT, GROUND] = [Uint8Array.of(0xf0), Uint8Array.of(0xf2), Uint8Array.of(0xf3)]
/** The anchor has where the records begin, both ends of GROUND and of PAST, and a digest. */
const HEADS = 5
/** Outlines after which it is checked that the disk has room for them. */
const SYNC_EVERY = 5_000
const raw = bytes({ max: MAX_BYTES })
const snapshotCodec = object({ journal: raw, machine: raw })

/** Deletes the files with which version 0.1.0 started fast. The records say all that is in them. */
export function dropOldFiles(folder: string): void {
  for (const name of ['state', 'state.new', 'state.refused', 'past']) rmSync(join(folder, name), { force: true })
}

/** Writes the base that an old anchor names, if it names one. Errors say what is damaged. */
export async function carryOver(database: Database, files: CheckpointFiles, anchor: Uint8Array): Promise<void> {
  if (anchor.length !== HEADS * HEAD_BYTES + 32) throw new Error('another version of musig pruned it')
  const headAt = (i: number) => decodeHead(anchor.subarray(i * HEAD_BYTES))
  const digest = anchor.subarray(HEADS * HEAD_BYTES)
  // The process died while it wrote its first base.
  if (digest.every((byte) => byte === 0)) return
  const snapshot = await database.get(SNAPSHOT)
  if (!snapshot || !equalBytes(sha256(snapshot), digest)) throw new Error('the snapshot is missing or altered')
  const { journal, machine } = fromCbor(snapshotCodec, snapshot, MAX_BYTES, 'snapshot')
  const outlines = files.newOutlines()
  try {
    files.dropAllBut(outlines)
    for (const chain of [
      chainIn(database, GROUND, headAt(1), headAt(2)),
      chainIn(database, PAST, headAt(3), headAt(4)),
    ])
      for await (const outline of chain) if (outlines.put(outline) % SYNC_EVERY === 0) await outlines.file.sync()
    const state = { journal, machine: machineIn(machine), kept: null }
    await files.write('base', { ...state, records: headAt(0), outlines, outlined: outlines.length })
  } finally {
    await outlines.file.close()
  }
}

async function* chainIn(database: Database, prefix: Uint8Array, start: Head, end: Head): AsyncIterable<Uint8Array> {
  let { chain } = start
  for await (const stored of database.values({ gte: chainKey(start.count, prefix), lt: chainKey(end.count, prefix) })) {
    chain = digestOf(chain, valueIn(stored))
    yield valueIn(stored)
  }
  if (!equalBytes(chain, end.chain)) throw new Error('outlines of pruned batches are missing or altered')
}

function machineIn(encoded: Uint8Array): MachineState {
  try {
    return { isParted: true, ...fromCbor(object({ parts: list(raw, 2 ** 24), digest: bytes(32) }), encoded, MAX_BYTES) }
  } catch {
    const { state, digest } = fromCbor(object({ state: raw, digest: bytes(32) }), encoded, MAX_BYTES, 'machine')
    return { isParted: false, parts: [state], digest }
  }
}

/** Whether the database has anything of an old base besides its anchor. */
export async function hasOldBase(database: Database): Promise<boolean> {
  return (await database.keys({ gte: PAST, lt: Uint8Array.of(0xf4), limit: 2 }).all()).some(([first]) => first !== 0xf1)
}

/** Deletes that. */
export async function dropOldBase(database: Database): Promise<void> {
  await database.clear({ gte: PAST, lt: Uint8Array.of(0xf1) })
  await database.clear({ gte: SNAPSHOT, lt: Uint8Array.of(0xf4) })
  await database.compactRange(PAST, Uint8Array.of(0xf4))
}
