/**
 * Builds the play page's grid of logs, which has a row for each signer, and counts which of two
 * conflicting batches the signers received first.
 */
import { getOrAdd } from '../../base/collections.js'
import { conflictsWith } from '../../protocol/model/dependency-keys.js'
import type { Session } from './interactive-session.js'

/** With more nodes than this, nodes with equal rows share one. */
const MAX_ROWS = 9
/** The arrival orders are shown only while none is longer than this. */
const MAX_RECEIVED = 4
/** Tallies are shown for the pairs among this many of the latest batches. */
const MAX_TALLIED = 3

/** One row of the grid. The row of a Byzantine signer is empty, because its logs mean nothing. */
export interface LogRow {
  readonly signers: readonly number[]
  readonly isByzantine: boolean
  /** The batches in arrival order. With fair order, the transactions. */
  readonly received: readonly string[]
  /** The executed batches of each key, sorted by key. Skipped duplicates are left out. */
  readonly logs: readonly (readonly [key: string, batches: readonly string[]])[]
}

/** How many honest signers voted that each of two batches came first, the larger count first. */
export interface PairTally {
  readonly names: readonly [string, string]
  readonly counts: readonly [number, number]
  /** `open` means that the votes that are not counted here could still complete a fast quorum. */
  readonly verdict: 'quorum' | 'no quorum' | 'open'
  /** Whether the pair was executed in the order that the minority saw. */
  readonly isOverruled: boolean
}

export function buildLogRows({ run, watcher: { names }, byzantineSigners }: Session): LogRow[] {
  const { recorder, arrivalRecorder, hosts } = run.world
  const nodes = recorder.signers.filter(({ signer }) => hosts[signer]?.incarnation !== 0)
  const received = nodes.map(({ signer, arrivals }) =>
    arrivalRecorder
      ? [...(arrivalRecorder.history.signers.get(signer)?.receivedMs.keys() ?? [])].map((id) => names.transaction(id))
      : arrivals.map((id) => names.batch(id)),
  )
  const showsArrivals = received.every(({ length }) => length <= MAX_RECEIVED)
  const rows = new Map<string | number, LogRow & { signers: number[] }>()
  nodes.forEach(({ signer, executed }, i) => {
    const isByzantine = byzantineSigners.has(signer)
    const logs = new Map<string, string[]>()
    for (const { batchId } of executed.filter(({ applied }) => applied.length > 0 && !isByzantine))
      for (const key of recorder.batches.get(batchId)?.keys ?? [])
        getOrAdd(logs, key, () => []).push(names.batch(batchId))
    const row = {
      isByzantine,
      received: showsArrivals && !isByzantine ? (received[i] ?? []) : [],
      logs: [...logs].sort(([a], [b]) => (a < b ? -1 : 1)),
    }
    const group = nodes.length > MAX_ROWS ? JSON.stringify(row) : signer
    getOrAdd(rows, group, () => ({ ...row, signers: [] })).signers.push(signer)
  })
  return [...rows.values()]
}

/** Returns the tallies of the latest conflicting batches, with the largest majority first. */
export function buildTallies({ run, watcher, byzantineSigners }: Session): PairTally[] {
  const { n, fastQuorum } = run.manifest
  const { signers, batches } = run.world.recorder
  const honest = signers.filter(({ signer }) => signer < n && !byzantineSigners.has(signer))
  const isFirst = (ids: readonly string[], a: string, b: string) => ids.find((id) => id === a || id === b) === a
  const count = (a: string, b: string) =>
    honest.filter(({ arrivals, votes }) => isFirst(arrivals, a, b) && votes.some(({ batchId }) => batchId === a)).length
  const latest = [...batches].slice(-MAX_TALLIED)
  const pairs = latest.flatMap(([a, one], i) =>
    latest
      .slice(i + 1)
      .filter(([, other]) => conflictsWith(one.keys)(other.keys) && one.transactions[0] !== other.transactions[0])
      .map(([b]) => (count(a, b) >= count(b, a) ? ([a, b] as const) : ([b, a] as const))),
  )
  const order = honest[0]?.executed.map(({ batchId }) => batchId) ?? []
  return pairs
    .map(([a, b]): PairTally => {
      const [most, fewest] = [count(a, b), count(b, a)]
      return {
        names: [watcher.names.batch(a), watcher.names.batch(b)],
        counts: [most, fewest],
        verdict: most >= fastQuorum ? 'quorum' : n - fewest < fastQuorum ? 'no quorum' : 'open',
        isOverruled: most > fewest && isFirst(order, b, a),
      }
    })
    .sort((x, y) => y.counts[0] - x.counts[0])
}
