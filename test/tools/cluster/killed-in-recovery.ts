/** The test of a second signer that is killed while it recovers the batch of a dead root. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { coordinatorsOf } from '../../../src/lib/protocol/model/signer-priority.js'
import { bundleCrashingSigner, CrashBench, removeBundles } from './crash-fixture.js'
import { type Point, pointsOf } from './crash-point.js'
import { type Outcome, outcomeOf, tableOf } from './crash-run.js'
import { OrphanRun } from './orphan-run.js'

const N = 5
const ROOT = 0
const ROOT_POINT: Point = { role: 'root', action: 'send', kind: 'propose', nth: 2, when: 'after' }

/**
 * Registers and runs the test. The crash points are the steps that the second signer is observed to
 * take in one recovery, as the coordinator of ballot 1 or as a responder.
 */
export function killedInRecovery(role: 'coordinator' | 'follower'): void {
  let bench: CrashBench | undefined
  test.after(async () => {
    await bench?.end()
    removeBundles()
  })

  test(`kill -9 at every record and every message of a recovery, as ${role}`, async () => {
    bench = await CrashBench.up(N, await bundleCrashingSigner())
    const run = await OrphanRun.begin(bench, ROOT)
    // In a new cluster, the coordinators do not depend on the batch id.
    const coordinators = coordinatorsOf(bench.manifest, { id: '', initiator: ROOT })
    const index = coordinators[role === 'coordinator' ? 1 : N - 1] ?? 1
    await bench.musig('kill', String(index))
    let second = await bench.start(index)
    await bench.settled()
    await bench.tell(second, { type: 'watch', role })
    const watched = await run.orphan(ROOT_POINT, false)
    await run.recovered(watched)
    await bench.tell(second, { type: 'rest' })
    await run.heal(watched.answers)
    const { steps } = second
    console.log(role, steps.join(', '))
    // The steps before the first TIMEOUT belong to ballot 0.
    const begun = steps.findIndex((step) => step.includes(' timeout '))
    assert.ok(begun >= 0)
    const outcomes: Outcome[] = []
    for (const point of steps.slice(begun).flatMap((step) => pointsOf(role, step))) {
      const begunMs = performance.now()
      await bench.tell(second, { type: 'die', point })
      const orphan = await run.orphan(ROOT_POINT, false)
      await run.recovered(orphan, second)
      const hasDied = await bench.hasDied(second)
      if (hasDied) second = await bench.start(index, { count: N - 2 })
      await run.recovered(orphan)
      await run.heal(orphan.answers)
      outcomes.push(outcomeOf(point, hasDied, begunMs))
    }
    console.log(tableOf(outcomes))
    const died = outcomes.filter(({ result }) => result === 'died').length
    assert.ok(died >= outcomes.length * 0.8, `${died} of ${outcomes.length} points were met`)
    await bench.stopAndCheckStores()
  })

  test.run()
}
