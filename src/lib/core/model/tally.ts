/**
 * Counts a vote set, and makes a value from the counts (protocol.md, *From votes to a value*). What
 * the counts alone decide is in `counts.ts`; the order of batches is made in `order.ts`.
 */
import { type Id, isAscending } from '../../base/bytes.js'
import { type Codec, checked, id, list, mapped, nullable, object, refuse, uint } from '../../base/codec.js'
import { predecessorsOf, type Tally } from './counts.js'
import type { History } from './history.js'
import { LIMITS } from './limits.js'
import type { Bounds } from './manifest.js'
import {
  type Ahead,
  allHeightsCodec,
  baseOf,
  type Heights,
  idsAbove,
  isTooFarBehind,
  keyAhead,
  type View,
  within,
} from './view.js'

/** A view, and how many signers voted for it. */
export interface CountedView {
  view: View
  count: number
}

/**
 * What is decided about a batch: base heights, the predecessors above them, and in phase 3 the
 * counts.
 */
export interface Value {
  base: Heights
  predecessors: Id[]
  tallies: { m: number; inc: Map<Id, number> } | null
}

const maxNamed = LIMITS.pendingPerChange * 4

export const valueCodec: Codec<Value> = checked(
  object({
    base: allHeightsCodec,
    predecessors: list(id, maxNamed),
    tallies: nullable(object({ m: uint(LIMITS.signers), inc: countsCodec() })),
  }),
  ({ predecessors }, place) => isAscending(predecessors) || refuse(place, 'predecessors are not sorted and unique'),
)

/** Counts by id. In CBOR they are a list of pairs, for keys of maps must be text there. */
function countsCodec(): Codec<Map<Id, number>> {
  return mapped(
    list(object({ id, count: uint(LIMITS.signers) }), maxNamed),
    (pairs, place) => {
      if (!isAscending(pairs.map((pair) => pair.id))) refuse(place, 'counts are not sorted and unique')
      return new Map(pairs.map((pair) => [pair.id, pair.count]))
    },
    (counts) => [...counts].map(([named, count]) => ({ id: named, count })).sort((a, b) => (a.id < b.id ? -1 : 1)),
  )
}

/**
 * Counts a vote set. `behindOn`: a key on which the reader must catch up first. Undefined where the
 * votes are too far apart to be counted together.
 */
export function tallyOf(
  keys: readonly string[],
  views: readonly CountedView[],
  history: History,
): Tally | { behindOn: Ahead } | undefined {
  for (const { view } of views) {
    const behindOn = keyAhead(view.heights, history, keys)
    if (behindOn !== undefined) return { behindOn }
  }
  if (areTooFarApart(keys, views, history) || views.some(({ view }) => history.isBeforeEpoch(view.heights, keys)))
    return undefined
  const base = baseOf(
    views.map(({ view }) => view),
    keys,
  )
  const inc = new Map<Id, number>()
  let votes = 0
  for (const { view, count } of views) {
    votes += count
    for (const named of idsAbove(view, keys, base, history)) inc.set(named, (inc.get(named) ?? 0) + count)
  }
  return { votes, base, inc }
}

/**
 * Whether one of these votes reaches too far back behind the highest heights among them. Honest
 * signers leave such a vote out. Counted, a vote from before the whole history of a key would make
 * everyone count all of that history.
 */
function areTooFarApart(keys: readonly string[], views: readonly CountedView[], history: History): boolean {
  if (views.length < 2) return false
  const highest = new Map<string, number>()
  for (const { view } of views)
    view.heights.forEach((height, key) => {
      if (height > (highest.get(key) ?? 0)) highest.set(key, height)
    })
  const scope = [...within(keys, highest)]
  return views.some(({ view }) => isTooFarBehind(view, scope, (key) => highest.get(key) ?? 0, history))
}

/** The value that a fast certificate commits: without tallies. */
export function fastValue(tally: Tally, bounds: Bounds): Value {
  return { base: tally.base, predecessors: predecessorsOf(tally, bounds), tallies: null }
}

/** The value that an order proposes: with tallies, so that all agree on m and inc too. */
export function slowValue(tally: Tally, bounds: Bounds): Value {
  return { base: tally.base, predecessors: predecessorsOf(tally, bounds), tallies: { m: tally.votes, inc: tally.inc } }
}

/** Whether a value puts this batch neither among its predecessors nor below its base. */
export function leavesOut(value: Value, batchId: Id, history: History): boolean {
  return !isAmong(value.predecessors, batchId) && !history.isBelow(batchId, value.base)
}

/**
 * Whether fast votes are certain to name this batch as a predecessor, whatever the history: fewer
 * than a quorum leave it out of their pending ids.
 */
export function areSureToName(votes: readonly CountedView[], batchId: Id, { quorum }: Bounds): boolean {
  return votes.reduce((others, { view, count }) => others + (isAmong(view.pending, batchId) ? 0 : count), 0) < quorum
}

/**
 * Whether a sorted list contains an id. Binary search: lists are long, and are asked about many
 * ids.
 */
function isAmong(ids: readonly Id[], batchId: Id): boolean {
  let [from, to] = [0, ids.length]
  while (from < to) {
    const middle = (from + to) >>> 1
    if ((ids[middle] ?? '') < batchId) from = middle + 1
    else to = middle
  }
  return ids[from] === batchId
}
