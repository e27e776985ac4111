// runs in CI
/** Simulated runs with fair order. `planted.test.ts` removes its rules. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { fairOrderMessages } from '../../src/lib/protocol/model/fair-order-messages.js'
import { promisedPairsOf } from '../../src/lib/simulator/fair-order-checker.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, simulate } from '../../src/lib/simulator/simulate.js'
import { fairOrderRun } from '../simulation/core/fair-order-scenarios.js'
import { censoredRun } from './censored-client.js'

const BASE: Scenario = { ...DEFAULT_SCENARIO, order: 'fair', n: 4, txs: 8, windowMs: 200, contention: 1, hotKeys: 1 }

function run(settings: Partial<Scenario>, options: RunOptions = {}) {
  const histories: History[] = []
  const result = simulate(
    { ...BASE, ...settings },
    { countBytes: false, history: (one) => histories.push(one), ...options },
  )
  return { ...result, history: histories[0] as History }
}

test('a run implies a time bound, relays and promises pairs, and then sends nothing for a minute', () => {
  const sent: { type: string; at: number }[] = []
  const viewer: RunOptions['viewer'] = {
    sent: ({ message: { type }, leavesAt: at }) => type in fairOrderMessages && sent.push({ type, at }),
    onEffect() {},
  }
  const { verdict, virtualMs, history } = run({}, { viewer, settleMs: 60_000 })
  assert.is(verdict, 'ok')
  assert.is(history.time?.boundMs, 10_000)
  assert.ok(promisedPairsOf(history).length > 0)
  assert.ok(sent.some(({ type }) => type === 'relay'))
  assert.equal(
    sent.filter(({ at }) => at > virtualMs),
    [],
  )
})

test('a batch has the same times if it is executed in one step with the reconfiguration after it', () => {
  const { scenario, rules } = fairOrderRun(6530)
  assert.equal(simulate(scenario, { rules, countBytes: false }).violations, [])
})

test('the checker notices a signer that never falls silent', () => {
  const make: RunOptions['make'] = (options) => {
    const signer = new Signer(options)
    // The signer keeps its executed transactions.
    if (options.self === 0) Object.assign(signer.components.fairProposer?.pool ?? {}, { delete() {} })
    return signer
  }
  const { violations } = run({ txs: 1, limitMs: 3000 }, { make })
  assert.ok(violations.some(({ id, text }) => id === 'L2' && text.includes('no client waits')))
})

test('signers keep their arrival times in the next epoch', () => {
  const carried: number[] = []
  const make: RunOptions['make'] = (options) => {
    carried.push(options.arrivals?.length ?? 0)
    return new Signer(options)
  }
  assert.is(run({ renews: 1 }, { make }).verdict, 'ok')
  assert.ok(carried.some((count) => count > 0))
})

test('the mesh topology and too many signers are refused', () => {
  assert.throws(() => run({ topology: 'mesh' }), /mesh topology does not support fair order/)
  assert.throws(() => run({ n: 129 }), /at most 128 signers/)
})

test('a root that censors a client delays it, but by less than a recovery timeout', () => {
  const { latenciesMs, violations, recoveryTimeoutMs } = censoredRun({ n: 6 })
  assert.equal(violations, [])
  assert.ok(Math.max(...latenciesMs) > recoveryTimeoutMs / 5, 'the attack had no effect')
  assert.ok(Math.max(...latenciesMs) < recoveryTimeoutMs, `${latenciesMs}`)
})

test.run()
