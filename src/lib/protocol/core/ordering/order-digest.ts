/**
 * Computes the `orderDigest`, one hash over the sorted keys and the heads of their logs
 * (protocol/execution.md, *Key logs*). Its cost grows with the number of keys, so it is computed
 * only on request and in short steps, and nothing is kept afterwards.
 */

import { compareText, type Id, toHex } from '../../../base/bytes.js'
import { CborWriter } from '../../../base/cbor-writer.js'
import { present } from '../../../base/errors.js'
import { statementHasher } from '../../../base/hash.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import { sortInSteps } from '../../../base/interruptible-merge-sort.js'
import { HEAD_BYTES, type LogStore } from './storage-for-dependency-key-logs.js'

const KEYS_PER_STEP = 512

/** Keys with the heights and heads of their logs, and their indexes in the order of the keys. */
interface SortedHeads {
  keys: string[]
  heights: number[]
  heads: Uint8Array
  sorted: number[]
}

/** Reads the head of each log at the height that `heightOf` returns, unless that is 0. */
export function* readSortedHeads(store: LogStore, heightOf: (key: string) => number): Steps<SortedHeads> {
  const { size } = store
  const keys: string[] = []
  const heights: number[] = []
  const indexes: number[] = []
  const heads = new Uint8Array(HEAD_BYTES * size)
  // Read the heads before sorting, because a store on disk is fastest in its own order.
  for (let from = 0; from < size; from += KEYS_PER_STEP) {
    for (const key of store.keys(from, Math.min(size, from + KEYS_PER_STEP))) {
      const height = heightOf(key)
      if (height === 0) continue
      heads.set(store.headOf(key, height), HEAD_BYTES * keys.length)
      heights.push(height)
      indexes.push(keys.push(key) - 1)
    }
    yield
  }
  const sorted = yield* sortInSteps(indexes, (a, b) =>
    compareText(present(keys[a], 'a key'), present(keys[b], 'a key')),
  )
  return { keys, heights, heads, sorted }
}

/**
 * Returns the digest of the logs in a store, each cut to the height that `heightOf` returns. Keys
 * of height 0 are left out. The logs may grow between the steps if `heightOf` stays the same.
 */
export function* computeOrderDigest(clusterId: Id, store: LogStore, heightOf: (key: string) => number): Steps<Id> {
  const { keys, heads, sorted } = yield* readSortedHeads(store, heightOf)
  const hasher = statementHasher('musig/v1/order-digest', clusterId)
  let writer = new CborWriter()
  writer.list(sorted.length)
  for (const [done, i] of sorted.entries()) {
    writer.list(2)
    writer.text(present(keys[i], 'a key'))
    writer.bytes(heads.subarray(HEAD_BYTES * i, HEAD_BYTES * (i + 1)))
    if ((done + 1) % KEYS_PER_STEP !== 0) continue
    hasher.update(writer.endTransient())
    yield
    writer = new CborWriter()
  }
  hasher.update(writer.endTransient())
  return toHex(hasher.digest())
}
