// runs in CI
/** Simulated runs with a time bound, and invariant T1 with each time rule removed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { timeRun } from '../simulation/core/time-scenarios.js'

const BASE: Scenario = { ...DEFAULT_SCENARIO, n: 5, txs: 8, windowMs: 400, contention: 1, timeBoundMs: 2000 }
const ATTACKED: Scenario = { ...BASE, seed: 3, liars: 1, lie: 'false-time', deltaMs: 50 }

test('a signer that stamps false times moves no executed time beyond the bound', () => {
  assert.is(simulate(ATTACKED).verdict, 'ok')
})

test('the checker notices when timestamps are not checked', () => {
  const { violations } = simulate(ATTACKED, { rules: { timestampsChecked: false } })
  assert.ok(violations.some(({ id, text }) => id === 'T1' && /ms ahead|ms old/.test(text)))
})

test('the checker notices when time decreases on a key', () => {
  const { violations } = simulate(BASE, { rules: { timeNeverDecreases: false }, faults: [jumpOf(0), jumpOf(1)] })
  assert.ok(violations.some(({ id, text }) => id === 'T1' && text.includes('the batches before it give')))
})

function jumpOf(signer: number) {
  return { type: 'jump', signer, atMs: 0, byMs: 1000 } as const
}

test('a reconfiguration completes although every clock is wrong', () => {
  let history: History | undefined
  const scenario = { ...BASE, n: 4, txs: 1, timeBoundMs: 1, wrongClocks: 4, evicts: 1, limitMs: 1000 }
  const { safe } = simulate(scenario, { history: (given) => (history = given) })
  assert.ok(safe)
  assert.ok(history?.sizes.has(1))
  assert.ok(history?.signers.every(({ executed }) => executed.some(({ value }) => value.untimely)))
})

test('a peer that waits for confirmations executes no batch without keys before its epoch begins', () => {
  const { scenario, rules } = timeRun(234)
  const { verdict, violations } = simulate({ ...scenario, priority: 'epoch' }, { countBytes: false, rules })
  assert.equal([scenario.confirm, verdict, violations], [2, 'ok', []])
})

test.run()
