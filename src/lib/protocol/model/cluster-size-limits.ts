/**
 * The limits that depend on the number of signers. They are chosen so that whatever an honest
 * signer has to say fits into its message (protocol/why.md, *Votes fit*).
 */
import type { Bounds } from './manifest.js'
import { LIMITS } from './protocol-limits.js'

const MIB = 1024 * 1024

/**
 * A signer turns away the batches of a root signer while it holds this many unexecuted ones
 * (PROPOSE-14). Each Byzantine root signer can hand so many to each honest signer, and one vote may
 * have to list them all. The lowest value leaves an honest root signer four default windows.
 */
export function maxUnexecutedPerRoot({ n, crashBound }: Bounds): number {
  const byzantine = Math.max(1, crashBound)
  const fitting = Math.floor((LIMITS.pendingPerChange / (n - byzantine) - byzantine - 2) / (byzantine + 1 / 2))
  return Math.min(256, Math.max(32, fitting))
}

/**
 * The size of the largest message in a cluster of n signers, in bytes (MSG-1). An ORDER may need a
 * certificate, two values that count every vote, and the longest promise of each signer.
 */
export function maxMessageBytes(n: number): number {
  return Math.min(LIMITS.largeMessageBytes, (12 + 2 * n) * MIB)
}

/** The size of the largest ORDER that still fits into each message that can enclose it. */
export function maxOrderBytes(n: number): number {
  return maxMessageBytes(n) - 512
}

/**
 * The maximum number of undecided batches that a signer has in flight, even if the manifest's
 * `window` is larger. This is half of what receivers allow per proposer (root signer). The margin
 * is needed because receivers learn of decisions later than the proposer, and so count more batches
 * as undecided.
 */
const MAX_UNDECIDED = LIMITS.undecidedPerInitiator / 2

/** Returns the maximum number of undecided batches that a signer may have in flight. */
export function windowOf({ window }: { readonly window: number }): number {
  return Math.min(window, MAX_UNDECIDED)
}
