/**
 * The sweep `colluding`. It checks how long f colluders with a chain of private batches can hold up a
 * write, also among more signers than the backstop covers (protocol/shares.md, *The window*).
 */
import { present } from '../../../src/lib/base/errors.js'
import { ChainDealers, type DealingPlan } from '../attackers/chain-dealers.js'
import { Forger } from '../attackers/forger.js'
import { ATTACKED_KEY } from '../attackers/stayer.js'
import { Dice } from '../dice.js'
import type { Sweep } from '../sweep-runner.js'
import { type Cluster, honestHosts, type Script, spawn, until } from './cluster.js'
import { simulateCourse } from './core-cluster.js'
import { coreSweep } from './core-sweep.js'
import { Monitor } from './monitor.js'
import type { Scheduler } from './scheduler.js'
import { stayingVariationOf } from './staying-course.js'
import type { Variation } from './variation.js'

const HOP_MS = 5
/** The deadline of a write, by the number of signers. */
const BOUNDS_MS: Readonly<Record<number, number>> = { 4: 30_000, 7: 30_000, 10: 30_000, 31: 600_000 }

export interface ColludingPlan extends DealingPlan {
  n: number
}

function colludingPlanOf(seed: number): ColludingPlan {
  const dice = new Dice(`colluding/${seed}`)
  const n = dice.pick([4, 7, 10, 10, 10, 31])
  const faults = Math.floor((n - 1) / 3)
  const hidesNumbers = dice.chance(0.4)
  return {
    n,
    copies: dice.pick([1, 1 + dice.upTo(faults - 1)]),
    stock: hidesNumbers ? 15 : dice.pick([8, 8, 12, 108]),
    decoys: dice.pick([0, 0, 2, 8]),
    hidesNumbers,
    renews: dice.chance(0.5),
  }
}

function variationFor(seed: number, { n }: ColludingPlan): Variation {
  return stayingVariationOf(seed, { n, hopMs: HOP_MS, distanceMs: 0, isMeasured: true })
}

function* colludingCourse(cluster: Cluster, seed: number, plan: ColludingPlan, scheduler: Scheduler): Script {
  const dice = new Dice(`course/${seed}`)
  const forger = new Forger(cluster, cluster.manifest, dice)
  const dealers = new ChainDealers(forger, plan)
  const boundMs = present(BOUNDS_MS[plan.n], 'a bound')
  for (const observer of [new Monitor(cluster), forger, dealers]) cluster.observers.add(observer)
  cluster.avoidByzantineSigners()
  scheduler.lateMs = HOP_MS
  scheduler.heal()
  // The attack may begin in any second of a turn.
  yield 2000 + dice.upTo(15_000)
  scheduler.areAttackersSilent = true
  yield* dealers.begin()
  if (plan.renews) spawn(cluster, dealers.renew())
  cluster.submit(dice.pick(honestHosts(cluster)), [ATTACKED_KEY])
  yield* until(() => cluster.pending().length === 0, boundMs, 200)
  for (const text of cluster.pending()) cluster.report({ id: 'L1', text: `after ${boundMs / 1000} s, ${text}` })
}

/** A test passes `planOf` to repeat a run with stored settings. */
export function colludingSweep(planOf: (seed: number) => ColludingPlan = colludingPlanOf): Sweep {
  return coreSweep({
    description: 'Colluders that deal chains of private batches, with a deadline for a write',
    goal: 'executed batches',
    runOf: (seed) => ({ scenario: variationFor(seed, planOf(seed)).scenario, rules: {} }),
    needsSmallClusterRules: () => true,
    simulate(scenario, options) {
      const { seed } = scenario
      const plan = planOf(seed)
      const variation = { ...variationFor(seed, plan), scenario }
      return simulateCourse(
        (cluster, _, scheduler) => colludingCourse(cluster, seed, plan, scheduler),
        variation,
        options,
      )
    },
    evaluate({ scenario }, { signers }) {
      const { n, hidesNumbers, renews } = planOf(scenario.seed)
      return {
        count: Math.max(...signers.map(({ executed }) => executed.length)),
        traits: { [`${n} signers`]: true, 'hidden numbers': hidesNumbers, 'a renewed stock': renews },
      }
    },
  })
}
