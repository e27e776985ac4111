/** The process that sends the endless loops of `greedy-token.ts`. It ends with its parent. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, newTransaction } from '../../src/index.js'
import { utf8 } from '../../src/lib/base/bytes.js'
import { ignoreFailure } from '../../src/lib/client/connections/retry-policy.js'
import type { Manifest } from '../../src/lib/core/model/manifest.js'

export interface Flood {
  client: { addresses: string[]; manifest: Manifest; token: string }
  /** Where the loops run. */
  place: string
  keys: number
}

async function flood({ client: options, place, keys }: Flood, to: number): Promise<never> {
  const client = new Client(options)
  const payload = utf8(JSON.stringify({ loopsIn: place === 'check' ? 'check' : 'apply' }))
  const loop = (_: unknown, i: number) =>
    newTransaction(options.manifest, { deps: [`own:${(i + to) % keys}`], payload })
  for (; ; await sleep(100)) {
    const requests =
      place === 'dry-run'
        ? Array.from({ length: 64 }, loop).map((one) => client.dryRun(one, { from: to }))
        : [client.submitAll(Array.from({ length: 1024 }, loop), { to, wait: 'none' })]
    await Promise.all(requests.map((request) => request.catch(ignoreFailure)))
  }
}

process.on('message', (given: Flood) => {
  for (const to of given.client.addresses.keys()) void flood(given, to)
})
process.on('disconnect', () => process.exit())
process.send?.('loaded')
