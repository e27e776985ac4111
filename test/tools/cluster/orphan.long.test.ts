// time limit: 1800 s
/**
 * A root is killed at each boundary between two phases and left down. Another coordinator finishes
 * its batch, and `tx why` names that coordinator.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { jsonOf } from '../../commands/musig.js'
import { bundleCrashingSigner, CrashBench, removeBundles } from './crash-fixture.js'
import type { Point } from './crash-point.js'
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
      const { met, txId, answers } = orphan
      if (!met.left) {
        // No other signer knows the batch, so only the root can continue it.
        await run.heal(answers)
        assert.is((await bench.show(txId, 1))?.status, 'executed')
        return
      }
      await run.recovered(orphan)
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

test('no store shows contradictory statements, and nothing is lost', () => bench.stopAndCheckStores())

test.run()
