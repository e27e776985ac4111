// time limit: 600 s
/**
 * A run is identical, step by step, whether journals keep their history in plain maps, as in the
 * library, or in the structures that long-running processes use.
 */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { type RunOptions, simulate, simulateWithPlainMemory } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'

const seed = freshSeed()
console.log(`memory: seed ${seed}`)

const STORIES: readonly [name: string, settings: Partial<Scenario>][] = [
  ['with faults of every kind', {}],
  ['with signers that prune', { txs: 30, snapshotEvery: 3 }],
  ['with a renewal, behind which they forget', { txs: 90, windowMs: 60_000, snapshotEvery: 3, renews: 1 }],
  ['with a peer and a liar', { peers: 1, liars: 1 }],
]

/** The result of a run, and a digest of every event and effect in it. */
function told(run: typeof simulate, scenario: Scenario): object {
  const hash = createHash('sha256')
  const options: RunOptions = { trace: (line) => hash.update(JSON.stringify(line)) }
  return { result: run(scenario, options), trace: hash.digest('hex') }
}

for (const [name, settings] of STORIES)
  test(name, () => {
    const base = { ...DEFAULT_SCENARIO, n: 5, ...settings }
    const scenario = settings.renews
      ? { ...base, seed }
      : { ...scenarioForSeed({ base, crashes: 1 }, seed), ...settings }
    assert.equal(told(simulateWithPlainMemory, scenario), told(simulate, scenario), `seed ${seed}`)
  })

test.run()
