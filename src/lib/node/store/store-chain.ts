/**
 * The records in a store's database: numbered, each after a hash over the hash before it and the
 * record. Owns keys, hashes, and reading the chain from a known point.
 */
import type { ClassicLevel } from 'classic-level'
import { equalBytes, fromHex, type Id, together, utf8 } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { digestOf, sha256 } from '../../base/hash.js'
import type { Head } from './store-head.js'

/** The cluster and signer to which the records of a store belong, from its first day on. */
export interface StoreIdentity {
  clusterId: Id
  /** The signer's BLS public key (48 bytes). */
  publicKey: Uint8Array
}

export type Database = ClassicLevel<Uint8Array, Uint8Array>

/** Changes of a database, made all at once or not at all. It copies their values. */
export type Changes = ReturnType<Database['batch']>

/** Records that were read through and found whole, oldest first. */
export type StoredRecords = Iterable<Uint8Array> & { readonly length: number }

const CHAIN_BYTES = 32
/** The keys of all records are below this one. */
const END = Uint8Array.of(0xf0)
/** Records that are read from the database in one go. */
const PAGE = 1000
/** Bytes of records that stay in memory after they were read. Later ones are read again. */
const AT_HAND = 128 * 1024 * 1024

/** The hash with which the chain begins; another one for each signer of each cluster. */
export function genesisOf({ clusterId, publicKey }: StoreIdentity): Uint8Array {
  return digestOf(utf8('musig/v1/store\0'), fromHex(clusterId), publicKey)
}

/** The key of the record with this number: the number in big-endian. */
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

/** Appends records to the chain; returns its new end. */
export function extend(
  changes: { put(key: Uint8Array, value: Uint8Array): unknown },
  { count, chain }: Head,
  records: Iterable<Uint8Array>,
): Head {
  for (const record of records) {
    chain = digestOf(chain, record)
    changes.put(chainKey(count++), together(chain, [record]))
  }
  return { count, chain }
}

/** A record that must be there, after its hash. */
export function storedAt(database: Database, count: number): Uint8Array {
  const stored = database.getSync(chainKey(count))
  invariant(stored, `record ${count} stays`)
  return stored
}

/** The hash in front of a record. It is copied, for slices of a Buffer share its memory. */
export function chainOf(stored: Uint8Array): Uint8Array {
  return new Uint8Array(stored.subarray(0, CHAIN_BYTES))
}

/** The record after its hash. */
export function valueIn(stored: Uint8Array): Uint8Array {
  return new Uint8Array(stored.buffer, stored.byteOffset + CHAIN_BYTES, stored.length - CHAIN_BYTES)
}

/**
 * Reads and checks the records from `start` on. `passed`: called with each point of the chain.
 * `broken`: called with the number of the first record that is not the one that was written.
 */
export async function readChain(
  database: Database,
  start: Head,
  passed: (point: Head) => void,
  broken: (count: number, problem: string) => never,
): Promise<StoredRecords> {
  const atHand: Uint8Array[] = []
  let [{ count, chain }, bytes] = [start, 0]
  passed(start)
  // A whole chain is read from the lowest key on, so that anything before it is found too.
  const gte = count === 0 ? new Uint8Array() : chainKey(count)
  const iterator = database.iterator({ gte, lt: END, fillCache: false, highWaterMarkBytes: 1 << 20 })
  try {
    for (let page = await iterator.nextv(PAGE); page.length > 0; page = await iterator.nextv(PAGE)) {
      for (const [key, stored] of page) {
        if (!equalBytes(key, chainKey(count))) broken(count, 'is missing')
        if (stored.length < CHAIN_BYTES) broken(count, 'is cut short')
        const told = chainOf(stored)
        // The hash covers the hash before it and the record.
        stored.set(chain)
        chain = sha256(stored)
        if (!equalBytes(chain, told)) broken(count, 'is altered or out of its place')
        bytes += stored.length
        if (bytes <= AT_HAND) atHand.push(valueIn(stored))
        passed({ count: ++count, chain })
      }
    }
  } finally {
    await iterator.close()
  }
  return {
    length: count - start.count,
    *[Symbol.iterator]() {
      yield* atHand
      for (let at = start.count + atHand.length; at < count; at++) yield valueIn(storedAt(database, at))
    },
  }
}
