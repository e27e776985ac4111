/**
 * Supports sweeps, which run the simulator with many seeds. Derives a mix of faults from each seed,
 * and aggregates the results of the runs.
 */
import { SeededRandom } from '../base/prng.js'
import type { Violation } from './history-of-simulated-run.js'
import { quantile } from './quantile.js'
import type { Scenario } from './scenario.js'
import type { RunResult, Verdict } from './simulate.js'

/** The settings from which the scenarios of a sweep are derived. */
export interface SweepOptions {
  base: Scenario
  /** The maximum number of signers that crash permanently in one run. */
  crashes: number
}

/**
 * Returns the scenario for one seed of a sweep. The seed determines delays, contention and faults,
 * and `base` supplies all other settings.
 */
export function scenarioForSeed({ base, crashes }: SweepOptions, seed: number): Scenario {
  const random = new SeededRandom(`sweep/${seed}`)
  const one = (share: number) => random.fraction() < share
  // Byzantine signers count towards the number of signers that may be down.
  const permanentCrashes = Math.min(Math.max(0, crashes - base.liars), random.upTo(crashes + Math.ceil(crashes / 2)))
  const more = new SeededRandom(`sweep/more/${seed}`)
  const some = (share: number, max: number) => (more.fraction() < share ? 1 + more.upTo(max - 1) : 0)
  const scenario = {
    ...base,
    seed,
    delay: random.pick(['1-10', '5', '2-40', 'exp:8', 'exp:30', 'lognormal:8:1']),
    disk: random.pick(['0', '1', '0-4', 'exp:3']),
    windowMs: random.pick([0, 10, 30, 100, 1000]),
    contention: random.pick([0.5, 0.9, 1]),
    hotKeys: random.pick([1, 1, 2, 3]),
    invalid: one(0.1) ? 0.2 : 0,
    crashes: permanentCrashes,
    restarts: one(0.4) ? random.upTo(Math.min(base.n - permanentCrashes, 4)) : 0,
    loss: base.n > 1 && one(0.25) ? random.pick([0.05, 0.15, 0.3]) : 0,
    duplicate: base.n > 1 && one(0.1) ? 0.1 : 0,
    reorder: one(0.1),
    cuts: base.n > 1 && one(0.2) ? 1 + random.upTo(2) : 0,
    slow: base.n > 1 && one(0.2) ? 1 + random.upTo(2) : 0,
    bytes: one(0.05),
    partitions: base.n > 1 && one(0.25) ? 1 + random.upTo(1) : 0,
    pauses: some(0.2, 2),
    jumps: some(0.15, 3),
    // As many signers may lose their records as may be down, because the others hold all that is
    // needed. No signer loses records if another crashes permanently, because the crashed signer
    // may be the only one that holds the lost statements.
    losses: permanentCrashes === 0 && more.fraction() < 0.2 ? 1 + more.upTo(Math.max(1, crashes) - 1) : 0,
  }
  // No state loss with Byzantine signers, because they could withhold the lost statements
  // (protocol/loss.md, *What is not promised*).
  if (base.liars > 0) scenario.losses = 0
  // More than f_a Byzantine signers are tolerated only while messages between honest signers arrive
  // within Δ. Each signer that crashes or whose clock jumps counts as Byzantine. A process may be
  // suspended only for the part of Δ that network and disk delays leave.
  if (base.liars === 0 || base.deltaMs === 0) return scenario
  const timely = { delay: random.pick(['1-10', '5', '2-20']), disk: random.pick(['0', '1', '0-4']) }
  const down = Math.min(base.liars, some(0.4, 3))
  const restarts = more.upTo(down)
  const good = Math.min(crashes, down - restarts)
  return {
    ...scenario,
    ...timely,
    liars: base.liars - restarts - good,
    crashes: good,
    restarts,
    loss: 0,
    cuts: 0,
    slow: 0,
    partitions: 0,
    pauses: some(0.3, 1),
    pauseMs: Math.floor(base.deltaMs / 3),
    jumps: 0,
  }
}

/** A run that violated an invariant or did not finish. */
export interface Failure {
  seed: number
  verdict: Verdict
  violations: Violation[]
  /** The command that replays the run. */
  command: string
}

/** An inconclusive run, with the reasons why it is inconclusive. */
export interface InconclusiveRun {
  seed: number
  reasons: string[]
  command: string
}

/** The aggregated results of a sweep. `safe` and `live` summarize all runs. */
export interface SweepResult {
  /** The first seed of the sweep. */
  seed: number
  n: number
  runs: number
  verdicts: Record<Verdict, number>
  safe: boolean
  live: boolean
  /** Up to 100 failed runs, those with the smallest seeds. `verdicts` counts all runs. */
  failures: Failure[]
  violations: Violation[]
  /** The inconclusive run with the smallest seed, if any. */
  unknown: InconclusiveRun | null
  batches: { executed: number; fast: number; slow: number; recovered: number }
  fastShare: number
  latency: { hops: number; ms: number; p95Ms: number; maxMs: number }
  perSigner: { messages: number; bytes: number; signatures: number; verifications: number }
  /** The number of fault events (starts and ends) in all runs. */
  faults: number
}

const MAX_KEPT_FAILURES = 100

/** Aggregates the results of the runs of a sweep. */
export class SweepAggregator {
  readonly #n: number
  readonly #first: number
  readonly #verdicts: Record<Verdict, number> = { ok: 0, unsafe: 0, stuck: 0, unknown: 0 }
  readonly #failures: Failure[] = []
  #unknown: InconclusiveRun | null = null
  readonly #batches = { executed: 0, fast: 0, slow: 0, recovered: 0 }
  readonly #latencies: number[] = []
  readonly #hops: number[] = []
  readonly #costs = { messages: 0, bytes: 0, signatures: 0, verifications: 0 }
  #faults = 0
  runs = 0

  constructor(n: number, first: number) {
    this.#n = n
    this.#first = first
  }

  add({ seed, verdict, violations, unknown, command, batches, latency, perSigner, faults }: RunResult): void {
    this.runs++
    this.#verdicts[verdict]++
    if (verdict === 'unsafe' || verdict === 'stuck') this.#fail({ seed, verdict, violations, command })
    if (verdict === 'unknown' && seed < (this.#unknown?.seed ?? Number.POSITIVE_INFINITY))
      this.#unknown = { seed, reasons: unknown, command }
    for (const name of ['executed', 'fast', 'slow', 'recovered'] as const) this.#batches[name] += batches[name]
    for (const name of ['messages', 'bytes', 'signatures', 'verifications'] as const)
      this.#costs[name] += perSigner[name]
    this.#latencies.push(latency.ms)
    this.#hops.push(latency.hops)
    this.#faults += faults.length
  }

  /**
   * Keeps the failures with the smallest seeds, so that the result does not depend on the order in
   * which runs finish.
   */
  #fail(failure: Failure): void {
    this.#failures.push(failure)
    this.#failures.sort((a, b) => a.seed - b.seed)
    this.#failures.length = Math.min(this.#failures.length, MAX_KEPT_FAILURES)
  }

  /** The number of runs that were unsafe or stuck. */
  get failures(): number {
    return this.#verdicts.unsafe + this.#verdicts.stuck
  }

  get result(): SweepResult {
    const { executed, fast } = this.#batches
    // Round the means, because a floating-point sum depends on the order in which the runs finish.
    const mean = (sum: number) => Math.round((sum / Math.max(1, this.runs)) * 1000) / 1000
    return {
      seed: this.#first,
      n: this.#n,
      runs: this.runs,
      verdicts: { ...this.#verdicts },
      safe: this.#verdicts.unsafe === 0 && this.#verdicts.ok > 0,
      live: this.#verdicts.stuck === 0 && this.#verdicts.ok > 0,
      failures: this.#failures,
      violations: this.#failures.flatMap(({ violations }) => violations),
      unknown: this.#unknown,
      batches: { ...this.#batches },
      fastShare: executed === 0 ? 0 : fast / executed,
      latency: {
        hops: quantile(this.#hops, 0.5),
        ms: quantile(this.#latencies, 0.5),
        p95Ms: quantile(this.#latencies, 0.95),
        maxMs: quantile(this.#latencies, 1),
      },
      perSigner: {
        messages: mean(this.#costs.messages),
        bytes: mean(this.#costs.bytes),
        signatures: mean(this.#costs.signatures),
        verifications: mean(this.#costs.verifications),
      },
      faults: this.#faults,
    }
  }
}
