/**
 * The tests of kill -9 at every record and every message of a reconfiguration. Evictions and
 * admissions alternate, while one signer dies and is restarted.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundleCrashingSigner, CrashBench, removeBundles } from './crash-fixture.js'
import { type Point, pointsOf, type Role } from './crash-point.js'
import { CrashRun, type Outcome, outcomeOf, tableOf } from './crash-run.js'

/**
 * The number of reconfigurations that drive a signer to a crash point. One may miss, because the
 * signer's position in the tree differs each time.
 */
const TRIES = 5
const N = 5

/**
 * Drives a signer to its crash points. `renew` checks and removes the present cluster, and starts a
 * new one. `bundle` is the program of the crashing signer.
 */
type Scenario = (bench: CrashBench, tools: { bundle: string; renew: () => Promise<CrashBench> }) => Promise<Outcome[]>

/** Registers and runs a scenario, and then checks the resulting state. */
export function runScenario(name: string, scenario: Scenario, fanout = 2): void {
  let bench: CrashBench | undefined
  test.after(async () => {
    await bench?.end()
    removeBundles()
  })

  test(name, async () => {
    const bundle = await bundleCrashingSigner()
    const renew = async () => {
      await bench?.stopAndCheckStores()
      await bench?.end()
      bench = await CrashBench.up(N, bundle, { '--fanout': fanout })
      return bench
    }
    const outcomes = await scenario(await renew(), { bundle, renew })
    console.log(tableOf(outcomes))
    const died = outcomes.filter(({ result }) => result === 'died').length
    assert.ok(died > 0 && died >= outcomes.length * 0.7, `${died} of ${outcomes.length} points were met`)
    await bench?.stopAndCheckStores()
  })

  test.run()
}

/** Registers and runs the scenario of a signer that stays in the signer set. */
export function killedInReconfiguration(role: 'root' | 'inner' | 'leaf'): void {
  const scenario = async (bench: CrashBench) => {
    // The fixture submits every reconfiguration to the first signer.
    const run = await CrashRun.begin(bench, role === 'root' ? 0 : 1)
    const steps = await run.steps(role, 'changes', 3)
    console.log(role, [...steps].join(', '))
    const outcomes: Outcome[] = []
    for (const point of [...steps].flatMap((step) => pointsOf(role, step)))
      outcomes.push(await run.crash(point, 'changes', TRIES))
    return outcomes
  }
  // With a fanout of N, every signer except the root is a leaf.
  runScenario(`killed as ${role} of a reconfiguration, and restarted`, scenario, role === 'leaf' ? N : undefined)
}

/**
 * Tries each crash point of a leaving or joining signer a few times. `dies` returns whether the
 * signer died at a point.
 */
export async function tryEachPoint(
  role: Role,
  steps: Iterable<string>,
  dies: (point: Point) => Promise<boolean>,
): Promise<Outcome[]> {
  console.log(role, [...steps].join(', '))
  const outcomes: Outcome[] = []
  for (const point of [...steps].flatMap((step) => pointsOf(role, step))) {
    const begunMs = performance.now()
    let hasDied = false
    for (let i = 0; i < TRIES && !hasDied; i++) hasDied = await dies({ ...point, isChange: true })
    outcomes.push(outcomeOf(point, hasDied, begunMs))
  }
  return outcomes
}
