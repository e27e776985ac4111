/** Makes a sweep from scenarios for the simulator of the core. */
import type { Rules } from '../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { History } from '../../../src/lib/simulator/history-of-simulated-run.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { type RunOptions, simulate } from '../../../src/lib/simulator/simulate.js'
import { Dice } from '../dice.js'
import {
  BYZANTINE,
  ONE_THIRD,
  type Outcome,
  PROGRESS_REQUIRED,
  type Sweep,
  type SweepOptions,
} from '../sweep-runner.js'
import { treeTraitsOf, treeVariationOf, withTreeThresholds } from '../tree-variation.js'
import type { SweptRun } from './core-cluster.js'

interface PlannedRun {
  scenario: Scenario
  rules: Partial<Rules>
}

export interface SweepPlan extends Omit<Sweep, 'run'> {
  /** `size` replaces the number of signers of a run with the tolerance 1/3. */
  runOf(seed: number, isOneThird?: boolean, size?: number): PlannedRun
  /** Whether a run checks a promise about small clusters, which the rules of large ones need not keep. */
  needsSmallClusterRules?(seed: number): boolean
  /** Replaces the simulator's `simulate`. */
  simulate?(scenario: Scenario, options: RunOptions): SweptRun
  evaluate(run: PlannedRun, history: History): Pick<Outcome, 'count' | 'traits'>
}

export function coreSweep(plan: SweepPlan): Sweep & SweepPlan {
  return { ...plan, run: (seed, options) => runSeed(plan, seed, options) }
}

/** Makes a sweep that draws one of these plans and sizes for each seed, with the tolerance 1/3. */
export function sweepOfSizes(sizes: readonly number[], plans: readonly SweepPlan[]): Sweep {
  return {
    description: `The tolerance 1/3 with ${Math.min(...sizes)} to ${Math.max(...sizes)} signers`,
    goal: 'reached goals',
    run(seed, options) {
      const dice = new Dice(`sizes/${seed}`)
      const [plan, size] = [dice.pick(plans), dice.pick(sizes)]
      const { count, traits, ...outcome } = runSeed(plan, seed, { ...options, isOneThird: true }, size)
      return { ...outcome, count: Math.min(1, count), traits: { ...traits, [`${size} signers`]: true } }
    },
  }
}

function runSeed(plan: SweepPlan, seed: number, options: SweepOptions, size?: number): Outcome {
  const { priority, without, trace, isOneThird } = options
  const planned = plan.runOf(seed, isOneThird, size)
  const trees = { ...treeVariationOf(seed), ...(plan.needsSmallClusterRules?.(seed) && { thresholds: {} }) }
  const histories: History[] = []
  const { verdict, violations, unknown, faults } = withTreeThresholds(trees, () =>
    (plan.simulate ?? simulate)(
      { ...planned.scenario, priority, ...(trees.isWide && { topology: 'star' }) },
      {
        countBytes: false,
        treeBytes: trees.treeBytes,
        rules: { ...planned.rules, ...(without && { [without]: false }) },
        history: (history) => histories.push(history),
        ...(trace && { trace }),
      },
    ),
  )
  const history = histories[0] as History
  const { count, traits } = plan.evaluate(planned, history)
  const countFaults = (ending: string) => faults.filter((fault) => fault.endsWith(ending)).length
  return {
    verdict,
    count,
    violations: violations.map(({ id, text }) => `${id} ${text}`),
    reasons: unknown,
    traits: {
      ...faultTraitsOf(planned.scenario, history, faults),
      ...treeTraitsOf(trees, planned.scenario.n),
      ...traits,
    },
    totals: {
      transactions: new Set(history.signers.flatMap(({ executed }) => executed.flatMap(({ applied }) => applied))).size,
      epochs: history.sizes.size,
      restarts: countFaults('comes back'),
      'state syncs': countFaults('begins from a snapshot'),
    },
  }
}

/** Returns the traits that describe the size, the faults and the settings of a run. */
function faultTraitsOf(
  scenario: Scenario,
  { isProgressRequired, accusations, sizes, orders }: History,
  faults: readonly string[],
): Record<string, boolean> {
  return {
    'more than 8 signers': scenario.n > 8,
    [ONE_THIRD]: scenario.tolerance === '1/3',
    'the synchrony guard': scenario.deltaMs > 0,
    [BYZANTINE]: scenario.liars > 0,
    'evidence against a Byzantine signer': accusations.length > 0,
    crashes: scenario.crashes + scenario.restarts > 0 || faults.some((fault) => fault.endsWith('is killed')),
    'partitions or cut links': scenario.partitions + scenario.cuts > 0,
    'lost messages': scenario.loss > 0,
    'lost records': scenario.losses > 0,
    'wrong or jumping clocks': scenario.wrongClocks + scenario.jumps > 0,
    'a reconfiguration': sizes.size > 1,
    'a recovery ballot': orders.some(({ ballot }) => ballot > 0),
    pruning: scenario.snapshotEvery > 0,
    retention: scenario.retentionSeconds > 0,
    'state sync': faults.some((fault) => fault.endsWith('begins from a snapshot')),
    'a rollback': faults.some((fault) => fault.endsWith('starts over')),
    'a peer': scenario.peers > 0,
    [PROGRESS_REQUIRED]: isProgressRequired,
  }
}
