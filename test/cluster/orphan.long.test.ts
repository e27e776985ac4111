// alone
// time limit: 3600 s
/**
 * A root is killed at each boundary between two phases and left down. Another coordinator finishes
 * its batch, and `tx why` names that coordinator. The test is then repeated with a second signer
 * that is killed at each record and message of the recovery, as coordinator and as responder.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { coordinatorsOf } from '../../src/lib/core/model/signer-priority.js'
import { jsonOf } from '../commands/musig.js'
import { bundleCrashingSigner, CrashBench, type Crashing, removeBundles } from './crash-fixture.js'
import { nameOf, type Point, pointsOf } from './crash-point.js'
import { type Outcome, tableOf } from './crash-run.js'
import { OrphanRun } from './orphan-run.js'

const N = 5
const ROOT = 0
let bench: CrashBench
let run: OrphanRun

test.before(async () => {
  bench = await CrashBench.up(N, await bundleCrashingSigner())
  run = await OrphanRun.begin(bench, ROOT)
})

test.after(async () => {
  await bench.end()
  removeBundles()
})

type Boundary = [
  what: string,
  action: Point['action'],
  kind: string,
  nth: number,
  when: Point['when'],
  certified: boolean,
]

/** `certified`: whether the certificate may already have been sent. */
const FAST: Boundary[] = [
  ['before 1a', 'send', 'propose', 1, 'before', false],
  ['in 1a: half of the tree has the batch', 'send', 'propose', 1, 'after', false],
  ['after 1a', 'send', 'propose', 2, 'after', false],
  ['in 1b: half of the votes are there', 'receive', 'vote', 1, 'after', false],
  ['after 1b: all votes are there', 'receive', 'vote', 2, 'after', false],
  ['committed, and nobody was told', 'append', 'certificate', 1, 'after', false],
  ['in 2: half of the tree has the certificate', 'send', 'certificate', 1, 'after', true],
]
const SLOW: Boundary[] = [
  ['ordered, and nobody was told', 'append', 'order', 1, 'after', false],
  ['in 2: half of the tree has the order', 'send', 'order', 1, 'after', false],
  ['after 2', 'send', 'order', 2, 'after', false],
  ['in 3a: half of the accepts are there', 'receive', 'accept', 1, 'after', false],
  ['before 3b: committed, and nobody was told', 'append', 'certificate', 1, 'after', false],
]

for (const [rivals, boundaries] of [[false, FAST] as const, [true, SLOW] as const])
  for (const [what, action, kind, nth, when, certified] of boundaries)
    test(`root killed ${what}`, async () => {
      const orphan = await run.orphan({ role: 'root', action, kind, nth, when }, rivals)
      assert.ok(orphan, 'unknown: the root never came there')
      if (!orphan) return
      const { met, txId, answers } = orphan
      if (!met.left) {
        // No other signer knows the batch, so only the root can continue it.
        await run.heal(answers)
        assert.is((await bench.show(txId, 1))?.status, 'executed')
        return
      }
      await bench.settled(run.others)
      const shown = await bench.show(txId, 1)
      assert.is(shown?.status, 'executed')
      const { stdout, stderr } = await bench.bench.musig(['tx', 'why', txId, '--from', '1', '--json'])
      const sentence = String(jsonOf({ code: 0, stdout, stderr })['sentence'])
      console.log(`${what}: ${sentence}`)
      if (!certified) {
        assert.ok((shown?.ballot ?? 0) > 0, `decided in ballot ${shown?.ballot}`)
        assert.match(
          sentence,
          new RegExp(
            `ballot ${shown?.ballot}, coordinated by signer [1-4], because root signer ${ROOT} did not finish`,
          ),
        )
      }
      await run.heal(answers)
    })

test('a second signer killed at each record and message of the recovery', async () => {
  // In a new cluster, the coordinators do not depend on the batch id.
  const coordinators = coordinatorsOf(bench.manifest, { id: '', initiator: ROOT })
  const outcomes: Outcome[] = []
  for (const role of ['coordinator', 'follower'] as const) {
    const index = coordinators[role === 'coordinator' ? 1 : N - 1] ?? 1
    await bench.musig('kill', String(index))
    let second: Crashing = await bench.start(index)
    const root: Point = { role: 'root', action: 'send', kind: 'propose', nth: 2, when: 'after' }
    await bench.tell(second, { type: 'watch', role })
    second.steps.length = 0
    const watched = await run.orphan(root, false)
    assert.ok(watched)
    await bench.settled(run.others)
    await run.heal(watched?.answers ?? [])
    const steps = [...second.steps]
    const begun = steps.findIndex((step) => step.includes(' timeout '))
    console.log(role, steps.join(', '))
    assert.ok(begun >= 0)
    // Only the steps for the root's abandoned batch, not those for an earlier batch.
    for (const point of steps.slice(begun).flatMap((step) => pointsOf(role, step))) {
      const begunMs = performance.now()
      await bench.tell(second, { type: 'die', point })
      const orphan = await run.orphan(root, false)
      assert.ok(orphan)
      const died = await run.diesToo(second)
      if (died) second = await bench.start(index, { count: N - 2 })
      else await bench.tell(second, { type: 'rest' })
      await bench.settled(run.others)
      if (orphan) assert.is((await bench.show(orphan.txId, 1))?.status, 'executed')
      await run.heal(orphan?.answers ?? [])
      outcomes.push({ point, result: died ? 'died' : 'unknown', ms: Math.round(performance.now() - begunMs) })
      console.log(nameOf(point), JSON.stringify(outcomes.at(-1)?.result), outcomes.at(-1)?.ms)
    }
  }
  console.log(tableOf(outcomes))
  const died = outcomes.filter(({ result }) => result === 'died').length
  assert.ok(died >= outcomes.length * 0.8, `${died} of ${outcomes.length} points were met`)
})

test('no store shows contradictory statements, and nothing is lost', async () => {
  await bench.nothingLost()
  await bench.musig('down')
  const { faults, compared } = await bench.faultsInStores()
  console.log(`${compared} statements compared with their authors' stores`)
  assert.equal(faults, [])
})

test.run()
