/**
 * Runs one seeded simulation until all required work is complete or the time limit is reached,
 * checks the invariants against its history, and returns the result.
 */

import { compactMemory } from '../protocol/indexes/indexes.js'
import { convictionsIn } from './convictions.js'
import type { History, Violation } from './history-of-simulated-run.js'
import { findViolations } from './invariant-checkers.js'
import { type LoadResult, measureLoad } from './measure-throughput-and-latency.js'
import { faultFreeLatencyBound, isFaultFree } from './performance-bounds-checker.js'
import { quantile } from './quantile.js'
import { rollbackViolations } from './rollback-checker.js'
import type { Scenario } from './scenario.js'
import { replayCommand } from './scenario-flags.js'
import {
  areEnoughForProgress,
  collectAccusations,
  doClocksAllowProgress,
  historyOf,
  type Run,
  type RunOptions,
  startRun,
} from './set-up-simulation.js'
import type { Costs, World } from './simulated-cluster.js'

export type { RunOptions } from './set-up-simulation.js'

/**
 * The outcome of a run. `unknown` means inconclusive: nothing was committed, or a planned fault
 * never happened.
 */
export type Verdict = 'ok' | 'unsafe' | 'stuck' | 'unknown'

/** Costs per signer: either the mean over all signers or, for each cost, the maximum. */
export type PerSigner = Costs

/** The result of a run. */
export interface RunResult {
  seed: number
  n: number
  runs: 1
  verdict: Verdict
  /** Whether all safety invariants held, or null if the run was inconclusive. */
  safe: boolean | null
  /**
   * Whether all transactions were executed in time. Null if the run was inconclusive, or if too few
   * honest signers were running to require progress.
   */
  live: boolean | null
  violations: Violation[]
  /** The reasons why the run is inconclusive, if it is. */
  unknown: string[]
  /** The command that replays the run. */
  command: string
  /**
   * The number of executed batches: in total, on the fast path, on the slow path, and by recovery.
   */
  batches: { executed: number; fast: number; slow: number; recovered: number }
  /** The fraction of executed batches that were decided on the fast path, without phase 3. */
  fastShare: number
  /** Throughput and latency under load, or null if the scenario has no `load`. */
  load: LoadResult | null
  /**
   * The latency from submission to execution at the receiving signer: the median in message hops
   * and in milliseconds, the 95th percentile, and the maximum.
   */
  latency: { hops: number; ms: number; p95Ms: number; maxMs: number }
  perSigner: PerSigner
  busiest: PerSigner
  faults: readonly string[]
  lost: number
  suspicions: number
  /** The signers that evidence proves faulty, with the kinds of that evidence. */
  convicted: { signer: number; kinds: string[] }[]
  /** The duration of the run in virtual milliseconds. */
  virtualMs: number
  /** The number of scheduled actions, as a measure of the run's size. */
  actions: number
}

/** What a command says beside the costs of a run with the synchrony guard. */
export const GUARD_START_NOTE =
  'These counts include the signers’ start: with the guard, a signer asks all others about each certificate until it has caught up. For a running cluster, see docs/reference/large-clusters.md.'

/** How long a run continues after all work is complete, so that late messages are also tested. */
const SETTLE_MS = 100
/** How long a run continues after its last fault if too few honest signers remain for progress. */
const MAX_MS_WITHOUT_QUORUM = 20_000

/** Runs a scenario with the compact in-memory structures that real nodes use, to test them too. */
export function simulate(scenario: Scenario, options: RunOptions = {}): RunResult {
  return simulateWithPlainMemory(scenario, { memory: compactMemory, ...options })
}

/**
 * Runs a scenario. The same scenario and options give the same result and the same trace, byte for
 * byte. Throws `BAD_INPUT` if the scenario is invalid.
 */
export function simulateWithPlainMemory(scenario: Scenario, options: RunOptions = {}): RunResult {
  const run = startRun(scenario, options)
  const { world, crypto, manifest, faults, byzantineSigners, group, overMs } = run
  const limitMs = isProgressRequired(run) ? scenario.limitMs : Math.min(scenario.limitMs, MAX_MS_WITHOUT_QUORUM)
  let bug = runUntilDone(world, overMs + limitMs)
  const virtualMs = world.timeline.now
  if (isProgressRequired(run)) bug ??= runUntilIdle(run, virtualMs + limitMs)
  const history = historyOf(run)
  history.isFaultFree =
    isFaultFree(run.scenario) && byzantineSigners.size === 0 && manifest.deltaMs === 0 && options.wrap === undefined
  history.faultFreeLatencyMs =
    group.isConfined && isFaultFree({ ...run.scenario, liars: 0 }) && options.wrap === undefined
      ? faultFreeLatencyBound(scenario, manifest)
      : null
  if (bug === undefined) settle(world, options.settleMs ?? SETTLE_MS)
  history.accusations = collectAccusations(run)
  options.history?.(history)
  const violations: Violation[] = [
    ...(bug === undefined ? [] : [{ id: 'BUG' as const, text: bug }]),
    ...findViolations(history),
    ...rollbackViolations(run, options),
  ]
  return {
    ...resultOf(scenario, world, violations, history, faults.length, virtualMs),
    command: replayCommand(scenario, crypto.bls.name),
  }
}

/** Whether enough honest signers are running at the end for liveness (invariant L1) to apply. */
function isProgressRequired(run: Run): boolean {
  const { faults, byzantineSigners, manifest, scenario } = run
  if (!doClocksAllowProgress(run, manifest)) return false
  const gone = new Set(byzantineSigners)
  for (const fault of faults)
    if (fault.type === 'crash' && fault.signer < manifest.n && fault.backAfterMs === null) gone.add(fault.signer)
  return areEnoughForProgress(manifest.n - gone.size, manifest, scenario)
}

/**
 * Advances the simulation until all work is complete or `deadlineMs` is reached. Returns a
 * description of the error if a signer throws one.
 */
function runUntilDone(world: World, deadlineMs: number, earliestMs = 0): string | undefined {
  const { timeline } = world
  let seen = -1
  try {
    for (;;) {
      if (world.progress !== seen && timeline.nextAt >= earliestMs) {
        seen = world.progress
        if (world.remainingFaults === 0 && world.isDone && (world.results?.finish() ?? true)) return undefined
      }
      if (timeline.nextAt > deadlineMs || !timeline.step()) return undefined
    }
  } catch (error) {
    return `at ${timeline.now} ms: ${error instanceof Error ? (error.stack ?? error.message).split('\n').slice(0, 4).join(' ') : String(error)}`
  }
}

/**
 * Continues a completed run with fair order until the signers have stopped relaying transactions
 * and requesting reports, which they do only when their arrival pools are empty. Returns a
 * description of the error if a signer throws one.
 */
function runUntilIdle({ world, manifest }: Run, deadlineMs: number): string | undefined {
  const history = world.arrivalRecorder?.history
  // A signer with an unexecuted transaction relays it again after each hop timeout.
  const silenceMs = 1.25 * manifest.timing.hopTimeoutMs
  while (history && world.isDone && world.timeline.nextAt < history.lastRequestAt + silenceMs) {
    history.isIdle = history.lastRequestAt < deadlineMs
    if (!history.isIdle) break
    const bug = runUntilDone(world, deadlineMs + 2 * silenceMs, history.lastRequestAt + silenceMs)
    if (bug !== undefined) return bug
  }
  return undefined
}

function settle({ timeline }: World, ms: number): void {
  const until = timeline.now + ms
  while (timeline.nextAt <= until) timeline.step()
}

function resultOf(
  scenario: Scenario,
  world: World,
  violations: Violation[],
  history: History,
  planned: number,
  virtualMs: number,
): Omit<RunResult, 'command'> {
  const executed = new Map(
    history.signers.flatMap((signer) =>
      signer.executed.map((execution) => [execution.batchId, execution.certificate] as const),
    ),
  )
  const fast = [...executed.values()].filter((certificate) => certificate.type === 'fast').length
  const recovered = [...executed.values()].filter(
    (certificate) => certificate.type === 'slow' && certificate.ballot > 0,
  ).length
  const begun = world.fired.length - world.faultInjector.ended
  const unknown = [
    ...(executed.size === 0 ? ['nothing was committed'] : []),
    ...(begun < planned ? [`${planned - begun} planned faults did not happen`] : []),
    ...(scenario.loss > 0 && world.lost === 0 ? ['no message was lost'] : []),
    ...(scenario.snapshotEvery > 0 && world.hosts.every(({ prunings }) => prunings === 0)
      ? ['nothing was pruned']
      : []),
    ...(scenario.snapshotEvery > 0 &&
    scenario.renews > 0 &&
    world.hosts.every(({ discardedCount: forgotten }) => forgotten === 0)
      ? ['nothing was garbage-collected']
      : []),
  ]
  const isUnsafe = violations.some(({ id }) => id !== 'L1' && id !== 'L2')
  const isStuck = violations.some(({ id }) => id === 'L1' || id === 'L2')
  const verdict: Verdict = isUnsafe ? 'unsafe' : isStuck ? 'stuck' : unknown.length > 0 ? 'unknown' : 'ok'
  const latencies = [...history.transactions.values()].flatMap(({ submittedAt, acknowledgedAt }) =>
    acknowledgedAt === undefined ? [] : [acknowledgedAt - submittedAt],
  )
  const { perSigner, busiest } = costsOf(world.costs.slice(0, scenario.n))
  return {
    seed: scenario.seed,
    n: scenario.n,
    runs: 1,
    verdict,
    safe: isUnsafe ? false : unknown.length > 0 ? null : true,
    live: isStuck ? false : unknown.length > 0 || !history.isProgressRequired ? null : true,
    violations,
    unknown,
    batches: { executed: executed.size, fast, slow: executed.size - fast - recovered, recovered },
    fastShare: executed.size === 0 ? 0 : fast / executed.size,
    load: scenario.load > 0 ? measureLoad(scenario, history.transactions.values(), busiest) : null,
    latency: {
      hops: quantile([...world.hopsOf.values()], 0.5),
      ms: quantile(latencies, 0.5),
      p95Ms: quantile(latencies, 0.95),
      maxMs: quantile(latencies, 1),
    },
    perSigner,
    busiest,
    faults: world.fired,
    lost: world.lost,
    suspicions: world.suspicions,
    convicted: convictionsIn(history),
    virtualMs,
    actions: world.timeline.planned,
  }
}

function costsOf(costs: readonly Costs[]): { perSigner: PerSigner; busiest: PerSigner } {
  const of = (combine: (values: number[]) => number): PerSigner => ({
    messages: combine(costs.map((cost) => cost.messages)),
    bytes: combine(costs.map((cost) => cost.bytes)),
    workMs: combine(costs.map((cost) => cost.workMs)),
    signatures: combine(costs.map((cost) => cost.signatures)),
    verifications: combine(costs.map((cost) => cost.verifications)),
    pairings: combine(costs.map((cost) => cost.pairings)),
    linkSignatures: combine(costs.map((cost) => cost.linkSignatures)),
    linkVerifications: combine(costs.map((cost) => cost.linkVerifications)),
  })
  return {
    perSigner: of((values) => values.reduce((sum, value) => sum + value, 0) / Math.max(1, values.length)),
    busiest: of((values) => values.reduce((highest, value) => Math.max(highest, value), 0)),
  }
}
