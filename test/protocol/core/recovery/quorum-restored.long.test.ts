// time limit: 600 s
/**
 * A quorum is lost under load and then restored. The batches in flight and later batches are
 * decided soon, although another signer is still offline.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { SmallCluster } from '../small-cluster.js'

const RUNS = 10
const DELTA_MS = 50
/** The returning signer first waits 16Δ for its link to the one that is offline (RESTART-6). */
const SOON_MS = 16 * DELTA_MS + 1_000

/**
 * Returns the latency of a transaction that is submitted as the fourth of five signers comes back.
 */
function waitedMs(seed: number): number {
  const random = new SeededRandom(`quorum/${seed}`)
  const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS })
  cluster.delay = () => 1 + random.upTo(15)
  let keys = 0
  const load = (ms: number, signers: number) => {
    const end = cluster.now + ms
    while (cluster.now < end) {
      const key = random.fraction() < 0.3 ? 'hot' : `k${keys++}`
      cluster.submit(random.upTo(signers - 1), cluster.transaction([key]))
      cluster.run(random.upTo(8))
    }
  }
  load(100, 5)
  cluster.run(100)
  cluster.crash(3)
  cluster.crash(4)
  load(100, 3)
  cluster.run(random.upTo(8000))
  cluster.restart(4)
  const begun = cluster.now
  const txId = cluster.submit(0, cluster.transaction(['hot']))
  assert.ok(
    cluster.runUntil(() => cluster.signers[0]?.journal.hasExecuted(txId) === true),
    `seed ${seed}`,
  )
  return cluster.now - begun
}

test('once a quorum is restored, transactions are usually committed within a second of the wait for links', () => {
  const waits = Array.from({ length: RUNS }, (_, seed) => waitedMs(seed))
  const soon = waits.filter((ms) => ms < SOON_MS).length
  assert.ok(soon >= 0.8 * RUNS, `${soon} of ${RUNS}: ${waits.map(Math.round).join(', ')} ms`)
})

test.run()
