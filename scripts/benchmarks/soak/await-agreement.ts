/** Waits until all signers have executed the same batches and have the same state. */
import { setTimeout as sleep } from 'node:timers/promises'
import { clusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import type { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'

/** The time in which signers must agree after the last transaction. */
const SETTLE_MS = 300_000

/** Returns false, and logs each signer's state, if the signers do not agree in time. */
export async function awaitAgreement(cluster: TemporaryCluster, log: (line: string) => void): Promise<boolean> {
  const deadline = performance.now() + SETTLE_MS
  for (;;) {
    const { signers } = await clusterStatus(cluster.folder)
    const digests = new Set(signers.map(({ orderDigest, machineDigest }) => `${orderDigest} ${machineDigest}`))
    if (digests.size === 1 && signers.every(({ state }) => state === 'ready')) return true
    if (performance.now() > deadline) {
      for (const { index, state, executed, orderDigest, machineDigest } of signers)
        log(
          `signer ${index}: ${state}, ${executed} executed, order ${orderDigest?.slice(0, 8)}, state ${machineDigest?.slice(0, 8)}`,
        )
      return false
    }
    await sleep(250)
  }
}
