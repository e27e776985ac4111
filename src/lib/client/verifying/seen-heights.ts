/**
 * Remembers the highest (epoch, height) at which a client has seen each key, so that it never
 * accepts an older value. The memory is bounded: of a key that was not used for a long time, only
 * the fact that it was seen remains.
 */

/** A point in the log of a key. Neither number ever decreases, but each can increase alone. */
export interface KeyVersion {
  epoch: number
  height: number
}

/**
 * A lower limit for a key. It may come from another key that was forgotten, so that only a
 * linearizable read can tell whether a lower version is current. `exact` was seen on the key itself.
 */
export interface Floor extends KeyVersion {
  exact: KeyVersion | undefined
}

/** `shared` is the limit of the key's bucket when the key returned to memory, perhaps with an old version. */
interface Seen extends KeyVersion {
  shared: KeyVersion | undefined
  /** How many of the answers without heights this version is known to include. */
  answers: number
}

/** The number of keys in one generation. Two generations are remembered exactly. */
const GENERATION_KEYS = 32_768
/** The number of buckets among which the forgotten keys are divided. */
const BUCKETS = 65_536

export class SeenHeights {
  #recent = new Map<string, Seen>()
  #older = new Map<string, Seen>()
  /** For each bucket, the highest version of any forgotten key in it. */
  readonly #forgotten = new Map<number, KeyVersion>()
  #answers = 0

  constructor(private readonly generationKeys = GENERATION_KEYS) {}

  /** Returns the lowest version of a key that a read may accept now, if there is a limit. */
  floorOf(key: string): Floor | undefined {
    const seen = this.#recent.get(key) ?? this.#older.get(key)
    if (seen) return { ...highest(seen, seen.shared), exact: highest(seen) }
    const shared = this.#forgotten.get(bucketOf(key))
    return shared && { ...shared, exact: undefined }
  }

  /** The number of verified answers that showed a state without its heights, as a range does. */
  get answersWithoutHeights(): number {
    return this.#answers
  }

  /** A custom query can read any key, so such an answer outdates the floors of all keys. */
  recordAnswerWithoutHeights(): void {
    this.#answers++
  }

  /**
   * Whether the floor of a key includes the first `answers` answers without heights. If not, a node
   * could prove a value that is above the floor, and yet older than what one of them has shown.
   */
  includesAnswers(key: string, answers: number): boolean {
    return ((this.#recent.get(key) ?? this.#older.get(key))?.answers ?? 0) >= answers
  }

  /**
   * Records a version that is known to be at least as high as any forgotten one of this key, and to
   * include the first `answers` answers without heights.
   */
  recordLatest(key: string, version: KeyVersion, answers = 0): void {
    this.record(key, version)
    const seen = this.#recent.get(key) ?? this.#older.get(key)
    if (!seen) return
    seen.shared = undefined
    seen.answers = Math.max(seen.answers, answers)
  }

  /** Records a version that may be lower than a forgotten one of this key. */
  record(key: string, version: KeyVersion): void {
    const seen = this.#recent.get(key)
    if (seen) {
      seen.epoch = Math.max(seen.epoch, version.epoch)
      seen.height = Math.max(seen.height, version.height)
      return
    }
    const older = this.#older.get(key)
    const { epoch, height } = highest(version, older)
    const shared = older ? older.shared : this.#forgotten.get(bucketOf(key))
    this.#recent.set(key, { epoch, height, shared, answers: older?.answers ?? 0 })
    if (this.#recent.size < this.generationKeys) return
    for (const [old, last] of this.#older) if (!this.#recent.has(old)) this.#forget(old, last)
    this.#older = this.#recent
    this.#recent = new Map()
  }

  /** Records the position of a verified transaction. Without a proof, its epoch is unknown. */
  recordPosition(position: Readonly<Record<string, number>>, epoch = 0): void {
    for (const key in position) this.record(key, { epoch, height: position[key] ?? 0 })
  }

  #forget(key: string, version: KeyVersion): void {
    const bucket = bucketOf(key)
    this.#forgotten.set(bucket, highest(version, this.#forgotten.get(bucket)))
  }
}

/** Whether one version of a key precedes another. */
export function isBefore(a: KeyVersion, b: KeyVersion): boolean {
  return a.epoch < b.epoch || a.height < b.height
}

/** Returns a copy, so that the value to which a version belongs is not retained. */
function highest(a: KeyVersion, b = a): KeyVersion {
  return { epoch: Math.max(a.epoch, b.epoch), height: Math.max(a.height, b.height) }
}

/** A cheap hash (FNV-1a). A collision only costs a linearizable read. */
function bucketOf(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return (hash >>> 0) % BUCKETS
}
