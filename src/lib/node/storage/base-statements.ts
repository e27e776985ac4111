/**
 * Keeps, beside the records, the part of the base that no other node can supply
 * (protocol/damage.md, DAMAGE-2). The database of the records therefore holds everything that a
 * signer has signed, whatever happens to the other files of its store.
 */
import { concat, equalBytes, utf8 } from '../../base/bytes.js'
import { bytes, fromCbor, object, toCbor, uint } from '../../base/codec.js'
import { digestOf } from '../../base/hash.js'
import { MAX_BYTES } from './checkpoint-format.js'
import type { Head } from './head-file.js'
import { DamagedFile } from './leveldb-files.js'
import { chainKey, type Database, type WriteBatch } from './record-chain.js'

const KEY = Uint8Array.of(0xf4)
/** An entry with batch ids has this prefix, followed by the number of ids before it. */
const IDS = { gte: Uint8Array.of(0xf5), lt: Uint8Array.of(0xf6) }
const ID_BYTES = 32
const IDS_PER_ENTRY = 32_768

export interface BaseStatements {
  /** The end of the records that the base replaces. */
  records: Head
  /** The number of batches that the base covers, and how many of them are of its own epoch. */
  executed: number
  batches: number
  /** The journal's snapshot, which has the statements about the batches that were unexecuted. */
  journal: Uint8Array
}

export interface NewBaseStatements extends Pick<BaseStatements, 'executed' | 'journal'> {
  /** The ids of the batches of the base's epoch, without those that are `kept`. */
  batchIds: Uint8Array
  /** The number of ids that are stored already. It is either all of them or 0. */
  kept: number
}

const codec = object({
  records: object({ count: uint(), chain: bytes(32) }),
  executed: uint(),
  batches: uint(),
  journal: bytes({ max: MAX_BYTES }),
})

/** Appends a checksum that binds the content to its key and its store. */
function sealed(genesis: Uint8Array, key: Uint8Array, content: Uint8Array): Uint8Array {
  return concat(content, digestOf(utf8('musig/v1/base-statements\0'), genesis, key, content))
}

function contentOf(genesis: Uint8Array, key: Uint8Array, entry: Uint8Array): Uint8Array | undefined {
  const content = entry.subarray(0, -32)
  return equalBytes(entry, sealed(genesis, key, content)) ? content : undefined
}

/** Returns undefined if the entry is missing or altered. An intact base then restores it. */
export async function readStatements(database: Database, genesis: Uint8Array): Promise<BaseStatements | undefined> {
  const entry = await database.get(KEY)
  const content = entry && contentOf(genesis, KEY, entry)
  return content && fromCbor(codec, content, MAX_BYTES)
}

/** Adds the writes that replace the stored statements to an atomic batch. */
export async function putStatements(
  database: Database,
  writeBatch: WriteBatch,
  genesis: Uint8Array,
  { batchIds, kept, ...base }: NewBaseStatements & { records: Head },
): Promise<BaseStatements> {
  if (kept === 0) for (const key of await database.keys(IDS).all()) writeBatch.del(key)
  const statements = { ...base, batches: kept + batchIds.length / ID_BYTES }
  for (let at = 0; at < batchIds.length; at += ID_BYTES * IDS_PER_ENTRY) {
    const key = chainKey(kept + at / ID_BYTES, IDS.gte)
    writeBatch.put(key, sealed(genesis, key, batchIds.subarray(at, at + ID_BYTES * IDS_PER_ENTRY)))
  }
  writeBatch.put(KEY, sealed(genesis, KEY, toCbor(codec, statements)))
  return statements
}

/** Yields the first `count` batch ids. Throws `DamagedFile` if any is missing or altered. */
export function* readBatchIds(database: Database, genesis: Uint8Array, count: number): Iterable<Uint8Array> {
  for (let read = 0; read < count; ) {
    const key = chainKey(read, IDS.gte)
    const entry = database.getSync(key)
    const ids = entry && contentOf(genesis, key, entry)
    if (!ids) throw new DamagedFile('the list of pruned batches is missing or altered')
    for (let at = 0; at < ids.length; at += ID_BYTES, read++) yield ids.subarray(at, at + ID_BYTES)
  }
}
