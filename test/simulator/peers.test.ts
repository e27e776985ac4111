// time limit: 120 s
// runs in CI
/**
 * Simulated peers join late, crash and restart, and receive false data. They execute exactly what
 * the signers execute, and suspect no honest signer. Seeds are fixed here. `planted.test.ts` shows
 * that this fails without the certificate check.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { isLongRun } from '../long-run.js'

const SEEDS = 5

/** Runs seeds of a sweep over a base; returns what failed, and the histories. */
function sweep(base: Partial<Scenario>): { failures: string[]; histories: History[] } {
  const failures: string[] = []
  const histories: History[] = []
  for (let seed = 1; seed <= SEEDS; seed++) {
    const scenario = scenarioForSeed(
      { base: { ...DEFAULT_SCENARIO, txs: 6, peers: 2, limitMs: 120_000, ...base }, crashes: 1 },
      seed,
    )
    const { verdict, command, violations } = simulate(scenario, {
      countBytes: false,
      history: (history) => histories.push(history),
    })
    if (verdict === 'unsafe' || verdict === 'stuck')
      failures.push(`${verdict}: ${command}\n  ${violations.map(({ text }) => text).join('\n  ')}`)
  }
  return { failures, histories }
}

const BASES: [what: string, base: Partial<Scenario>][] = [
  ['certificates are enough', {}],
  ['confirmed by f_s + 1 of seven, under the guard', { confirm: 4, deltaMs: 50 }],
  ['a signer that misleads them', { liars: 1, lie: 'mislead-peers' }],
  ['f_s signers that mislead them, confirmed', { liars: 3, lie: 'mislead-peers', deltaMs: 50, confirm: 4 }],
  ['f_s liars that see everything, confirmed', { liars: 3, lie: 'collude', deltaMs: 50, confirm: 4 }],
]

for (const [what, base] of isLongRun ? BASES : BASES.filter((_, i) => i === 3))
  test(`peers follow: ${what}`, () => {
    const { failures, histories } = sweep(base)
    assert.equal(failures, [])
    let restarts = 0
    let isAnyMisled = false
    for (const {
      signers,
      peers,
      peerSuspicions,
      isProgressRequired: progressOwed,
      byzantineSigners: liars,
    } of histories) {
      const most = Math.max(...signers.map(({ executed }) => executed.length))
      if (progressOwed) for (const { executed } of peers) assert.is(executed.length, most)
      // The list of restarts includes the first start.
      for (const peer of peers) restarts += peer.restarts.length - 1
      if (peerSuspicions.some(({ signer }) => liars.has(signer))) isAnyMisled = true
    }
    assert.ok(restarts > 2, `${restarts} restarts`)
    assert.is(isAnyMisled, base.lie === 'mislead-peers' || base.lie === 'collude')
  })

test('requiring more confirmations than a quorum is rejected, because that many signers may never run at once', () => {
  assert.throws(
    () => simulate({ ...DEFAULT_SCENARIO, peers: 1, confirm: 7 }),
    /confirm is 7; it must not exceed the quorum of 6/,
  )
  assert.throws(
    () => simulate({ ...DEFAULT_SCENARIO, peers: 1, topology: 'mesh' }),
    /mesh topology does not support peers/,
  )
})

test.run()
