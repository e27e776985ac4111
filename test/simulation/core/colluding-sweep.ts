/**
 * The sweeps `colluding` and `colluding-large`. They check how long f colluders with a chain of private batches can hold up a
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
/** The summary rounds the wait of a write up to a multiple of this. */
const STEP_SECONDS = 5
/** The deadline of a write, by the number of signers. */
const BOUNDS_MS: Readonly<Record<number, number>> = { 4: 30_000, 7: 30_000, 10: 30_000, 31: 600_000 }

export interface ColludingPlan extends DealingPlan {
  n: number
}

export function colludingPlanOf(seed: number, sizes: readonly number[]): ColludingPlan {
  const dice = new Dice(`colluding/${seed}`)
  const n = dice.pick(sizes)
  const faults = Math.floor((n - 1) / 3)
  const dealers = dice.pick([faults, 1 + dice.upTo(faults - 1)])
  // With more copies than dealers, the chain holds although a cut leaves out the dealers' promises.
  // With f copies, a batch would be needed everywhere (PROPOSE-12).
  const copies = dice.pick([1, 1 + dice.upTo(faults - 1), Math.max(1, Math.min(faults - 1, dealers + 1))])
  const groups = Math.floor((n - faults) / copies)
  const numbers = dice.pick(['ascending', 'ascending', 'descending', 'repeated'] as const)
  const hidesNumbers = numbers === 'ascending' && dice.chance(0.4)
  const ascending = hidesNumbers ? 15 : dice.pick([8, 8, 12, 108])
  return {
    n,
    dealers,
    copies,
    numbers,
    stock: { ascending, descending: 8 + 4 * groups, repeated: 7 * groups }[numbers],
    decoys: dice.pick([0, 0, 2, 8]),
    hidesNumbers,
    renews: dice.chance(0.5),
  }
}

function variationFor(seed: number, { n }: ColludingPlan): Variation {
  return stayingVariationOf(seed, { n, hopMs: HOP_MS, distanceMs: 0, isMeasured: true })
}

function* colludingCourse(
  cluster: Cluster,
  seed: number,
  plan: ColludingPlan,
  scheduler: Scheduler,
  onWaited: (waitedMs: number) => void,
): Script {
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
  const submittedAt = cluster.timeline.now
  yield* until(() => cluster.pending().length === 0, boundMs, 200)
  onWaited(cluster.timeline.now - submittedAt)
  for (const text of cluster.pending()) cluster.report({ id: 'L1', text: `after ${boundMs / 1000} s, ${text}` })
}

export function colludingSweep(planOf: (seed: number) => ColludingPlan): Sweep {
  let latestWaitMs = 0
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
        (cluster, _, scheduler) =>
          colludingCourse(cluster, seed, plan, scheduler, (waitedMs) => {
            latestWaitMs = waitedMs
          }),
        variation,
        options,
      )
    },
    evaluate({ scenario }, { signers }) {
      const { n, numbers, hidesNumbers, renews } = planOf(scenario.seed)
      const seconds = STEP_SECONDS * Math.ceil(latestWaitMs / 1000 / STEP_SECONDS)
      return {
        count: Math.max(...signers.map(({ executed }) => executed.length)),
        traits: {
          [`${n} signers`]: true,
          [`${n} signers and a wait of up to ${seconds} s`]: true,
          [`${numbers} numbers`]: true,
          'hidden numbers': hidesNumbers,
          'a renewed stock': renews,
        },
      }
    },
  })
}
