// time limit: 900 s
/**
 * Runs in which the key logs restart several times. Beyond the simulator's invariants, all signers
 * must end with the same order digest, whenever each of them garbage-collected.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { historyOf, startRun } from '../../src/lib/simulator/set-up-simulation.js'

const BASE: Partial<Scenario> = { n: 5, txs: 20, windowMs: 16_000, contention: 0.5, hotKeys: 2, retentionSeconds: 3 }
const RUN_MS = 45_000

const STORIES: readonly [name: string, scenario: Partial<Scenario>][] = [
  ['crashes and pruning', { snapshotEvery: 2, restarts: 3, loss: 0.02 }],
  ['log verification after crashes', { snapshotEvery: 3, restarts: 3, deltaMs: 50, delay: '1-20' }],
  ['a lost disk and state sync', { snapshotEvery: 2, losses: 1 }],
  ['archive signers, and a peer that waits for confirmations', { peers: 1, confirm: 3, restarts: 1, loss: 0.05 }],
  ['a Byzantine signer and an admission', { n: 8, liars: 1, admits: 1, snapshotEvery: 3, bytes: true }],
]

const [FIRST_SEED, LAST_SEED] = [5, 25]

let collected = 0
for (const [name, more] of STORIES)
  test(`${name}: seeds ${FIRST_SEED} to ${LAST_SEED}`, () => {
    for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
      const run = startRun({ ...DEFAULT_SCENARIO, ...BASE, ...more, seed }, { countBytes: false })
      const { timeline, hosts } = run.world
      while (timeline.nextAt <= RUN_MS) timeline.step()
      assert.equal(findViolations(historyOf(run)), [], `seed ${seed}`)
      const journals = hosts.flatMap(({ journal }, host) => (run.byzantineSigners.has(host) ? [] : (journal ?? [])))
      assert.is(new Set(journals.map(({ logs }) => logs.orderDigest)).size, 1, `seed ${seed}`)
      for (const { logs, manifest } of journals) {
        assert.ok(manifest.epoch >= 3 && logs.acrossRestarts.offset > 0, `seed ${seed}`)
        if (logs.first === 0) continue
        collected++
        const retained = new Set(logs.executed.flatMap((batchId) => logs.keysOf(batchId)))
        assert.equal(new Set(logs.segments.flatMap(({ store }) => store.keys())), retained, `seed ${seed}`)
      }
    }
  })
test('some signers have garbage-collected', () => assert.ok(collected > 0))

test.run()
