/**
 * Tells an edited copy of an imported file from a file of new rows. The sample has the rows with the least digests,
 * so it is a random choice of a fixed size that does not depend on the order of the rows.
 */
import { present } from '../../../base/errors.js'

/** How often each sampled row took effect, by the start of its digest. */
export type RowSample = Record<string, number>

const SAMPLE_SIZE = 32
const DIGEST_LENGTH = 16

export function addToSample(sample: RowSample, digest: string): void {
  const key = digest.slice(0, DIGEST_LENGTH)
  sample[key] = (sample[key] ?? 0) + 1
  const keys = Object.keys(sample)
  if (keys.length > SAMPLE_SIZE) delete sample[present(keys.sort().at(-1), 'the greatest digest')]
}

/** Takes the rows of a file, and compares them with the sample of an earlier import. */
export class SampleComparison {
  readonly #found = new Map<string, number>()

  constructor(private readonly sample: RowSample) {}

  /** Returns whether the row is in the sample. */
  add(digest: string): boolean {
    const key = digest.slice(0, DIGEST_LENGTH)
    if (this.sample[key] === undefined) return false
    this.#found.set(key, (this.#found.get(key) ?? 0) + 1)
    return true
  }

  /**
   * Whether the file has at least half of the sampled rows. It must also have them about as often, because rows
   * without an id or a date recur every day. Each of the `failures` may have been corrected to equal another row.
   */
  isSimilar(failures: number): boolean {
    const counts = Object.entries(this.sample)
    let missing = 0
    let added = 0
    for (const [key, count] of counts) {
      const found = this.#found.get(key) ?? 0
      if (found < count) missing += count - found
      else added += found - count
    }
    // By chance alone, another day's counts differ by about the square root of their sum. Less is taken for edits.
    const sum = counts.reduce((total, [, count]) => total + count, 0)
    const maxEdits = Math.max(1, counts.length / 2, Math.sqrt(sum) / 2)
    return this.#found.size > 0 && missing <= maxEdits && added <= maxEdits + failures
  }
}
