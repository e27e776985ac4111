/**
 * The head file of a store records how many records are known to be durable, and the chain hash of
 * the last one. It is kept outside the database, because a database that has lost its last records
 * looks like a database that never had them.
 */

import { dirname } from 'node:path'
import { equalBytes, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import { type Disk, diskOf, renameSync, statSync } from '../../system/disk.js'
import { syncFolderBlocking } from '../../system/fsync-folder.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import { withStoreError } from './store-errors.js'

/** A point in a hash chain: the number of values before it, and the 32-byte chain hash there. */
export interface Head {
  count: number
  chain: Uint8Array
}

/**
 * The offsets of the head file's two slots, which are written alternately. Each slot has its own
 * disk sector, so that a torn write leaves the other slot intact.
 */
const SLOT_OFFSETS = [0, 512] as const
const COUNT_BYTES = 8
export const HEAD_BYTES = COUNT_BYTES + 32
const CHECK_BYTES = 8
const CHECKSUM_TAG = utf8('musig/v1/store-head\0')
const SLOT_BYTES = HEAD_BYTES + CHECK_BYTES

/**
 * Returns the newer of the valid slots in a head file, `damaged` if neither is valid, or undefined
 * if the file does not exist. Throws `STORE_FAILED` if the file cannot be read.
 */
export function readHead(path: string): Head | 'damaged' | undefined {
  const read = () => statSync(path, { throwIfNoEntry: false }) && (latestIn(readLimitedSync(path))?.head ?? 'damaged')
  return withStoreError(`the store's head ${path} cannot be read`, read)
}

function latestIn(bytes: Buffer): { head: Head; slot: number } | undefined {
  let best: { head: Head; slot: number } | undefined
  for (const [slot, offset] of SLOT_OFFSETS.entries()) {
    const head = decodeSlot(bytes.subarray(offset, offset + SLOT_BYTES))
    if (head && (!best || head.count > best.head.count)) best = { head, slot }
  }
  return best
}

/**
 * Atomically and durably replaces the head file, so that it holds only the given record count and
 * chain hash. On failure, throws the system error and leaves the old file unchanged.
 */
export function replaceHead(path: string, head: Head): void {
  const fresh = `${path}.tmp`
  const file = new HeadFile(fresh, true)
  try {
    file.write(head)
    file.sync()
  } finally {
    file.close()
  }
  renameSync(fresh, path)
  syncFolderBlocking(dirname(path))
}

/** The head file, open for writing. */
export class HeadFile {
  readonly #fs: Disk['fs']
  readonly #file: number
  #slot: number

  /** Opens or creates the head file. An existing file is unchanged until the first `write`. */
  constructor(path: string, create: boolean) {
    this.#fs = diskOf(path).fs
    this.#file = this.#fs.openSync(path, create ? 'w' : 'r+', 0o600)
    // The file has two slots that are written alternately. Start with the slot that has the lower
    // record count, because the record that it points to may already have been pruned.
    this.#slot = create ? 0 : (latestIn(readLimitedSync(path))?.slot ?? -1) + 1
  }

  /**
   * Writes the record count and chain hash without an fsync. This is safe because the records
   * themselves are already durable: after a power loss the file may show an older count, which is
   * still a valid lower bound. If only the process crashes, the write is not lost.
   */
  write(head: Head): void {
    this.#fs.writeSync(this.#file, encodeSlot(head), 0, SLOT_BYTES, SLOT_OFFSETS[this.#slot % 2])
    this.#slot++
  }

  sync(): void {
    this.#fs.fsyncSync(this.#file)
  }

  close(): void {
    this.#fs.closeSync(this.#file)
  }
}

/**
 * Decodes a position in the hash chain from `HEAD_BYTES` bytes: the big-endian record count,
 * followed by the hash.
 */
export function decodeHead(encoded: Uint8Array): Head {
  const count = new DataView(encoded.buffer, encoded.byteOffset).getBigUint64(0)
  return { count: Number(count), chain: Uint8Array.from(encoded.subarray(COUNT_BYTES, HEAD_BYTES)) }
}

function encodeSlot({ count, chain }: Head): Buffer {
  const slot = Buffer.alloc(SLOT_BYTES)
  slot.writeBigUInt64BE(BigInt(count))
  slot.set(chain, COUNT_BYTES)
  slot.set(checksumOf(slot), HEAD_BYTES)
  return slot
}

function decodeSlot(slot: Buffer): Head | undefined {
  const isValid = slot.length === SLOT_BYTES && equalBytes(slot.subarray(HEAD_BYTES), checksumOf(slot))
  return isValid ? decodeHead(slot) : undefined
}

function checksumOf(slot: Buffer): Uint8Array {
  return digestOf(CHECKSUM_TAG, slot.subarray(0, HEAD_BYTES)).subarray(0, CHECK_BYTES)
}
