/** Measures a local cluster with the default settings and the built-in ledger. It needs Linux. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { openPayload, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { processesOf } from '../../../src/lib/tools/cluster/process-control.js'
import type { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import { residentBytesOf } from './library-shop/measure-orders.js'
import type { Method, Run } from './loads.js'

const CONFLICTING = 6
const timeoutMs = 60_000
/** The signers finish their work on earlier transfers in these pauses. */
const PAUSE_MS = { lone: 100, conflicting: 1_000 }

export async function measureTransfers(
  cluster: TemporaryCluster,
  { loneWrites, conflictRounds }: Method['local'],
): Promise<Pick<Run, 'latencyMs' | 'conflictMs' | 'memoryBytes'>> {
  const client = new Client({ clusterFile: cluster.folder.file })
  try {
    const manifest = await client.manifest()
    const secretKey = crypto.getRandomValues(new Uint8Array(32))

    /** Sends one transaction through each of these signers at once, and returns the time until the last result. */
    async function send(roots: readonly number[], draft = transferPayload('alice', 'bob', 1)): Promise<number> {
      const signed = roots.map((to) => ({ to, transaction: newTransaction(manifest, { ...draft, secretKey }) }))
      const startedAt = performance.now()
      const results = await Promise.all(
        signed.map(({ to, transaction }) => client.submit(transaction, { to, timeoutMs })),
      )
      const failed = results.find(({ verified, receipt }) => !verified || !receipt?.ok)
      if (failed) throw new Error(`a transaction has failed: ${JSON.stringify(failed)}`)
      return performance.now() - startedAt
    }

    async function medianOf(rounds: number, pauseMs: number, roots: readonly number[]): Promise<number> {
      const times: number[] = []
      while (times.length < rounds) times.push(await sleep(pauseMs).then(() => send(roots)))
      return quantile(times, 0.5)
    }

    for (const name of ['alice', 'bob']) await send([0], openPayload(name))
    const spread = Array.from({ length: CONFLICTING }, (_, i) => Math.floor((i * manifest.n) / CONFLICTING))
    const latencyMs = await medianOf(loneWrites, PAUSE_MS.lone, [0])
    const conflictMs = await medianOf(conflictRounds, PAUSE_MS.conflicting, spread)
    const pids = (await processesOf(cluster.folder)).map(({ pid }) => pid)
    return { latencyMs, conflictMs, memoryBytes: pids.reduce((sum, pid) => sum + residentBytesOf(pid), 0) / manifest.n }
  } finally {
    client.close()
  }
}
