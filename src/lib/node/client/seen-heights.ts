/**
 * Remembers the highest (epoch, height) at which a client has seen each key, so that it never
 * accepts an older value. The memory is bounded: of a key that was not used for a long time, only
 * the fact that it was seen remains.
 */

/** A point in the log of a key. Heights are comparable only within an epoch. */
export interface KeyVersion {
  epoch: number
  height: number
}

/** The number of keys in one generation. Two generations are remembered exactly. */
const GENERATION_KEYS = 32_768
/** The number of buckets among which the forgotten keys are divided. */
const BUCKETS = 65_536

export class SeenHeights {
  #recent = new Map<string, KeyVersion>()
  #older = new Map<string, KeyVersion>()
  /** For each bucket, the highest version of any forgotten key in it. */
  readonly #forgotten = new Map<number, KeyVersion>()

  constructor(private readonly generationKeys = GENERATION_KEYS) {}

  /**
   * Compares a proved version of a key with what was seen. `unknown` means that the key may have
   * been seen at a higher version and forgotten, so that only a linearizable read can tell.
   */
  compare(key: string, version: KeyVersion): 'current' | 'older' | 'unknown' {
    const seen = this.#recent.get(key) ?? this.#older.get(key)
    if (seen) return isBefore(version, seen) ? 'older' : 'current'
    const bound = this.#forgotten.get(bucketOf(key))
    return bound && isBefore(version, bound) ? 'unknown' : 'current'
  }

  /** Records a proved version unless it may be lower than one that was seen; returns whether it did. */
  accept(key: string, version: KeyVersion): boolean {
    if (this.compare(key, version) !== 'current') return false
    this.record(key, version)
    return true
  }

  /** Records a version that is known to be at least as high as any forgotten one of this key. */
  record(key: string, version: KeyVersion): void {
    const seen = this.#recent.get(key) ?? this.#older.get(key)
    this.#recent.set(key, seen && isBefore(version, seen) ? seen : version)
    if (this.#recent.size < this.generationKeys) return
    for (const [old, last] of this.#older) if (!this.#recent.has(old)) this.#forget(old, last)
    this.#older = this.#recent
    this.#recent = new Map()
  }

  #forget(key: string, version: KeyVersion): void {
    const bucket = bucketOf(key)
    const bound = this.#forgotten.get(bucket)
    if (!bound || isBefore(bound, version)) this.#forgotten.set(bucket, version)
  }
}

/** Whether one version of a key precedes another. */
export function isBefore(a: KeyVersion, b: KeyVersion): boolean {
  return a.epoch === b.epoch ? a.height < b.height : a.epoch < b.epoch
}

/** A cheap hash (FNV-1a). A collision only costs a linearizable read. */
function bucketOf(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return (hash >>> 0) % BUCKETS
}
