/**
 * Repeatedly deletes the stores of two signers or of one under load, accepts the loss, and restarts
 * all processes. The next round begins once all signers have caught up and sign again.
 */
import { setTimeout as wait } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import { untilCaughtUp } from './caught-up.js'
import { pickSigners } from './faults.js'
import type { TemporaryCluster } from './temporary-cluster.js'

/** The time under load before each loss. */
const QUIET_MS = 4_000

/** Runs the rounds of store loss. Throws if the signers do not all catch up in time. */
export async function loseStores(
  { cluster, n, rounds }: { cluster: TemporaryCluster; n: number; rounds: number },
  random: SeededRandom,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<void> {
  for (let round = 1; round <= rounds; round++) {
    await wait(QUIET_MS)
    signal.throwIfAborted()
    // Of five signers, two must resume within the epoch, and one returns in the next epoch.
    const signers = pickSigners(n, 1 + (round % 2), random)
    await cluster.lose(signers)
    await cluster.accept(signers)
    await cluster.down()
    await cluster.up()
    const begun = performance.now()
    await untilCaughtUp(cluster, () => signal.aborted)
    signal.throwIfAborted()
    const levelMs = Math.round(performance.now() - begun)
    log(`${round} of ${rounds}: signers ${signers.join(' and ')} caught up after ${levelMs} ms`)
  }
}
