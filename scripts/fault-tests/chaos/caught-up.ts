/** Waits until all signers have caught up and sign again, as an operator does after a lost store. */
import { setTimeout as wait } from 'node:timers/promises'
import { Client } from '../../../src/lib/client/client.js'
import type { TemporaryCluster } from './temporary-cluster.js'

/** The time limit for all signers to catch up after a loss. */
const CATCH_UP_TIMEOUT_MS = 120_000
const POLL_MS = 100
const STATUS_TIMEOUT_MS = 5_000

/** Returns early if `isOver` returns true. Throws if the signers do not all catch up in time. */
export async function untilCaughtUp({ folder }: TemporaryCluster, isOver: () => boolean): Promise<void> {
  const client = new Client({ clusterFile: folder.file, verify: false })
  const n = folder.read().signers.length
  const deadline = performance.now() + CATCH_UP_TIMEOUT_MS
  try {
    while (!isOver() && !(await areCaughtUp(client, n))) {
      if (performance.now() > deadline)
        throw new Error(`not all signers caught up within ${CATCH_UP_TIMEOUT_MS} ms after the loss of a store`)
      await wait(POLL_MS)
    }
  } finally {
    client.close()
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
