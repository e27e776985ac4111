/**
 * The order of a run for the checkers: the longest log of each key, and which batches are before
 * which. Heights are read against these logs, so that every set of predecessors is a full set of
 * ids. Written apart from the core, of which it uses only the types of data.
 */
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { Value } from '../core/model/tally.js'
import type { View } from '../core/model/view.js'
import type { History, SignerHistory } from './history.js'

/** The executed batches of one signer on each key, in order. */
export function keyLogsOf({ batches }: Pick<History, 'batches'>, signer: SignerHistory): Map<string, Id[]> {
  const logs = new Map<string, Id[]>()
  for (const { batchId } of signer.executed)
    for (const key of batches.get(batchId)?.keys ?? []) {
      getOrAdd(logs, key, () => []).push(batchId)
    }
  return logs
}

/** The longest log of each key at any signer. */
export function longestLogs(all: readonly ReadonlyMap<string, Id[]>[]): Map<string, Id[]> {
  const longest = new Map<string, Id[]>()
  for (const logs of all)
    for (const [key, log] of logs) if (log.length > (longest.get(key)?.length ?? 0)) longest.set(key, log)
  return longest
}

/** The batches up to these heights, and these ids. */
function everythingNamed(
  logs: ReadonlyMap<string, Id[]>,
  heights: ReadonlyMap<string, number>,
  ids: readonly Id[],
): Set<Id> {
  const named = new Set(ids)
  for (const [key, height] of heights) for (const below of (logs.get(key) ?? []).slice(0, height)) named.add(below)
  return named
}

/** The batches that a view has before its own. */
export function namedByView(logs: ReadonlyMap<string, Id[]>, view: View): Set<Id> {
  return everythingNamed(logs, view.heights, view.pending)
}

/** The batches that a value has before its own. */
export function namedByValue(logs: ReadonlyMap<string, Id[]>, value: Value): Set<Id> {
  return everythingNamed(logs, value.base, value.predecessors)
}

export function isSameSet(a: ReadonlySet<Id>, b: ReadonlySet<Id>): boolean {
  return a.size === b.size && [...a].every((member) => b.has(member))
}

/** The name of a host in a sentence: a signer, or from n on a peer. */
export function endName(end: number, n: number): string {
  return `${end < n ? 'signer' : 'peer'} ${end}`
}

/** The beginning of an id, for a sentence. */
export function short(id: Id): string {
  return id.slice(0, 8)
}
