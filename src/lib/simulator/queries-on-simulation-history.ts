/**
 * Queries on a run's history for the invariant checkers: the longest log of each key, and the
 * predecessors of a batch. Heights are resolved against those logs, so that every predecessor set
 * is an explicit set of ids. The queries use only the core's data types, and none of its logic.
 */
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { ArrivalView } from '../protocol/model/arrival-view.js'
import type { Value } from '../protocol/model/vote-tally.js'
import type { History, SignerHistory } from './history-of-simulated-run.js'

/** Returns, for each key, the batches that one node executed on that key, in order. */
export function keyLogsOf({ batches }: Pick<History, 'batches'>, signer: SignerHistory): Map<string, Id[]> {
  const logs = new Map<string, Id[]>()
  for (const { batchId } of signer.executed)
    for (const key of batches.get(batchId)?.keys ?? []) {
      getOrAdd(logs, key, () => []).push(batchId)
    }
  return logs
}

/** Returns, for each key, the longest log among all nodes. */
export function longestLogs(all: readonly ReadonlyMap<string, Id[]>[]): Map<string, Id[]> {
  const longest = new Map<string, Id[]>()
  for (const logs of all)
    for (const [key, log] of logs) if (log.length > (longest.get(key)?.length ?? 0)) longest.set(key, log)
  return longest
}

/** Whether a batch belongs to an epoch that began with empty key logs. */
export function isAfterRestart({ batches }: History, batchId: Id): boolean {
  return batches.get(batchId)?.isAfterRestart === true
}

/** Returns the part of the logs to which the heights in the votes on a batch refer. */
export function logsSeenBy(history: History, logs: ReadonlyMap<string, Id[]>, batchId: Id): ReadonlyMap<string, Id[]> {
  if (!isAfterRestart(history, batchId)) return logs
  const epochOf = (id: Id) => history.batches.get(id)?.epoch
  return new Map([...logs].map(([key, log]) => [key, log.filter((id) => epochOf(id) === epochOf(batchId))]))
}

/** Returns `ids` together with all batches in the key logs up to the given heights. */
function expandPredecessors(
  logs: ReadonlyMap<string, Id[]>,
  heights: ReadonlyMap<string, number>,
  ids: readonly Id[],
): Set<Id> {
  const named = new Set(ids)
  for (const [key, height] of heights) for (const below of (logs.get(key) ?? []).slice(0, height)) named.add(below)
  return named
}

/** Returns the batches that an arrival view lists as received earlier. */
export function predecessorsInView(logs: ReadonlyMap<string, Id[]>, view: ArrivalView): Set<Id> {
  return expandPredecessors(logs, view.heights, view.pending)
}

/** Returns all predecessors that a decided value lists. */
export function predecessorsInValue(logs: ReadonlyMap<string, Id[]>, value: Value): Set<Id> {
  return expandPredecessors(logs, value.base, value.predecessors)
}

export function isSameSet(a: ReadonlySet<Id>, b: ReadonlySet<Id>): boolean {
  return a.size === b.size && [...a].every((element) => b.has(element))
}

/** Names a host in messages: "signer i" below n, and "peer i" from n upwards. */
export function hostName(host: number, n: number): string {
  return `${host < n ? 'signer' : 'peer'} ${host}`
}

/** Abbreviates an id to its first eight characters for use in messages. */
export function shortId(id: Id): string {
  return id.slice(0, 8)
}
