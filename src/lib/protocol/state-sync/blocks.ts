/**
 * Lets a download continue from another snapshot (protocol/peers.md, *Resuming*). The content
 * of a part determines where its blocks end, so two snapshots share most of their blocks even if
 * the same data lies at different offsets.
 */
import type { Id } from '../../base/bytes.js'
import { sha256Id } from '../../base/hash.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { TemporaryFile } from './frames.js'

/** A block ends this many bytes after the maximum of its rolling hash. */
const WINDOW_BYTES = LIMITS.partBytes / LIMITS.blocksPerPart
const BYTE_HASHES = Int32Array.from({ length: 256 }, (_, byte) =>
  Number.parseInt(sha256Id(Uint8Array.of(byte)).slice(0, 8), 16),
)

/** The index covers at least this many bytes on either side of the current offset. */
const REACH_BYTES = 1024 * LIMITS.partBytes
/** How much further back the same data may lie in a later snapshot. */
const SHIFT_FACTOR = 1.125
const PARTS_INDEXED_PER_STEP = 8

export function splitIntoBlocks(part: Uint8Array): Uint8Array[] {
  const blocks: Uint8Array[] = []
  for (let start = 0, at = 0; at < part.length; start = at) {
    for (let hash = 0, highest = -(2 ** 31), end = start + WINDOW_BYTES; at < end && at < part.length; at++) {
      hash = ((hash << 1) + (BYTE_HASHES[part[at] as number] as number)) | 0
      if (hash <= highest) continue
      highest = hash
      end = at + WINDOW_BYTES
    }
    blocks.push(part.subarray(start, at))
  }
  return blocks
}

/** Finds blocks by their hash in the longest download that was interrupted. */
export class BlockCache {
  #file: TemporaryFile | undefined
  #indexed = 0
  /** For the latest three stretches of `REACH_BYTES`, the offsets by the start of a hash. */
  #offsets: Map<number, number>[] = []

  /** Whether a part at this offset is likely to have blocks that are here. */
  covers(at: number): boolean {
    return this.#file !== undefined && at < SHIFT_FACTOR * this.#file.length
  }

  /** Takes over the file of a download that has ended. */
  keep(file: TemporaryFile): void {
    const isLonger = file.length >= (this.#file?.length ?? LIMITS.partBytes)
    void (isLonger ? this.#file : file)?.close()
    this.#reset(isLonger ? file : this.#file)
  }

  /** Indexes a few more parts for a download that has reached the offset `at`. */
  indexAhead(at: number): void {
    const file = this.#file
    if (!file) return
    const end = Math.min(file.length, at + REACH_BYTES, this.#indexed + PARTS_INDEXED_PER_STEP * LIMITS.partBytes)
    while (this.#indexed < end) {
      if (this.#indexed % REACH_BYTES === 0) this.#offsets = [...this.#offsets.slice(-2), new Map()]
      const part = file.slice(this.#indexed, Math.min(file.length, this.#indexed + LIMITS.partBytes))
      for (const block of splitIntoBlocks(part)) {
        this.#offsets.at(-1)?.set(startOf(sha256Id(block)), this.#indexed)
        this.#indexed += block.length
      }
    }
  }

  find({ hash, length }: { hash: Id; length: number }): Uint8Array | undefined {
    const at = this.#offsets.map((offsets) => offsets.get(startOf(hash))).find((found) => found !== undefined)
    const block = at === undefined ? undefined : this.#file?.slice(at, Math.min(at + length, this.#indexed))
    return block && sha256Id(block) === hash ? block : undefined
  }

  clear(): void {
    void this.#file?.close()
    this.#reset(undefined)
  }

  #reset(file: TemporaryFile | undefined): void {
    this.#file = file
    this.#indexed = 0
    this.#offsets = []
  }
}

/** 28 bits fit a small integer, and a rare collision only makes the node download that block. */
function startOf(hash: Id): number {
  return Number.parseInt(hash.slice(0, 7), 16)
}
