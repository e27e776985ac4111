// runs in CI
// slow cases run in CI
/**
 * Simulated signers lose their disks while the others prune. No invariant is violated and no honest
 * signer is accused. The seeds are fixed here; `lost-disks-sweep.long.test.ts` has fresh ones.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/core/rules-that-tests-can-disable.js'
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

// The signer still had its vote on its own batch, and that vote had reached no other signer.
longTest('a signer that lost some of its records and starts from a snapshot may vote again', () => {
  const more = { n: 7, deltaMs: 50, delay: '1-20', liars: 2, txs: 25, windowMs: 10_000, acceptsForkRisk: true }
  assert.ok(begins(3_200_495, more, { shortWaits: false }))
})

// The Byzantine signer claimed from the start that it had pruned everything.
longTest('a signer that has voted keeps its records, whatever a single other signer claims', () => {
  begins(258, { n: 8, liars: 1 }, { shortWaits: false })
})

test.run()
