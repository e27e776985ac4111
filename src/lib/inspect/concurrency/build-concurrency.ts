/**
 * Finds which transactions ran concurrently, and which waited for which. Two times are compared only
 * if one signer recorded both. Otherwise a skewed clock could make batches overlap that never did.
 */

import type { TimelineEvent } from '../../protocol/diagnostics/batch-timeline.js'
import { conflictsWith } from '../../protocol/model/dependency-keys.js'
import type { BatchTimes, ConcurrencyData, ConcurrencyRow, Dependency } from './concurrency-data.js'

/** A requested transaction or batch, with its place in the order. */
export interface Subject extends Omit<ConcurrencyRow, 'name' | 'times' | 'timedBy' | 'isExecuted'> {
  readonly batchKeys: readonly string[]
  /** The position of the batch on each of its keys. Null until the batch is executed. */
  readonly position: ReadonlyMap<string, number> | null
  /** The index of the transaction in its batch. */
  readonly index: number
}

/** The events that one signer reports, by batch. */
export interface SignerEvents {
  readonly signer: number
  readonly events: ReadonlyMap<string, readonly TimelineEvent[] | null | undefined>
}

/** The times of one signer, by batch. */
type Clock = ReadonlyMap<string, BatchTimes>

type Pair = readonly [Subject, Subject]

/** A dependency, without what the times say about it. */
type Edge = Pick<Dependency, 'keys' | 'sharedBy'> & { readonly pair: Pair }

/** Builds the view of `subjects` from the events of all signers that were asked. */
export function buildConcurrency(
  subjects: readonly Subject[],
  reports: readonly SignerEvents[],
  maxByzantine: number,
): ConcurrencyData {
  const clocks = new Map(reports.map(({ signer, events }) => [signer, clockOf(events)]))
  const observer = chooseObserver(clocks, subjects)
  const clock = clocks.get(observer ?? -1) ?? new Map<string, BatchTimes>()
  const arrivalOf = ({ batchId }: Subject) => clock.get(batchId)?.arrivedMs ?? Number.MAX_VALUE
  const rows = subjects.toSorted(
    (a, b) => arrivalOf(a) - arrivalOf(b) || (a.batchId === b.batchId ? a.index - b.index : 0),
  )
  // Letters would be mistaken for those of the order diagram, which name other batches.
  const nameOf = (row: Subject) => `T${rows.indexOf(row) + 1}`
  const zero = Math.min(...rows.map(arrivalOf))
  const seenBy = (measure: typeof waitMs, pair: Pair) =>
    [...clocks.values()].filter((one) => (measure(one, pair) ?? 0) > 0).length
  return {
    observer,
    n: reports.length,
    witnessesNeeded: maxByzantine + 1,
    transactions: rows.map((row) => {
      const { txId, batchId, summary, keys, position } = row
      const times = clock.get(batchId)
      const isExecuted = position !== null
      return {
        name: nameOf(row),
        txId,
        batchId,
        summary,
        keys,
        isExecuted,
        timedBy: [...clocks.values()].filter((one) => one.has(batchId)).length,
        times: times ? since(zero, times) : null,
      }
    }),
    overlaps: pairsOf(rows).flatMap((pair) => {
      const [first, second] = pair
      const durationMs = overlapMs(clock, pair)
      if (!durationMs) return []
      const isIndependent = !conflictsWith(first.batchKeys)(second.batchKeys)
      return {
        first: nameOf(first),
        second: nameOf(second),
        durationMs,
        isIndependent,
        seenBy: seenBy(overlapMs, pair),
      }
    }),
    dependencies: edgesOf(rows).map(({ pair, keys, sharedBy }) => ({
      earlier: nameOf(pair[0]),
      later: nameOf(pair[1]),
      keys,
      sharedBy,
      waitedMs: waitMs(clock, pair),
      waitSeenBy: seenBy(waitMs, pair),
    })),
  }
}

function clockOf(events: SignerEvents['events']): Clock {
  const clock = new Map<string, BatchTimes>()
  for (const [batchId, list] of events) {
    const times = Array.isArray(list) ? timesOf(list) : undefined
    if (times) clock.set(batchId, times)
  }
  return clock
}

/** Returns undefined if the events are malformed or in an impossible order, as a Byzantine signer's may be. */
export function timesOf(events: readonly TimelineEvent[]): BatchTimes | undefined {
  if (!events.every((event) => Number.isFinite(event?.at) && Math.abs(event.at) < Number.MAX_SAFE_INTEGER))
    return undefined
  const first = (kind: TimelineEvent['what']) => events.find(({ what }) => what === kind)?.at ?? null
  // With the synchrony guard, a batch is `locked` first. It waits for the guard then, and not for another batch.
  const [arrivedMs, decidedMs, executedMs] = [first('proposed'), first('certified'), first('executed')]
  const endMs = executedMs ?? events.at(-1)?.at
  if (arrivedMs === null || endMs === undefined) return undefined
  const isInOrder = arrivedMs <= (decidedMs ?? endMs) && (decidedMs ?? endMs) <= endMs
  return isInOrder ? { arrivedMs, decidedMs, executedMs, endMs } : undefined
}

/**
 * Returns the signer whose overlaps and waits the most other signers have seen too. A Byzantine
 * signer that invents one, or a signer that received all batches at once while it caught up, is
 * therefore not chosen, unless the others lack the times. The durations remain its own word.
 */
function chooseObserver(clocks: ReadonlyMap<number, Clock>, subjects: readonly Subject[]): number | null {
  const [pairs, edges] = [pairsOf(subjects), edgesOf(subjects)]
  const accounts = [...clocks]
    .filter(([, clock]) => clock.size > 0)
    .map(([signer, clock]) => ({
      signer,
      facts: [
        ...subjects.map(({ batchId }) => (clock.has(batchId) ? 1 : null)),
        ...pairs.map((pair) => overlapMs(clock, pair)),
        ...edges.map(({ pair }) => waitMs(clock, pair)),
      ].map((ms) => (ms === null ? null : ms > 0)),
    }))
  const scored = accounts.map(({ signer, facts }) => {
    const agreements = accounts.map(
      (other) => facts.filter((fact, i) => fact !== null && fact === other.facts[i]).length,
    )
    return { signer, score: agreements.reduce((sum, one) => sum + one, 0) }
  })
  return scored.sort((a, b) => b.score - a.score || a.signer - b.signer)[0]?.signer ?? null
}

/** Returns all pairs of rows in different batches. */
function pairsOf(rows: readonly Subject[]): Pair[] {
  return rows.flatMap((a, i) => rows.slice(i + 1).flatMap((b): Pair[] => (a.batchId === b.batchId ? [] : [[a, b]])))
}

function overlapMs(clock: Clock, pair: Pair): number | null {
  const [a, b] = pair.map(({ batchId }) => clock.get(batchId))
  if (!a || !b) return null
  return rounded(Math.max(0, Math.min(a.endMs, b.endMs) - Math.max(a.arrivedMs, b.arrivedMs)))
}

/** Counts only the time after the decision, because no event tells what a batch waited for before that. */
function waitMs(clock: Clock, pair: Pair): number | null {
  if (pair[0].batchId === pair[1].batchId) return 0
  const [earlier, later] = pair.map(({ batchId }) => clock.get(batchId))
  if (!earlier || !later || earlier.executedMs === null || later.decidedMs === null) return null
  return rounded(Math.max(0, Math.min(earlier.executedMs, later.endMs) - later.decidedMs))
}

/** Returns the direct dependencies among the executed rows, which come from their positions and not from any time. */
function edgesOf(rows: readonly Subject[]): Edge[] {
  const all = rows.flatMap((later) => rows.flatMap((earlier) => edgeBetween(earlier, later) ?? []))
  const keysOf = new Map(all.map((edge) => [edge, new Set(edge.keys)]))
  return all.flatMap((edge) => {
    const [earlier, later] = edge.pair
    const detours = all
      .filter(({ pair }) => pair[0] === earlier)
      .flatMap((to) => all.filter(({ pair }) => pair[0] === to.pair[1] && pair[1] === later).map((from) => [to, from]))
    const keys = edge.keys.filter((key) => !detours.some((steps) => steps.every((step) => keysOf.get(step)?.has(key))))
    return keys.length === 0 ? [] : { ...edge, keys }
  })
}

function edgeBetween(earlier: Subject, later: Subject): Edge | undefined {
  const [before, after] = [earlier.position, later.position]
  if (!before || !after) return undefined
  const pair = [earlier, later] as const
  const laterKeys = new Set(later.keys)
  const own = earlier.keys.filter((key) => laterKeys.has(key))
  if (earlier.batchId === later.batchId) {
    const isOrdered = earlier.txId !== null && later.txId !== null && earlier.index < later.index
    return isOrdered && own.length > 0 ? { pair, keys: own, sharedBy: 'transactions' } : undefined
  }
  const isEarlierOn = (key: string) => (before.get(key) ?? Number.POSITIVE_INFINITY) < (after.get(key) ?? 0)
  const keys = (own.length > 0 ? own : earlier.batchKeys).filter(isEarlierOn)
  return keys.length > 0 ? { pair, keys, sharedBy: own.length > 0 ? 'transactions' : 'batches' } : undefined
}

function since(zero: number, { arrivedMs, decidedMs, executedMs, endMs }: BatchTimes): BatchTimes {
  return {
    arrivedMs: rounded(arrivedMs - zero),
    decidedMs: decidedMs === null ? null : rounded(decidedMs - zero),
    executedMs: executedMs === null ? null : rounded(executedMs - zero),
    endMs: rounded(endMs - zero),
  }
}

/** Rounds to microseconds, which is the precision of a signer's times. */
function rounded(ms: number): number {
  return Math.round(ms * 1000) / 1000
}
