/** The digest of an execution history (protocol/peers.md, SNAP-5), by an external sort. */
import { bytesOfIds, type Id, toHex } from '../../base/bytes.js'
import { sha256Id, statementHasher } from '../../base/hash.js'
import { finishSteps, type Steps } from '../../base/interruptible-computation.js'
import type { TemporaryFile } from './frames.js'

const LEAF_BYTES = 32
const LEAVES_PER_RUN = 32_768
/** The runs are merged bucket by bucket. The first byte of a leaf selects its bucket. */
const BUCKETS = 256
const LEAVES_PER_STEP = 2048

export class HistoryDigest {
  /** The SHA-256 of each entry that is in no run. */
  #leaves: Id[] = []
  /** For each run in the file, the offset of each bucket, and then that of the run's end. */
  readonly #runs: number[][] = []

  /** Without a file, all leaves stay in memory. */
  constructor(
    private readonly clusterId: Id,
    private readonly file?: TemporaryFile,
  ) {}

  /** Returns the leaf of the added entry. */
  add(encoded: Uint8Array): Id {
    const leaf = sha256Id(encoded)
    if (this.#leaves.push(leaf) < LEAVES_PER_RUN || !this.file) return leaf
    const offsets = [this.file.length]
    for (const bucket of inBuckets(this.#leaves)) {
      this.file.append(bytesOfIds(bucket.sort()))
      offsets.push(this.file.length)
    }
    this.#runs.push(offsets)
    this.#leaves = []
    return leaf
  }

  digest(): Id {
    return finishSteps(this.capture())
  }

  /** Returns steps that compute the digest of the present entries, whatever is added later. */
  capture(): Steps<Id> {
    return this.#merge(inBuckets(this.#leaves), [...this.#runs])
  }

  *#merge(buckets: readonly Id[][], runs: readonly number[][]): Steps<Id> {
    const hasher = statementHasher('musig/v1/past', this.clusterId)
    let hashed = 0
    for (const [bucket, latest] of buckets.entries()) {
      const leaves = latest.concat(runs.flatMap((offsets) => this.#read(offsets, bucket)))
      hasher.update(bytesOfIds(leaves.sort()))
      hashed += leaves.length
      if (hashed < LEAVES_PER_STEP) continue
      hashed = 0
      yield
    }
    return toHex(hasher.digest())
  }

  #read(offsets: readonly number[], bucket: number): Id[] {
    const bytes = (this.file as TemporaryFile).slice(offsets[bucket] as number, offsets[bucket + 1] as number)
    return Array.from({ length: bytes.length / LEAF_BYTES }, (_, i) =>
      toHex(bytes.subarray(LEAF_BYTES * i, LEAF_BYTES * (i + 1))),
    )
  }
}

function inBuckets(leaves: readonly Id[]): Id[][] {
  const buckets = Array.from({ length: BUCKETS }, (): Id[] => [])
  for (const leaf of leaves) buckets[Number.parseInt(leaf.slice(0, 2), 16)]?.push(leaf)
  return buckets
}
