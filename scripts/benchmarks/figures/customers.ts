/** Measures the customers of a running shop, each of whom has its own `Client` and key. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../../src/index.js'
import { present } from '../../../src/lib/base/errors.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import type { Method, Operation } from './loads.js'
import { secretKeys, transaction } from './shop/workload.mjs'

const TIMEOUT_MS = 60_000

async function perform(client: Library.Client, operation: Operation, index: number): Promise<void> {
  const { payload, secretKey } = transaction(index)
  if (operation === 'read') {
    const options = { fresh: false, timeoutMs: TIMEOUT_MS }
    if (!(await client.read(`account:${payload.customer}`, options)).verified)
      throw new Error('a read was not verified')
    return
  }
  const { verified, receipt } = await client.submitJson(payload, { deps: 'auto', secretKey, timeoutMs: TIMEOUT_MS })
  if (!verified || !receipt.ok) throw new Error(`an order failed or was not verified: ${JSON.stringify(receipt)}`)
}

/** Returns the operations per second, and their median latency. */
export async function measureCustomers(
  options: Library.ClientOptions,
  operation: Operation,
  { callers, warmUpSeconds, seconds }: Method['customers'],
): Promise<{ perSecond: number; latencyMs: number }> {
  const { Client }: typeof Library = await import(pathToFileURL(join(packageFolder, 'dist', 'index.js')).href)
  const clients = Array.from(
    { length: callers },
    (_, i) => new Client({ ...options, user: { secretKey: present(secretKeys[i], 'a key') } }),
  )
  let started = 0
  const runFor = async (durationSeconds: number) => {
    const startedAt = performance.now()
    const latencies: number[] = []
    const call = async (caller: number) => {
      const client = present(clients[caller], 'a client')
      for (let now = startedAt; now < startedAt + 1000 * durationSeconds; now = performance.now()) {
        const index = started++
        // A customer uses only its own account.
        await perform(client, operation, caller + index * secretKeys.length)
        latencies.push(performance.now() - now)
      }
    }
    await Promise.all(Array.from({ length: callers }, (_, i) => call(i)))
    return {
      perSecond: (1000 * latencies.length) / (performance.now() - startedAt),
      latencyMs: quantile(latencies, 0.5),
    }
  }
  try {
    await runFor(warmUpSeconds)
    return await runFor(seconds)
  } finally {
    for (const client of clients) client.close()
  }
}
