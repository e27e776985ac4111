/** The package's entry point to the simulator. */
import { shorten } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import type { Violation } from './history-of-simulated-run.js'
import { USER_SCENARIO } from './scenario.js'
import type { Scenario } from './settings.js'
import { simulateWithPlainMemory } from './simulate.js'

/** The result of a simulated run: the stable subset of the output of `musig sim run --json`. */
export interface SimulationResult {
  /**
   * `unsafe` and `stuck` report a violation of safety and of liveness. `unknown` means
   * inconclusive: nothing was committed, or a planned fault never happened.
   */
  verdict: 'ok' | 'unsafe' | 'stuck' | 'unknown'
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
  /**
   * The number of executed batches: in total, on the fast path, on the slow path, and by recovery
   * in a later ballot.
   */
  batches: { executed: number; fast: number; slow: number; recovered: number }
  /** The fraction of executed batches that were decided on the fast path, without phase 3. */
  fastShare: number
  /**
   * The latency from submission to execution at the receiving signer: the median in message hops
   * and in milliseconds, the 95th percentile (`p95Ms`), and the maximum (`maxMs`).
   */
  latency: { hops: number; ms: number; p95Ms: number; maxMs: number }
  /** Descriptions of the injected faults, in the order in which they started and ended. */
  faults: readonly string[]
  /** The duration of the run in virtual milliseconds. */
  virtualMs: number
  /** The `musig` command that replays the run. */
  command: string
}

/**
 * Simulates a whole cluster with a virtual network, disks and clocks, and checks the protocol's
 * invariants. The same settings and seed give the same result, byte for byte. The default is seven
 * signers without faults. The simulator uses fast, insecure signatures. Throws `BAD_INPUT` with the
 * name of an invalid setting.
 *
 * @example
 * const { verdict, latency } = simulate({ n: 7, seed: 3, txs: 20, restarts: 1, loss: 0.05 })
 */
export function simulate(settings: Partial<Scenario> = {}): SimulationResult {
  const unknown = Object.keys(settings).find((name) => !Object.hasOwn(USER_SCENARIO, name))
  if (unknown !== undefined) throw new MusigError('BAD_INPUT', `“${shorten(unknown)}” is not a setting of a scenario`)
  const given = Object.entries(settings).filter(([, value]) => value !== undefined)
  return simulateWithPlainMemory({ ...USER_SCENARIO, ...Object.fromEntries(given) })
}
