/**
 * Computes the digest with which a restarted signer compares all its key logs at once: the SHA-256
 * of their heads in ascending order (protocol/guard.md, RESTART-4). Its cost grows with the number
 * of keys, so it is computed in short steps, between which the logs may grow.
 */
import { fromHex, type Id, toHex } from '../../../base/bytes.js'
import { newHasher } from '../../../base/hash.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import type { Heights } from '../../model/arrival-view.js'
import type { LogSegment } from './key-log-segment.js'
import { HEAD_BYTES } from './storage-for-dependency-key-logs.js'

const KEYS_PER_STEP = 1024

/** The state of the key logs before a given set of recent batches was executed. */
export interface EarlierLogState {
  /** For each dependency key of the recent batches, the height of its log without those batches. */
  heights: Heights
  /** The digest of the heads of all logs. Two digests are equal if and only if all logs are. */
  digest: Id
}

/**
 * Computes the state of a segment's logs after its first `batches` batches, without those numbered
 * in `later`. These must be the last of the batches on each of their keys.
 */
export function* computeEarlierState(
  segment: LogSegment,
  batches: number,
  later: readonly number[],
): Steps<EarlierLogState> {
  const { store } = segment
  const heights = new Map<string, number>()
  let work = 0
  for (const batch of later) {
    for (const [key, height] of store.heightsOf(batch)) {
      heights.set(key, Math.min(heights.get(key) ?? height, height - 1))
      if (++work % KEYS_PER_STEP === 0) yield
    }
  }
  while (!store.hash(() => true)) yield
  const { size } = store
  const heads = new Uint8Array(HEAD_BYTES * size)
  // The offsets of the heads, grouped by their first byte, so that each group is quickly sorted.
  const groups: number[][] = []
  for (let from = 0; from < size; from += KEYS_PER_STEP) {
    for (const [i, key] of store.keys(from, Math.min(size, from + KEYS_PER_STEP)).entries()) {
      const height = heights.get(key) ?? store.heightAfter(key, batches)
      if (height === 0) continue
      const head = store.headOf(key, height)
      heads.set(head, HEAD_BYTES * (from + i))
      const group = head[0] ?? 0
      groups[group] ??= []
      groups[group].push(HEAD_BYTES * (from + i))
    }
    yield
  }
  return { heights, digest: yield* hashInOrder(heads, groups, segment.digestBefore) }
}

function* hashInOrder(heads: Uint8Array, groups: (number[] | undefined)[], before: Id | undefined): Steps<Id> {
  const hasher = newHasher()
  if (before !== undefined) hasher.update(fromHex(before))
  let work = 0
  for (const group of groups) {
    if (!group) continue
    const sorted = new Uint8Array(HEAD_BYTES * group.length)
    for (const [i, at] of group.sort((a, b) => compareHeads(heads, a, b)).entries())
      sorted.set(heads.subarray(at, at + HEAD_BYTES), HEAD_BYTES * i)
    hasher.update(sorted)
    for (work += group.length; work >= KEYS_PER_STEP; work -= KEYS_PER_STEP) yield
  }
  return toHex(hasher.digest())
}

/** Compares the two heads at byte offsets `a` and `b` of the buffer. */
function compareHeads(heads: Uint8Array, a: number, b: number): number {
  for (let i = 0; i < HEAD_BYTES; i++) {
    const difference = (heads[a + i] ?? 0) - (heads[b + i] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}
