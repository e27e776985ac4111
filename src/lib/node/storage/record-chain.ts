/**
 * The hash chain of records in a store's database. Records are numbered, and each is stored with a
 * hash of the previous hash and the record. Responsible for the database keys, the hashes, and for
 * reading and verifying the chain from a known point.
 */
import type { ClassicLevel } from 'classic-level'
import { concatTransient, equalBytes, fromHex, type Id, utf8 } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { digestOf, sha256 } from '../../base/hash.js'
import { BUFFER_SIZES } from './buffer-sizes.js'
import type { Head } from './head-file.js'

/** The cluster and signer that a store belongs to. They never change after its creation. */
export interface StoreIdentity {
  clusterId: Id
  /** The signer's BLS public key (48 bytes). */
  publicKey: Uint8Array
}

export type Database = ClassicLevel<Uint8Array, Uint8Array>

/** An atomic LevelDB write batch. It copies the values that are added to it. */
export type WriteBatch = ReturnType<Database['batch']>

/** Records whose hash chain has been verified, oldest first. */
export type StoredRecords = Iterable<Uint8Array> & { readonly length: number }

const CHAIN_BYTES = 32
/** An upper bound for the database keys of records: every record's key sorts before this key. */
const END = Uint8Array.of(0xf0)
/** The number of records fetched from the database in one read. */
const PAGE = 1000

/** Returns the first hash of the chain, which differs for each signer of each cluster. */
export function genesisOf({ clusterId, publicKey }: StoreIdentity): Uint8Array {
  return digestOf(utf8('musig/v1/store\0'), fromHex(clusterId), publicKey)
}

/** Returns the database key of a record: its number in big-endian byte order. */
export function chainKey(count: number, prefix: ArrayLike<number> = []): Uint8Array {
  const key = new Uint8Array(prefix.length + 8)
  key.set(prefix)
  new DataView(key.buffer).setBigUint64(prefix.length, BigInt(count))
  return key
}

/** The number in the key of a record. */
export function countIn(key: Uint8Array): number {
  return Number(new DataView(key.buffer, key.byteOffset).getBigUint64(0))
}

/** Appends records to the chain and returns the chain's new end. */
export function extend(
  writeBatch: { put(key: Uint8Array, value: Uint8Array): unknown },
  { count, chain }: Head,
  records: Iterable<Uint8Array>,
): Head {
  for (const record of records) {
    chain = digestOf(chain, record)
    writeBatch.put(chainKey(count++), concatTransient(chain, [record]))
  }
  return { count, chain }
}

/** Returns the stored value (the hash followed by the record) of a record that must exist. */
export function storedAt(database: Database, count: number): Uint8Array {
  const stored = database.getSync(chainKey(count))
  invariant(stored, `record ${count} is still in the database`)
  return stored
}

/** Returns the end of the stored records, without verifying them. */
export async function lastPointIn(database: Database): Promise<Head | undefined> {
  const [last] = await database.iterator({ lt: END, reverse: true, limit: 1 }).all()
  return last && { count: countIn(last[0]) + 1, chain: chainOf(last[1]) }
}

/** Extracts the hash from a stored value. It is copied, because Buffer slices share memory. */
export function chainOf(stored: Uint8Array): Uint8Array {
  return new Uint8Array(stored.subarray(0, CHAIN_BYTES))
}

/** Extracts the record from a stored value, without its hash. */
export function valueIn(stored: Uint8Array): Uint8Array {
  return new Uint8Array(stored.buffer, stored.byteOffset + CHAIN_BYTES, stored.length - CHAIN_BYTES)
}

/**
 * Reads the records from `start` onwards and verifies their hash chain. `onPoint` is called with
 * the record count and chain hash at the start and after each record. `onBroken` is called with the
 * number of the first missing or altered record.
 */
export async function readChain(
  database: Database,
  start: Head,
  onPoint: (point: Head) => void,
  onBroken: (count: number, problem: string) => never,
): Promise<StoredRecords> {
  const cached: Uint8Array[] = []
  let [{ count, chain }, bytes] = [start, 0]
  onPoint(start)
  // When reading from the first record, start at the lowest possible database key, so that stray
  // keys before record 0 are detected.
  const gte = count === 0 ? new Uint8Array() : chainKey(count)
  const iterator = database.iterator({ gte, lt: END, fillCache: false, highWaterMarkBytes: 1 << 20 })
  try {
    for (let page = await iterator.nextv(PAGE); page.length > 0; page = await iterator.nextv(PAGE)) {
      for (const [key, stored] of page) {
        if (!equalBytes(key, chainKey(count))) onBroken(count, 'is missing')
        if (stored.length < CHAIN_BYTES) onBroken(count, 'is truncated')
        const storedHash = chainOf(stored)
        // A record's hash is SHA-256 of the previous hash followed by the record. Overwrite the
        // stored hash with the previous hash, so that the buffer can be hashed without copying.
        stored.set(chain)
        chain = sha256(stored)
        if (!equalBytes(chain, storedHash)) onBroken(count, 'is altered or out of order')
        bytes += stored.length
        if (bytes <= BUFFER_SIZES.startupRecords) cached.push(valueIn(stored))
        onPoint({ count: ++count, chain })
      }
    }
  } finally {
    await iterator.close()
  }
  return {
    length: count - start.count,
    *[Symbol.iterator]() {
      yield* cached
      for (let at = start.count + cached.length; at < count; at++) yield valueIn(storedAt(database, at))
    },
  }
}
