/**
 * Crashes at every record and every send of every signer around a reconfiguration, shared by
 * `epoch-crashes.test.ts` and `epoch-crashes.long.test.ts`.
 *
 * A run without a crash records each signer's steps, from the proposal of the reconfiguration until
 * all signers have executed a batch of the next epoch. Each step then gets its own run, which is
 * identical up to that point. In addition to the checkers' invariants, no signer may lack an
 * acknowledged transaction.
 */
import { setImmediate } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { isReconfiguration } from '../../src/lib/protocol/model/dependency-keys.js'
import type { TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import { planReconfigurations } from '../../src/lib/simulator/simulated-reconfigurations.js'

/**
 * A crash point: the `release`-th of a signer's records and sends. A message at that point is not
 * sent; a record is either durable or lost.
 */
export interface Point {
  signer: number
  release: number
  losesRecord: boolean
}

/**
 * A crash point with the signer's role in the reconfiguration (its position in the tree, leaving or
 * joining) and the interrupted action.
 */
interface NamedPoint extends Point {
  role: 'proposer' | 'inner' | 'leaf' | 'evicted' | 'admitted'
  what: string
}

/**
 * A signer restarts either during the reconfiguration or after the others have moved on without it.
 */
export const RETURNS_MS = [30, 3000]

/** One reconfiguration under load, with batches before and after it. */
export function changing(type: 'evict' | 'admit', deltaMs: number, seed: number): Scenario {
  const change = type === 'evict' ? { evicts: 1 } : { admits: 1 }
  return {
    ...DEFAULT_SCENARIO,
    ...change,
    n: 5,
    txs: 14,
    windowMs: 300,
    contention: 0.7,
    hotKeys: 2,
    deltaMs,
    seed,
    limitMs: 120_000,
  }
}

/** Observations that are collected during a run. */
class Watched {
  readonly releases: { at: number; signer: number; release: number; what: string; isRecord: boolean }[] = []
  readonly #counts = new Map<number, number>()
  /** When the reconfiguration was first submitted, and to which signer. */
  change: { at: number; proposer: number } | undefined
  /** The signers that forwarded the reconfiguration in its tree. */
  readonly passers = new Set<number>()

  see({ at, signer, what, data }: TraceLine): void {
    if (signer === null) return
    const {
      type = '',
      batch,
      requests = [],
    } = data as { type?: string; batch?: { keys: string[] }; requests?: { transaction: { deps: string[] } }[] }
    if (requests.some(({ transaction }) => isReconfiguration(transaction.deps)))
      this.change ??= { at, proposer: signer }
    if (what !== 'durable' && what !== 'send') return
    if (type === 'propose' && isReconfiguration(batch?.keys ?? [])) this.passers.add(signer)
    const release = (this.#counts.get(signer) ?? 0) + 1
    this.#counts.set(signer, release)
    this.releases.push({ at, signer, release, what: type, isRecord: what === 'durable' })
  }
}

/** All crash points of a scenario with one reconfiguration. */
export function pointsOf(scenario: Scenario): NamedPoint[] {
  const watched = new Watched()
  const { result, history } = run(scenario, { trace: (line) => watched.see(line) })
  const { change, passers, releases } = watched
  assert.is(result.verdict, 'ok', result.command)
  if (!change) throw new Error(`nobody changes the signers: ${result.command}`)
  const evicted = evictedIn(scenario)
  const isNext = ({ batchId }: { batchId: string }) => history.batches.get(batchId)?.epoch === 1
  const firsts = history.signers.flatMap(({ signer, executed }) =>
    signer === evicted ? [] : [executed.find(isNext)?.at ?? 0],
  )
  const until = Math.max(...firsts)
  assert.ok(until > change.at && history.sizes.size === 2, `one change, and something behind it: ${result.command}`)
  const roleOf = (signer: number): NamedPoint['role'] => {
    if (signer >= scenario.n) return 'admitted'
    if (signer === evicted) return 'evicted'
    if (signer === change.proposer) return 'proposer'
    return passers.has(signer) ? 'inner' : 'leaf'
  }
  return releases
    .filter(({ at }) => at >= change.at && at <= until)
    .flatMap(({ signer, release, what, isRecord }) => {
      const point = { signer, release, what, role: roleOf(signer) }
      return (isRecord ? [true, false] : [false]).map((losesRecord) => ({ ...point, losesRecord }))
    })
}

/**
 * The violations in a run in which a signer crashes at a point; empty if there are none. A run that
 * never reaches the point is inconclusive and does not pass.
 */
export function faultsAt(scenario: Scenario, { signer, release, losesRecord }: Point, backAfterMs: number): string[] {
  const atMs = Number.POSITIVE_INFINITY
  const { result, history } = run(scenario, {
    faults: [{ type: 'crash', signer, atRelease: release, atMs, backAfterMs, losesRecord }],
  })
  const { verdict, violations, unknown } = result
  return [
    ...violations.map(({ id, text }) => `${id} ${text}`),
    ...unknown,
    ...lostIn(history, evictedIn(scenario)),
    ...(verdict === 'ok' ? [] : [verdict]),
  ]
}

/**
 * Runs a scenario with a crash at each of these points, and prints their number. A failure lists
 * the failing points as arguments for `faultsAt`.
 */
export async function crashAtEach(
  scenario: Scenario,
  crashes: readonly [point: NamedPoint, backAfterMs: number][],
): Promise<void> {
  const counts = new Map<string, number>()
  const broken: string[] = []
  for (const [point, backAfterMs] of crashes) {
    counts.set(point.role, (counts.get(point.role) ?? 0) + 1)
    const faults = faultsAt(scenario, point, backAfterMs)
    if (faults.length > 0)
      broken.push(`${JSON.stringify(point)}, back after ${backAfterMs} ms: ${faults.slice(0, 3).join('; ')}`)
    // The weak references to a run's batches keep them in memory until the event loop turns.
    await setImmediate()
  }
  console.log([...counts].map(([role, count]) => `${role} ${count}`).join(', '))
  assert.equal(broken, [], `seed ${scenario.seed}`)
}

/**
 * The acknowledged transactions that some remaining signer lacks. No signer is Byzantine here, so
 * no acknowledgement may be rolled back.
 */
function lostIn({ signers, transactions }: History, evicted: number | undefined): string[] {
  const told = [...transactions.values()].filter(({ acknowledgedAt }) => acknowledgedAt !== undefined)
  return signers.flatMap(({ signer, executed }) => {
    const applied = new Set(executed.flatMap((execution) => execution.applied))
    const missing = signer === evicted ? [] : told.filter(({ txId }) => !applied.has(txId))
    return missing.map(({ txId }) => `transaction ${txId.slice(0, 8)} was acknowledged, and signer ${signer} lacks it`)
  })
}

/** The signer that a scenario evicts, if any. */
function evictedIn(scenario: Scenario): number | undefined {
  return planReconfigurations(scenario, new SeededRandom(`changes/${scenario.seed}`)).find(
    ({ type }) => type === 'evict',
  )?.host
}

function run(scenario: Scenario, options: RunOptions): { result: RunResult; history: History } {
  const seen: History[] = []
  const result = simulate(scenario, { ...options, countBytes: false, history: (history) => seen.push(history) })
  const [history] = seen
  assert.ok(history)
  return { result, history: history as History }
}
