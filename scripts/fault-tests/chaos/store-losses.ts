/**
 * Repeatedly deletes the stores of two signers or of one under load, accepts the loss, and restarts
 * all processes. The next round begins once all signers have caught up and sign again.
 */
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Client } from '../../../src/lib/client/client.js'
import { pickSigners } from './faults.js'
import type { TemporaryCluster } from './temporary-cluster.js'

/** The time under load before each loss. */
const QUIET_MS = 4_000
/** The time limit for all signers to catch up after a loss. */
const CATCH_UP_TIMEOUT_MS = 120_000
const POLL_MS = 100
const STATUS_TIMEOUT_MS = 5_000

/** Runs the rounds of store loss. Throws if the signers do not all catch up in time. */
export async function loseStores(
  { cluster, client, n, rounds }: { cluster: TemporaryCluster; client: Client; n: number; rounds: number },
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
    while (!(await areCaughtUp(client, n))) {
      signal.throwIfAborted()
      if (performance.now() > begun + CATCH_UP_TIMEOUT_MS)
        throw new Error(
          `not all signers had caught up ${CATCH_UP_TIMEOUT_MS} ms after signers ${signers.join(' and ')} lost their stores`,
        )
      await wait(POLL_MS)
    }
    const levelMs = Math.round(performance.now() - begun)
    log(`${round} of ${rounds}: signers ${signers.join(' and ')} caught up after ${levelMs} ms`)
  }
}

/** Whether every signer is ready and has executed at least as many batches as signer 0 had. */
async function areCaughtUp(client: Client, n: number): Promise<boolean> {
  const fetchStatus = (from: number) => client.status({ from, timeoutMs: STATUS_TIMEOUT_MS })
  try {
    const first = await fetchStatus(0)
    const all = await Promise.all(Array.from({ length: n }, (_, signer) => fetchStatus(signer)))
    return all.every(({ health, executed }) => health === 'ready' && executed >= first.executed)
  } catch {
    return false
  }
}

function wait(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
