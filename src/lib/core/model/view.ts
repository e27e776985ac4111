/**
 * Views (protocol.md, *Views*): which conflicting batches a signer had before a batch came. Owns
 * their shape, how they are frozen at first sight, how equal sets get equal bytes, and the
 * comparison of several views of a batch.
 */
import { type Id, isAscending, utf8Length } from '../../base/bytes.js'
import { type Codec, checked, id, list, mapOf, object, refuse, text, uint } from '../../base/codec.js'
import { remembered } from '../../base/codec-memory.js'
import { isChange } from './dependency-keys.js'
import type { History } from './history.js'
import { LIMITS } from './limits.js'

/** Heights by dependency key. */
export const heightsCodec: Codec<Map<string, number>> = heightsOf(LIMITS.keysPerBatch)

/** Heights where a change of the signers may be meant, which conflicts on all keys. */
export const allHeightsCodec: Codec<Map<string, number>> = heightsOf(LIMITS.keysPerChange)

function heightsOf(keys: number): Codec<Map<string, number>> {
  return mapOf(text(LIMITS.keyBytes, 1), uint(2 ** 32 - 1), keys)
}

/**
 * A view. `heights`: on each key, the height up to which everything is in the view; 0 is left out.
 * `pending`: further batches, sorted, each once. The limits here are those for changes of the
 * signers; `viewFault` checks the narrower ones of other batches.
 */
const wholeView: Codec<View> = checked(
  object({ heights: allHeightsCodec, pending: list(id, LIMITS.pendingPerChange) }),
  (view, place) => {
    for (const height of view.heights.values()) if (height === 0) refuse(place, 'a height of 0 is left out')
    if (bytesOf(view) > LIMITS.changeViewBytes) refuse(place, `a view of more than ${LIMITS.changeViewBytes} bytes`)
    if (!isAscending(view.pending)) refuse(place, 'pending ids are not sorted and unique')
  },
)

/**
 * The codec of views. It remembers the latest ones, for the same view comes with the batch, with
 * each part of the votes and with the certificate.
 */
export const viewCodec = /* @__PURE__ */ remembered(wholeView, 64, LIMITS.viewBytes)

export interface View {
  readonly heights: Heights
  readonly pending: readonly Id[]
}

/** About how many bytes these keys take in a view, with a height each. */
export function heightBytesOf(keys: Iterable<string>): number {
  let bytes = 0
  for (const key of keys) bytes += utf8Length(key) + 7
  return bytes
}

function bytesOf({ heights, pending }: View): number {
  return heightBytesOf(heights.keys()) + pending.length * 34
}

/** How many ids a view of a batch with these keys may list. */
export function pendingLimit(keys: readonly string[]): number {
  return isChange(keys) ? LIMITS.pendingPerChange : LIMITS.pendingPerView
}

/**
 * The keys about which a view of a batch may speak: those of the batch; for a change of the
 * signers, all that have a height.
 */
export function within(keys: readonly string[], heights: Heights | undefined): Iterable<string> {
  return isChange(keys) ? (heights?.keys() ?? []) : keys
}

/** Heights by key; a key that is absent has 0. */
export type Heights = ReadonlyMap<string, number>

export const emptyView = (): View => ({ heights: new Map(), pending: [] })

/** The present heights of these keys; 0 is left out. */
export function heightsOn(keys: readonly string[], history: History): Map<string, number> {
  const heights = new Map<string, number>()
  for (const key of keys) {
    const height = history.heightOf(key)
    if (height > 0) heights.set(key, height)
  }
  return heights
}

/**
 * What a signer's view of a batch contains at this moment. `keys`: those of the batch, or all keys
 * for a change. `pendingIds`: conflicting batches that arrived and are not executed. If the view is
 * equal to the `reference`, it is the same object, which saves memory and comparisons.
 */
export function freezeView(
  keys: readonly string[],
  pendingIds: Iterable<Id>,
  history: History,
  reference?: View,
): View {
  const pending = [...new Set(pendingIds)].sort()
  if (
    reference &&
    speaksOnlyOf(keys, reference.heights) &&
    differing(keys, reference.heights, history).every(
      (key) => history.heightOf(key) === (reference.heights.get(key) ?? 0),
    ) &&
    areEqual(reference.pending, pending)
  )
    return reference
  return { heights: heightsOn(keys, history), pending }
}

/**
 * The batches in a view above `base`: those executed between base and its heights, and the pending
 * ones. The history must reach up to the view's heights.
 */
export function idsAbove(view: View, keys: readonly string[], base: Heights, history: History): Set<Id> {
  const ids = new Set<Id>()
  // Mostly all votes are for one view, whose heights are the base then.
  for (const key of base === view.heights ? [] : within(keys, view.heights)) {
    for (let height = (base.get(key) ?? 0) + 1; height <= (view.heights.get(key) ?? 0); height++) {
      const executed = history.batchAt(key, height)
      if (executed !== undefined) ids.add(executed)
    }
  }
  for (const pending of view.pending) ids.add(pending)
  for (const named of ids) if (history.isBelow(named, base)) ids.delete(named)
  return ids
}

/** The lowest height of each key among views. Everything below it is in all of them. */
export function baseOf(views: readonly View[], keys: readonly string[]): Heights {
  const [first] = views
  if (views.length === 1 && first && speaksOnlyOf(keys, first.heights)) return first.heights
  const base = new Map<string, number>()
  for (const key of within(keys, views[0]?.heights)) {
    const lowest = views.reduce((low, view) => Math.min(low, view.heights.get(key) ?? 0), Number.POSITIVE_INFINITY)
    if (lowest > 0 && Number.isFinite(lowest)) base.set(key, lowest)
  }
  return base
}

/** Heights that were found to be of these keys only. Signers of a process share both objects. */
const spokenOf = new WeakMap<Heights, readonly string[]>()

/** Whether all of these heights are of keys of the batch. */
function speaksOnlyOf(keys: readonly string[], heights: Heights): boolean {
  if (isChange(keys) || spokenOf.get(heights) === keys) return true
  let found = 0
  for (const key of keys) if (heights.has(key)) found++
  if (found !== heights.size) return false
  spokenOf.set(heights, keys)
  return true
}

/** A height that the log of a key must reach first. */
export interface Ahead {
  key: string
  height: number
}

function differing(keys: readonly string[], heights: Heights, history: History): readonly string[] {
  return history.differing?.(keys, heights) ?? keys
}

/**
 * A key on which these heights are above what is executed here, if there is one. The reader must
 * catch up on it before it reads them. `keys`: those of the batch, mostly of all heights.
 */
export function keyAhead(heights: Heights, history: History, keys?: readonly string[]): Ahead | undefined {
  const isOfBatch = keys && !isChange(keys) && speaksOnlyOf(keys, heights)
  for (const key of isOfBatch ? differing(keys, heights, history) : heights.keys()) {
    const height = heights.get(key) ?? 0
    if (height > history.heightOf(key)) return { key, height }
  }
  return undefined
}

/**
 * Whether a view reaches too far back behind what is executed here, or behind the beginning of the
 * epoch, and must be left out. It comes from a signer that was away while the batch was undecided.
 * The value would have to name everything since, more than a message or record can hold.
 */
export function reachesTooFarBack(view: View, keys: readonly string[], history: History): boolean {
  return (
    history.isBeforeEpoch(view.heights, keys) ||
    isTooFarBehind(view, differing(keys, view.heights, history), (key) => history.heightOf(key), history)
  )
}

/** Whether heights reach too far back behind those of `heightOf`. */
export function isTooFarBehind(
  { heights }: View,
  keys: readonly string[],
  heightOf: (key: string) => number,
  history: History,
): boolean {
  const behind: [key: string, from: number, to: number][] = []
  let inAll = 0
  for (const key of keys) {
    const [from, to] = [heights.get(key) ?? 0, heightOf(key)]
    if (to <= from) continue
    if (to - from > LIMITS.heightsBack) return true
    inAll += to - from
    behind.push([key, from, to])
  }
  if (inAll <= LIMITS.batchesBack) return false
  if (inAll > LIMITS.heightsBackInAll) return true
  // A batch counts on each of its keys, and a change on all there are. Only the number of different
  // batches matters, for each is an id in the value.
  const batches = new Set<Id | undefined>()
  for (const [key, from, to] of behind) {
    for (let height = from + 1; height <= to; height++) batches.add(history.batchAt(key, height))
    if (batches.size > LIMITS.batchesBack) return true
  }
  return false
}

/**
 * What is wrong with a view of this batch, if anything: it names the batch itself or keys that are
 * not the batch's, or is too large.
 */
export function viewFault(view: View, batchId: Id, keys: readonly string[]): string | undefined {
  if (view.pending.includes(batchId)) return 'the batch before itself'
  if (isChange(keys)) return undefined
  if (view.pending.length > LIMITS.pendingPerView || bytesOf(view) > LIMITS.viewBytes)
    return 'more than a view may list'
  return speaksOnlyOf(keys, view.heights) ? undefined : 'a height of a key that is not the batch’s'
}

/** Whether two views have the same encoding. */
export function areAlike(a: View, b: View): boolean {
  if (a === b) return true
  if (a.heights.size !== b.heights.size || !areEqual(a.pending, b.pending)) return false
  for (const [key, height] of a.heights) if (b.heights.get(key) !== height) return false
  return true
}

function areEqual(a: readonly Id[], b: readonly Id[]): boolean {
  return a.length === b.length && a.every((named, i) => named === b[i])
}

/**
 * The same set written with other heights: as near to `wanted` as the set allows, the batches above
 * them listed as pending. Signers with equal sets get equal bytes from equal `wanted`.
 */
export function encodedAt(view: View, keys: readonly string[], wanted: Heights, history: History): View {
  const heights = new Map<string, number>()
  const pending = new Set(view.pending)
  for (const key of within(keys, wanted)) {
    const frozen = view.heights.get(key) ?? 0
    let height = Math.min(frozen, wanted.get(key) ?? 0)
    while (height >= frozen && height < (wanted.get(key) ?? 0) && pending.has(history.batchAt(key, height + 1) ?? ''))
      height++
    if (height > 0) heights.set(key, height)
  }
  return { heights, pending: [...idsAbove(view, keys, heights, history)].sort() }
}
