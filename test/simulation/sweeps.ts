/** Defines the large simulator sweeps: the run of each seed, and what a run must reach to count. */
import { promisedPairsOf } from '../../src/lib/simulator/fair-order-checker.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { isFence } from '../../src/lib/simulator/reference-ordering.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { colludingPlanOf, colludingSweep } from './core/colluding-sweep.js'
import { simulateGeneral, simulateStaying } from './core/core-cluster.js'
import { coreSweep, type SweepPlan, sweepOfSizes } from './core/core-sweep.js'
import { fairOrderRun } from './core/fair-order-scenarios.js'
import { generalVariationOf, PREPARED_EVERY } from './core/focus.js'
import { orderingScenario } from './core/ordering-scenarios.js'
import { reconfigurationRun } from './core/reconfiguration-scenarios.js'
import { resultRun } from './core/result-scenarios.js'
import { type StayingPlan, stayingPlanOf, stayingVariationOf } from './core/staying-course.js'
import { timeRun } from './core/time-scenarios.js'
import type { Variation } from './core/variation.js'
import { drawsOneThird, LARGE_SIZES, MEDIUM_SIZES, ONE_THIRD_SIZES } from './one-third.js'
import { replicaSweep } from './replicas/run.js'
import { timerSweep } from './replicas/timer-sweep.js'
import { MUTATING, type Sweep } from './sweep-runner.js'

function executedBatches({ signers }: History): Set<string> {
  return new Set(signers.flatMap(({ executed }) => executed.map(({ batchId }) => batchId)))
}

function hasUntimelyBatch({ signers }: History): boolean {
  return signers.some(({ executed }) => executed.some(({ value }) => value.untimely))
}

function orderingSweep(bound: Parameters<typeof orderingScenario>[0], description: string): Sweep & SweepPlan {
  return coreSweep({
    description,
    runOf: (seed, isOneThird, size) => ({ scenario: orderingScenario(bound, seed, isOneThird, size), rules: {} }),
    goal: 'executed batches',
    evaluate: (_, history) => ({ count: executedBatches(history).size }),
  })
}

const reconfiguration: SweepPlan = {
  description: 'Reconfigurations with faults and Byzantine signers',
  runOf: reconfigurationRun,
  goal: 'reconfigurations',
  evaluate({ scenario, rules }, history) {
    const { batches, sizes } = history
    const executed = executedBatches(history)
    const abandoned = [...batches].filter(([batchId, { epoch }]) => sizes.has(epoch + 1) && !executed.has(batchId))
    return {
      count: sizes.size - 1,
      traits: {
        'an eviction': scenario.evicts > 0,
        'an admission': scenario.admits > 0,
        'a replacement': scenario.replaces > 0,
        'a garbage-collection epoch': scenario.renews > 0,
        'both versions': scenario.reconfigurationVersion === 'mixed',
        'no pause before a reconfiguration': !rules.pauses,
        'competing fences in one epoch': abandoned.some(([, { keys }]) => isFence(keys)),
        'batches left behind a reconfiguration': abandoned.some(([, { keys }]) => !keys.includes('musig:epoch')),
      },
    }
  },
}

const time: SweepPlan = {
  description: 'A time bound with wrong clocks and false timestamps',
  runOf: timeRun,
  goal: 'executed batches',
  evaluate: (_, history) => ({
    count: executedBatches(history).size,
    traits: { 'an untimely batch': hasUntimelyBatch(history) },
  }),
}

const fairOrder: SweepPlan = {
  description: 'Fair order with faults and attacks on the arrival reports',
  runOf: fairOrderRun,
  goal: 'promised pairs',
  evaluate(_, history) {
    const { batches, byzantineSigners } = history
    const pairs = promisedPairsOf(history)
    const roots = [...executedBatches(history)].map((batchId) => batches.get(batchId)?.initiator ?? -1)
    return {
      count: pairs.length,
      traits: {
        'a promised pair that was in flight together': pairs.some(({ isRace }) => isRace),
        'a batch of a Byzantine root signer': roots.some((root) => byzantineSigners.has(root)),
      },
    }
  },
}

const results: SweepPlan = {
  description: 'Result certificates with faults and false results',
  runOf: resultRun,
  goal: 'verified proofs',
  evaluate: (_, history) => ({
    count: history.results?.proofs ?? 0,
    traits: { 'an untimely batch': hasUntimelyBatch(history) },
  }),
}

/** Returns the settings from which the sweep `general` has taken a scenario. */
function generalVariationFor(scenario: Scenario): Variation {
  const isOneThird = scenario.tolerance === '1/3'
  const size = isOneThird && !ONE_THIRD_SIZES.includes(scenario.n) ? scenario.n : undefined
  return { ...generalVariationOf(scenario.seed, isOneThird, size), scenario }
}

const general: SweepPlan = {
  description: 'Varied features and thresholds, an adversarial scheduler, and only a quorum healed',
  runOf: (seed, isOneThird = drawsOneThird(seed), size) => ({
    scenario: generalVariationOf(seed, isOneThird, size).scenario,
    rules: {},
  }),
  simulate: (scenario, options) => simulateGeneral(generalVariationFor(scenario), options),
  goal: 'executed batches',
  evaluate({ scenario }, history) {
    const { hasPacer = false, hasPreparer = false, moves } = generalVariationFor(scenario)
    return {
      count: executedBatches(history).size,
      traits: {
        'an attacker that plays with time': scenario.liars > 0 && hasPacer,
        'an attacker that prepares': hasPreparer,
        [MUTATING]: scenario.liars > 0 && moves.hasMutations,
      },
    }
  },
}

/** A test passes `planOf` to repeat a run with stored settings. */
export function stayingSweep(planOf: (seed: number) => StayingPlan = stayingPlanOf): Sweep {
  return coreSweep({
    description: 'Attackers that stay, with a deadline for a write and for their replacement',
    runOf: (seed) => ({ scenario: stayingVariationOf(seed, planOf(seed)).scenario, rules: {} }),
    needsSmallClusterRules: (seed) => planOf(seed).isMeasured === true,
    simulate: (scenario, options) => simulateStaying(scenario, options, planOf(scenario.seed)),
    goal: 'executed batches',
    evaluate({ scenario }, history) {
      const plan = planOf(scenario.seed)
      const { n, jammedType, isMeasured = false, hasStock = false, isCostly = false, hasMutations = false } = plan
      const isSlow = plan.slowStepMs !== undefined
      return {
        count: executedBatches(history).size,
        traits: {
          [`${n} signers`]: true,
          'an unknown attack': jammedType !== undefined,
          'a floor on the throughput': isMeasured,
          'a floor with hops under 10 ms': plan.hopMs < 10,
          'slow root signers': isSlow,
          'false logs': plan.hiding === 'false logs',
          'withheld certificates': plan.hiding === 'withheld certificates',
          'early aggregates': plan.earlyAggregates !== undefined,
          'private batches': hasStock && !isSlow,
          'costly batches': isCostly && !isSlow,
          'an operator’s order': plan.orderAfterMs !== undefined && !isSlow,
          [MUTATING]: hasMutations && !isSlow,
        },
      }
    },
  })
}

const crashes = orderingSweep('none', 'Crashes, state loss and network faults')
const byzantine = orderingSweep('async', 'f_a Byzantine signers in any network')

/** The cheaper runs are drawn more often. */
const PLANS_OF_ANY_SIZE = [
  crashes,
  crashes,
  byzantine,
  byzantine,
  byzantine,
  byzantine,
  reconfiguration,
  time,
  results,
  general,
]

/** All sweeps, by the name that `npm run sweep` takes. */
export const SWEEPS: Readonly<Record<string, Sweep>> = {
  crashes,
  byzantine,
  guard: orderingSweep('sync', 'f_s faulty signers with the synchrony guard'),
  reconfiguration: coreSweep(reconfiguration),
  time: coreSweep(time),
  'fair-order': coreSweep(fairOrder),
  results: coreSweep(results),
  general: coreSweep(general),
  medium: sweepOfSizes(MEDIUM_SIZES, [...PLANS_OF_ANY_SIZE, fairOrder]),
  large: sweepOfSizes(LARGE_SIZES, PLANS_OF_ANY_SIZE),
  prepared: {
    description: 'Only the runs of the general sweep in which the attackers prepare, and then leave',
    goal: general.goal,
    run: (index, options) =>
      coreSweep(general).run(PREPARED_EVERY * index, { ...options, ...(index % 2 === 0 && { isOneThird: true }) }),
  },
  staying: stayingSweep(),
  colluding: colludingSweep((seed) => colludingPlanOf(seed, [4, 7, 10, 10, 10, 10])),
  'colluding-large': colludingSweep((seed) => colludingPlanOf(seed, [31])),
  replicas: replicaSweep,
  timers: timerSweep,
}
