/** Measures the traffic of a service on a running shop: reads, and writes of independent clients. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../../src/index.js'
import { present } from '../../../src/lib/base/errors.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import type { Method, Traffic } from './loads.js'
import { transaction } from './shop/workload.mjs'

const TIMEOUT_MS = 60_000

async function perform(client: Library.Client, operation: Traffic['operation'], index: number): Promise<void> {
  const { payload, deps, secretKey } = transaction(index)
  if (operation === 'read' || operation === 'fresh read') {
    const options = { fresh: operation === 'fresh read', timeoutMs: TIMEOUT_MS }
    if (!(await client.read(`account:${payload.customer}`, options)).verified)
      throw new Error('a read was not verified')
    return
  }
  const keys = operation === 'order' ? deps : 'auto'
  const { verified, receipt } = await client.submitJson(payload, { deps: keys, secretKey, timeoutMs: TIMEOUT_MS })
  if (!verified || !receipt.ok) throw new Error(`an order failed or was not verified: ${JSON.stringify(receipt)}`)
}

/** Returns the operations per second, and their median latency. */
export async function measureService(
  clusterFile: string,
  { operation, isIndependent }: Traffic,
  { callers, warmUpSeconds, seconds }: Method['service'],
): Promise<{ figure: number; latencyMs: number }> {
  const { Client }: typeof Library = await import(pathToFileURL(join(packageFolder, 'dist', 'index.js')).href)
  const clients = Array.from({ length: isIndependent ? callers : 1 }, () => new Client({ clusterFile }))
  let started = 0
  const runFor = async (durationSeconds: number) => {
    const startedAt = performance.now()
    const latencies: number[] = []
    const call = async (client: Library.Client) => {
      for (let now = startedAt; now < startedAt + 1000 * durationSeconds; now = performance.now()) {
        await perform(client, operation, started++)
        latencies.push(performance.now() - now)
      }
    }
    await Promise.all(Array.from({ length: callers }, (_, i) => call(present(clients[i % clients.length], 'a client'))))
    return { figure: (1000 * latencies.length) / (performance.now() - startedAt), latencyMs: quantile(latencies, 0.5) }
  }
  try {
    await runFor(warmUpSeconds)
    return await runFor(seconds)
  } finally {
    for (const client of clients) client.close()
  }
}
