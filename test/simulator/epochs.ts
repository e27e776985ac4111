/** Reconfigurations under load and faults, shared by `epochs.test.ts` and `epochs.long.test.ts`. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import { isLongRun } from '../long-run.js'

const LOAD: Partial<Scenario> = { n: 5, txs: 10, windowMs: 150, contention: 0.8, hotKeys: 2, evicts: 1 }

const STORIES: readonly [name: string, scenario: Partial<Scenario>][] = [
  ['a signer is evicted under load', {}],
  ['a signer is admitted under load', { evicts: 0, admits: 1 }],
  [
    'two are evicted and one is admitted at about the same time: changes race with one another and with votes',
    { evicts: 2, admits: 1 },
  ],
  ['a signer is replaced in one step under load', { evicts: 0, replaces: 1 }],
  ['version 1 evicts and admits while signers crash', { admits: 1, restarts: 2, reconfigurationVersion: '1' }],
  ['both versions compete, with the synchrony guard', { renews: 2, deltaMs: 50, reconfigurationVersion: 'mixed' }],
  ['an epoch is renewed under load, twice', { evicts: 0, renews: 2 }],
  ['an epoch is renewed, and one lies', { evicts: 0, renews: 1, liars: 1, deltaMs: 50, restarts: 1 }],
  [
    'an epoch is renewed, and those that prune forget',
    { evicts: 0, renews: 1, txs: 90, windowMs: 60_000, snapshotEvery: 3, restarts: 1 },
  ],
  ['signers crash around the change and come back', { evicts: 1, admits: 1, restarts: 3 }],
  ['messages are lost, late, doubled and out of order', { loss: 0.05, duplicate: 0.05, reorder: true }],
  ['the network falls apart meanwhile', { cuts: 1, partitions: 1 }],
  ['with the synchrony guard', { deltaMs: 50 }],
  ['with the synchrony guard, and restarts', { deltaMs: 50, admits: 1, restarts: 2 }],
  ['one lies, evicted or not', { liars: 1 }],
  ['one says again in an epoch what it said in another', { liars: 1, lie: 'replay', admits: 1 }],
  ['records are pruned across the change', { txs: 20, snapshotEvery: 3, restarts: 1 }],
  ['messages travel as bytes', { bytes: true, admits: 1 }],
  ['a peer follows', { peers: 1, confirm: 2, admits: 1 }],
]

/** Far more FINAL messages than a reconfiguration of seven signers needs. */
const MOST_FINALS = 5000

/**
 * Every second run does not pause before a reconfiguration, which then races with all batches in
 * flight.
 */
function run(scenario: Partial<Scenario>, seed: number, rules: Partial<Rules> = { pauses: seed % 2 === 0 }): RunResult {
  return simulate({ ...DEFAULT_SCENARIO, ...LOAD, ...scenario, seed }, { countBytes: false, rules })
}

/** Runs every `step`th scenario with this many seeds, starting at `first`. */
export function testEpochs(first: number, seeds: number, step = 1): void {
  for (const [name, scenario] of STORIES.filter((_, i) => i % step === 0)) {
    test(`${name}: seeds ${first} to ${first + seeds - 1}`, () => {
      for (let seed = first; seed < first + seeds; seed++) {
        const { verdict, violations, command } = run(scenario, seed)
        assert.equal(violations, [], command)
        // A run in which nothing was pruned is inconclusive.
        assert.ok(verdict === 'ok' || (verdict === 'unknown' && scenario.snapshotEvery), `${verdict}: ${command}`)
      }
    })
  }

  test('a Byzantine signer that repeats FINAL for a reconfiguration does not cause an endless exchange of messages', () => {
    let finals = 0
    const trace = ({ what, data }: TraceLine): void => {
      if (what !== 'send' || (data as { type?: string }).type !== 'finals') return
      // Abort an endless exchange.
      if (++finals > MOST_FINALS) throw new Error(`${finals} FINALS`)
    }
    const scenario: Scenario = {
      ...DEFAULT_SCENARIO,
      n: 7,
      txs: 6,
      windowMs: 100,
      contention: 0.8,
      hotKeys: 1,
      evicts: 1,
      liars: 3,
      deltaMs: 50,
      limitMs: 20_000,
      reconfigurationVersion: '1',
      seed: 3003,
    }
    assert.equal(simulate(scenario, { countBytes: false, trace }).violations, [])
  })

  for (const [rule, name] of [
    ['changesConflict', 'a version 1 reconfiguration that does not conflict with every batch'],
    ['changesEnd', 'signers that go on in the old epoch behind the change'],
  ] as const)
    test(`${name}: the epoch ends at several points of the order`, () => {
      const scenario: Partial<Scenario> = { limitMs: isLongRun ? 3000 : 1000, reconfigurationVersion: '1' }
      let broken = 0
      for (let seed = first; seed < first + 8 && broken < 2; seed++)
        if (run(scenario, seed, { [rule]: false, pauses: false }).violations.some(({ id }) => id === 'E1')) broken++
      assert.ok(broken >= 2, `${broken} of 8 runs broke E1 without the rule ${rule}`)
    })
}
