/**
 * The limits of version 1 reconfigurations (protocol/epochs.md). Each vote on one states the log
 * height of every dependency key and lists the epoch's batches without keys.
 */

import { heightBytesOf } from '../../model/arrival-view.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { Journal } from '../journal/journal.js'

/** The most keys that may have a history. */
const MAX_VERSION_1_KEYS = LIMITS.keysPerChange / 2

/** Returns the most bytes that the heights of all keys may take, with `n` signers. */
function maxVersion1KeyBytes(n: number): number {
  return Math.min(LIMITS.changeViewBytes / 2, Math.floor(LIMITS.keysBeforeChange / n))
}

/**
 * Returns the reason why the history is too large for a version 1 reconfiguration, or undefined if
 * it is small enough. Lists the keys only if their number is within the limit.
 */
export function validateVersion1Limits(journal: Journal): string | undefined {
  const { logs, manifest } = journal
  const { size, page } = logs.captureHeights()
  const maxBytes = maxVersion1KeyBytes(manifest.n)
  const limit = `a version 1 reconfiguration of ${manifest.n} signers allows at most ${MAX_VERSION_1_KEYS} keys of ${maxBytes} bytes`
  if (size > MAX_VERSION_1_KEYS) return `${size} keys have a history; ${limit}`
  const bytes = heightBytesOf(page(0, size).map(([key]) => key))
  if (bytes > maxBytes) return `${size} keys of ${bytes} bytes have a history; ${limit}`
  const keyless = journal.keyless().length
  if (keyless <= LIMITS.keylessBeforeChange) return undefined
  return `${keyless} batches without keys were executed in this epoch; a version 1 reconfiguration allows at most ${LIMITS.keylessBeforeChange}`
}
