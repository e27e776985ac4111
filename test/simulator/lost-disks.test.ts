// runs in CI
// slow cases run in CI
/**
 * Simulated signers lose their disks while the others prune. No invariant is violated and no honest
 * signer is accused. The seeds are fixed here; `lost-disks-sweep.long.test.ts` has fresh ones.
 */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { FaultInjector } from '../../src/lib/simulator/fault-injector.js'
import { Recorder } from '../../src/lib/simulator/history-recorder.js'
import { longTest } from '../long-run.js'
import { begins, run, type Variant } from './lost-disks.js'

/** Found by running the seeds from 1 on. Other tests remove these rules in the short run. */
const BROKEN: readonly [rule: keyof Rules, seed: number, more: Variant][] = [
  ['lossRecalled', 7, { acceptsForkRisk: true }],
  ['lateViews', 11, { losses: 2, contention: 1, hotKeys: 1 }],
]

for (const [rule, seed, more] of BROKEN) {
  longTest(`without “${rule}” a signer that started from a snapshot is accused at seed ${seed}`, () => {
    assert.ok(run(seed, more, { [rule]: false }).violations.some(({ id }) => id === 'K2'))
  })
  longTest(`with “${rule}” no signer is accused at the same seed`, () => assert.ok(begins(seed, more)))
}

// Only one other signer had the first batch, so with the guard on no other signer could confirm
// that it was final.
test('a signer starts from a snapshot although one of the others has not pruned', () => {
  assert.ok(begins(159, { deltaMs: 50, delay: '1-20' }))
})

// The signer may still have a vote that has reached no other signer. If the checkers kept that record,
// they would take its next vote on the same batch for a double vote.
longTest('a signer that lost some of its records and starts from a snapshot may vote again', () => {
  const more = { n: 7, deltaMs: 50, delay: '1-20', liars: 2, txs: 25, windowMs: 10_000, acceptsForkRisk: true }
  const durable = mock.method(Recorder.prototype, 'durable')
  const { syncStateFrom } = FaultInjector.prototype
  const kept: unknown[] = []
  mock.method(
    FaultInjector.prototype,
    'syncStateFrom',
    function (this: FaultInjector, ...call: Parameters<typeof syncStateFrom>) {
      const recorder = durable.mock.calls.at(-1)?.this as Recorder
      kept.push(...recorder.records.filter((owned) => owned.signer === call[0]))
      syncStateFrom.apply(this, call)
    },
  )
  try {
    for (let seed = 3_200_495, snapshots = 0; snapshots < 2; seed++) {
      assert.ok(seed < 3_200_540, 'too few signers start from a snapshot')
      if (begins(seed, more, { shortWaits: false })) snapshots++
    }
  } finally {
    mock.restoreAll()
  }
  assert.is(kept.length, 0)
})

// The Byzantine signer claimed from the start that it had pruned everything.
longTest('a signer that has voted keeps its records, whatever a single other signer claims', () => {
  begins(258, { n: 8, liars: 1 }, { shortWaits: false })
})

test.run()
