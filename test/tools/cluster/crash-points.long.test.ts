// time limit: 900 s
/**
 * Real processes are killed with kill -9 at selected points of a batch, as root, inner signer and
 * leaf. Also covers a disk error, and a store that acknowledges unwritten records, which both the
 * signer and the final check detect. `crash.long.test.ts` covers all points.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundleCrashingSigner, CrashBench, removeBundles } from './crash-fixture.js'
import type { Point } from './crash-point.js'
import { CrashRun } from './crash-run.js'
import { endedForItsStore, flipped, refusesDamagedStore } from './disk-faults.js'

const SIGNER = 2
let bench: CrashBench
let run: CrashRun
/** The statements that the signer's store acknowledged without writing them. */
let unwritten: string[] = []

test.before(async () => {
  bench = await CrashBench.up(4, await bundleCrashingSigner())
  run = await CrashRun.begin(bench, SIGNER)
})

test.after(async () => {
  await bench.end()
  removeBundles()
})

const POINTS: Point[] = [
  { role: 'root', action: 'send', kind: 'propose', nth: 1, when: 'after' },
  { role: 'inner', action: 'append', kind: 'vote', nth: 1, when: 'before' },
  { role: 'leaf', action: 'append', kind: 'vote', nth: 1, when: 'after' },
]

test('a signer is killed at each point and restarted: the batch completes and nothing is lost', async () => {
  for (const point of POINTS) assert.is((await run.crash(point, 'lone')).result, 'died')
  await bench.nothingLost()
})

test('after its store acknowledged unwritten records, a signer finds its vote at other signers and is non-voting until the loss is accepted', async () => {
  const point: Point = { role: 'leaf', action: 'receive', kind: 'certificate', nth: 1, when: 'after' }
  const { batchId, lost } = await run.lie(point)
  assert.is(lost, 'a certificate contains a signature of this signer that is missing from its records')
  // The stores are checked before the loss is accepted, because recovery may restore the vote.
  await bench.musig('down')
  unwritten = (await bench.faultsInStores()).faults
  assert.match(unwritten.join('\n'), new RegExp(`of signer ${SIGNER}: a vote`))
  for (const fault of unwritten) assert.match(fault, new RegExp(`of signer ${SIGNER}: .* ${batchId};`))
  await run.acceptLoss()
  assert.is((await bench.submit(bench.transfer(), SIGNER))?.status, 'executed')
  await bench.nothingLost()
})

test('a disk with an error ends the signer with code 4; a flipped bit in its records keeps it from starting', async () => {
  const { crashing } = run
  await bench.tell(crashing, {
    type: 'fail',
    point: { role: 'root', action: 'append', kind: 'batch', nth: 1, when: 'before' },
    code: 'EIO',
  })
  assert.is(await bench.submit(bench.transfer(), SIGNER), undefined)
  assert.match(await endedForItsStore(crashing, { code: 4, signal: null }), /EIO/)
  for (const extension of ['.log', '.ldb']) await refusesDamagedStore(bench, SIGNER, flipped, [extension])
})

test('no store shows contradictory statements, and only falsely acknowledged records are missing', async () => {
  await bench.musig('down')
  const { faults, compared } = await bench.faultsInStores()
  assert.ok(compared > 30, `${compared} statements`)
  assert.equal(
    faults.filter((fault) => !unwritten.includes(fault)),
    [],
  )
})

test.run()
