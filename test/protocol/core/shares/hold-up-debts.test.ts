/** SHARE-3: how the debts of root signers grow, and how they end. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { HoldUpDebts, MAX_DEBT_MS } from '../../../../src/lib/protocol/core/shares/hold-up-debts.js'

const STEP_MS = 100

/** Root signer 0 always has batches, and waits for those that `run` names. */
function debtsAmong(byzantineBound: number) {
  const debts = new HoldUpDebts<number>(() => byzantineBound)
  let now = 0
  return {
    debtOf: (root: number) => debts.usageOf(root, now).debtMs,
    isLasting: (root: number) => debts.isLasting(root, now),
    run(ms: number, culprits: readonly number[] = [], waiting = [0]): void {
      for (const end = now + ms; now < end; ) {
        now += STEP_MS
        for (const root of waiting) debts.onActive(root, now)
        debts.charge(culprits, 'execution', STEP_MS, now)
      }
    },
  }
}

test('one slow job is forgiven, a second one is not, and ten quiet minutes restore the standing', () => {
  const { run, debtOf } = debtsAmong(1)
  const debtAfterJob = () => {
    run(100_000, [1])
    return Math.round(debtOf(1) / 1000)
  }
  assert.is(debtAfterJob(), 5)
  run(5000)
  assert.is(debtOf(1), 0)
  assert.is(debtAfterJob(), 100)
  run(700_000)
  assert.is(debtAfterJob(), 5)
})

test('SHARE-9: the recent hold-ups leave out the execution, and halve every five minutes', () => {
  const debts = new HoldUpDebts<number>(() => 1)
  debts.charge([1], 'execution', 3000, 0)
  debts.charge([1], 'ordering', 8000, 0)
  debts.charge([1], 'ordering', 2000, 300_000)
  const { holdUpMs, recentHoldUpMs } = debts.usageOf(1, 600_000)
  assert.equal([holdUpMs, recentHoldUpMs], [13_000, 3000])
})

test('SHARE-9: a debt counts as lasting after three seconds, even if it dips below the limit meanwhile', () => {
  const { run, debtOf, isLasting } = debtsAmong(1)
  for (let burst = 0; burst < 5; burst++) {
    run(1500, [1])
    assert.ok(debtOf(1) > MAX_DEBT_MS && !isLasting(1))
    run(2000)
  }
  run(1200, [1])
  for (let batch = 0; batch < 5; batch++) {
    run(500)
    assert.ok(debtOf(1) < MAX_DEBT_MS && !isLasting(1))
    run(500, [1])
  }
  assert.ok(isLasting(1))
})

test('a lone debtor is held back no longer in a large cluster than in a small one', () => {
  const { run, debtOf } = debtsAmong(10)
  run(3000, [1])
  run(3100)
  assert.is(debtOf(1), 0)
})

test('colluders that take turns hold the others up for half of the time', () => {
  const random = new SeededRandom('colluders')
  for (const f of [1, 2, 10]) {
    const { run, debtOf } = debtsAmong(f)
    const colluders = Array.from({ length: f }, (_, i) => i + 1)
    let [heldMs, freeMs] = [0, 0]
    while (heldMs < 600_000) {
      const next = colluders.find((root) => debtOf(root) <= MAX_DEBT_MS)
      const ms = next === undefined ? STEP_MS : STEP_MS * (1 + random.upTo(40))
      run(ms, next === undefined ? [] : [next])
      if (next === undefined) freeMs += ms
      else heldMs += ms
    }
    assert.ok(freeMs > 0.85 * heldMs, `${f} colluders leave ${freeMs} ms`)
  }
})

test('a debt that more than f root signers share, or all that have batches, does not count', () => {
  const [many, all] = [debtsAmong(1), debtsAmong(2)]
  many.run(60_000, [1, 2])
  all.run(60_000, [1, 2], [1, 2])
  assert.equal(
    [1, 2].flatMap((root) => [many.debtOf(root), all.debtOf(root)]),
    [0, 0, 0, 0],
  )
})

test('a charge on an honest signer does not repay the debts of f attackers', () => {
  const { run, debtOf } = debtsAmong(2)
  run(10_000, [1, 2])
  run(10_000)
  run(20_000, [1, 2])
  run(5000, [3])
  assert.ok(debtOf(1) > 25_000 && debtOf(2) > 25_000, `${debtOf(1)} ms`)
  assert.is(debtOf(3), 0)
})

test('an overload that all share does not add to the debt of a signer that had two slow jobs before', () => {
  const { run, debtOf } = debtsAmong(1)
  run(10_000, [1])
  run(10_000)
  run(3000, [1])
  const beforeMs = debtOf(1)
  assert.ok(beforeMs > 2 * MAX_DEBT_MS)
  run(120_000, [1, 2, 3])
  assert.ok(debtOf(1) <= beforeMs, `${debtOf(1)} ms`)
})

test('a debt ends when nobody else has had a batch for half a minute', () => {
  const { run, debtOf } = debtsAmong(1)
  run(10_000, [1])
  run(10_000)
  run(200_000, [1])
  run(29_000, [], [])
  assert.ok(debtOf(1) > 100_000)
  run(2000, [], [])
  assert.is(debtOf(1), 0)
})

test.run()
