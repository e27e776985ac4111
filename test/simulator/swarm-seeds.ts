/**
 * Swarm testing: seeds with all faults and Byzantine signers, in full asynchrony and with the
 * synchrony guard. `MUSIG_TEST_SEED` repeats a run.
 */
import * as assert from 'uvu/assert'
import { type Bounds, boundsOf } from '../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate, type Verdict } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'

const SIZES = [7, 4, 10, 5, 7, 9, 13]
/** In every second run each signer has a separate signing thread. */
const SIGNING = ['0', '0-4', '0', '1']
const GUARD = { deltaMs: 50 }
const KINDS: ((bounds: Bounds) => Partial<Scenario>)[] = [
  () => ({}),
  ({ asyncByzantineBound }) => ({ liars: asyncByzantineBound }),
  ({ asyncByzantineBound }) => ({ liars: asyncByzantineBound, lie: 'collude' }),
  ({ syncByzantineBound }) => ({ ...GUARD, liars: syncByzantineBound }),
  ({ syncByzantineBound }) => ({ ...GUARD, liars: syncByzantineBound, lie: 'collude' }),
]

/**
 * Runs this many seeds. A failure lists the commands that repeat the failing
 * runs.
 */
export function swarm(seeds: number): void {
  const first = freshSeed()
  const counts: Record<Verdict, number> = { ok: 0, unsafe: 0, stuck: 0, unknown: 0 }
  const failures: string[] = []
  for (let seed = first; seed < first + seeds && failures.length < 5; seed++) {
    const n = SIZES[seed % SIZES.length] ?? 7
    const bounds = boundsOf(n, { a: 1, b: 2 })
    const base = {
      ...DEFAULT_SCENARIO,
      n,
      txs: 3 + (seed % 8),
      signing: SIGNING[seed % SIGNING.length] ?? '0',
      priority: seed % 3 === 0 ? ('id' as const) : ('epoch' as const),
      ...KINDS[seed % KINDS.length]?.(bounds),
    }
    const { verdict, command, violations } = simulate(scenarioForSeed({ base, crashes: bounds.crashBound }, seed), {
      countBytes: false,
    })
    counts[verdict]++
    if (verdict === 'unsafe' || verdict === 'stuck')
      failures.push(`${verdict}: ${command}\n  ${violations.map(({ id, text }) => `${id} ${text}`).join('\n  ')}`)
  }
  console.log(`swarm: ${JSON.stringify(counts)}`)
  assert.equal(failures, [])
  assert.ok(counts.ok > seeds / 2, JSON.stringify(counts))
}
