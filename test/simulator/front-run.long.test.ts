// time limit: 600 s
/**
 * The attack `front-run` wins its races on a default cluster and loses them on a fair one. These
 * are a few seeded races of `scripts/benchmarks/front-running.ts`.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type RaceOptions, simulateRaces } from '../../scripts/benchmarks/front-running/simulated-races.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { reportsThatFavour } from '../../src/lib/protocol/attacks/biased-reports.js'
import { fairOrderOf } from '../../src/lib/protocol/model/fair-order.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const race = (options: Pick<RaceOptions, 'order' | 'receivers' | 'races' | 'attackerHopMs' | 'isInAttackersTurns'>) =>
  simulateRaces({ n: 7, attackers: 1, seed: 1, ...options })

test('on a default cluster, the signer that receives a transaction always overtakes it unnoticed', () => {
  const { rivalFirst, reported } = race({ order: 'default', receivers: 'byzantine', races: 3 })
  assert.equal({ rivalFirst, reported }, { rivalFirst: 3, reported: 0 })
})

test('on a default cluster, two attackers also overtake some batches of honest signers', () => {
  assert.ok(
    simulateRaces({ n: 7, attackers: 2, seed: 1, order: 'default', receivers: 'honest', races: 56 }).rivalFirst > 0,
  )
})

test('on a fair cluster, the rival wins at most 5 % of the races, and the attacker is root only in its turn', () => {
  const { rivalFirst, attackerWasRoot } = race({ order: 'fair', receivers: 'all', races: 21 })
  assert.ok(rivalFirst <= 1, `the rival won ${rivalFirst} of 21 races`)
  assert.is(attackerWasRoot, 3)
})

test('in its own turns, the attacker builds every batch', () => {
  assert.is(race({ order: 'fair', receivers: 'all', races: 3, isInAttackersTurns: true }).attackerWasRoot, 3)
})

test('fair order does not stop an attacker that has a faster network, or the only copy', () => {
  assert.is(race({ order: 'fair', receivers: 'all', races: 3, attackerHopMs: 1 }).rivalFirst, 3)
  assert.is(race({ order: 'fair', receivers: 'byzantine', races: 3 }).rivalFirst, 3)
})

test('attackers break no invariant of a fair cluster, also across a reconfiguration', () => {
  const { verdict, violations } = simulate({
    ...DEFAULT_SCENARIO,
    order: 'fair',
    liars: 1,
    lie: 'front-run',
    admits: 1,
  })
  assert.equal({ verdict, violations }, { verdict: 'ok', violations: [] })
})

test('the attacker finds reports that favour the rival whenever any subset does', () => {
  const random = new SeededRandom('subsets')
  const [n, thresholds, ids] = [7, { quorum: 5, majority: 4 }, { rivalId: 'rival', victimId: 'victim' }]
  const outcomes = new Set<boolean>()
  for (let trial = 0; trial < 200; trial++) {
    const reports = Array.from({ length: n }, (_, signer) => {
      // All times differ, because the attacker does not look for ties.
      const draw = (earliest: number, offset: number) => 100 * (earliest + random.upTo(9)) + 10 * offset + signer
      const upToUs = draw(8, 2)
      const arrivals = [['victim', draw(0, 0)] as const, ['rival', draw(3, 1)] as const]
        .filter(([, timeUs]) => timeUs <= upToUs)
        .sort((a, b) => a[1] - b[1])
      return { signer, upToUs, txIds: arrivals.map(([txId]) => txId), timesUs: arrivals.map(([, timeUs]) => timeUs) }
    })
    const isPossible = Array.from({ length: 2 ** n }, (_, set) => reports.filter((_, i) => (set >> i) & 1)).some(
      (subset) => fairOrderOf(subset, thresholds)[0]?.txId === 'rival',
    )
    assert.is(reportsThatFavour(ids, reports, thresholds) !== undefined, isPossible, JSON.stringify(reports))
    outcomes.add(isPossible)
  }
  assert.is(outcomes.size, 2)
})

test.run()
