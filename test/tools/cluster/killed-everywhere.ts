/** The test of kill -9 at every point of a batch, for one kind of traffic. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundleCrashingSigner, CrashBench, removeBundles } from './crash-fixture.js'
import { nameOf, pointsOf } from './crash-point.js'
import { CrashRun, type Outcome, tableOf } from './crash-run.js'

type TreeRole = 'root' | 'inner' | 'leaf'

/** The steps of a batch on the fast path. */
const FAST_STEPS: Record<TreeRole, string[]> = {
  root: [
    'send propose 1',
    'send propose 2',
    'receive vote 1',
    'receive vote 2',
    'send certificate 1',
    'send certificate 2',
  ],
  inner: [
    'receive propose 1',
    'send propose 1',
    'send propose 2',
    'receive vote 1',
    'receive vote 2',
    'send vote 1',
    'receive certificate 1',
    'send certificate 1',
    'send certificate 2',
  ],
  leaf: ['receive propose 1', 'send vote 1', 'receive certificate 1'],
}
/** The steps that the slow path adds. */
const SLOW_STEPS: Record<TreeRole, string[]> = {
  root: ['append order 1', 'send order 1', 'send order 2', 'append accept 1', 'receive accept 1', 'receive accept 2'],
  inner: [
    'receive order 1',
    'send order 1',
    'send order 2',
    'append accept 1',
    'receive accept 1',
    'receive accept 2',
    'send accept 1',
  ],
  leaf: ['receive order 1', 'append accept 1', 'send accept 1'],
}
/** The records of every batch, in every role. */
const RECORDS = ['append batch 1', 'append vote 1', 'append certificate 1']
/** The number of batches in which the signer is watched for further steps. */
const WATCHED_BATCHES = { lone: 3, rivals: 8 }
/** The number of waves for a further step. It may depend on timing, and so may never recur. */
const WAVES_FOR_FURTHER_STEP = 4

/**
 * Registers and runs the test. The signer must die at every step of ballot 0. It is also driven to
 * every further step that it is observed to take, such as a response to a timeout.
 */
export function killedEverywhere(traffic: 'lone' | 'rivals', roles: readonly TreeRole[]): void {
  let bench: CrashBench | undefined
  test.after(async () => {
    await bench?.end()
    removeBundles()
  })

  test(`kill -9 at every record and every message, as ${roles.join(', ')}: ${traffic}`, async () => {
    bench = await CrashBench.up(7, await bundleCrashingSigner())
    const run = await CrashRun.begin(bench, 3)
    const outcomes: Outcome[] = []
    for (const role of roles) {
      const required = [...RECORDS, ...FAST_STEPS[role], ...(traffic === 'rivals' ? SLOW_STEPS[role] : [])]
      const watched = await run.steps(role, traffic, WATCHED_BATCHES[traffic])
      const further = [...watched].filter((step) => !required.includes(step))
      console.log(`further steps as ${role}: ${further.join(', ')}`)
      for (const point of required.flatMap((step) => pointsOf(role, step))) {
        const outcome = await run.crash(point, traffic)
        assert.is(outcome.result, 'died', `the signer did not reach ${nameOf(point)}`)
        outcomes.push(outcome)
      }
      for (const point of further.flatMap((step) => pointsOf(role, step)))
        outcomes.push(await run.crash(point, traffic, WAVES_FOR_FURTHER_STEP))
    }
    console.log(tableOf(outcomes))
    await bench.stopAndCheckStores()
  })

  test.run()
}
