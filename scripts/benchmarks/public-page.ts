/**
 * Measures what one visitor costs ten customers with tickets and the operator, on four signer
 * processes with TLS. The visitor shares their address, takes a new key for each request, and is
 * greedy in all known ways at once. Prints their latencies, and exits with 1 if a call fails or the
 * visitor makes a store grow by more than 10 MB. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/public-page.ts [--seconds 60] [--as guest|reader|account]
 *     [--ways slow-queries,proofs] [--requests 300] [--steps 150000]
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import type { Client } from '../../src/index.js'
import { getOrAdd } from '../../src/lib/base/collections.js'
import { present } from '../../src/lib/base/errors.js'
import { WAYS } from '../../test/node/api/users/greedy-visitor.js'
import { publicShop } from '../../test/node/api/users/public-shop.js'
import { SignerProcesses } from '../../test/node/api/users/signer-processes.js'
import type { Visit } from './public-page-visitor.js'

const allWays = new Map(Object.values(WAYS).flatMap((row) => Object.entries(row)))
const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    /** A guest has a public token that may write, and a reader one that may not. */
    as: { type: 'string', default: 'guest' },
    ways: { type: 'string', default: [...allWays.keys()].join() },
    /** The number of the visitor's open requests at each signer. */
    requests: { type: 'string', default: '300' },
    /** The length of the loop in the application's slow query and slow transaction. */
    steps: { type: 'string', default: '150000' },
  },
})
const ways = values.ways.split(',').map((name) => present(allWays.get(name), `the way “${name}”`))
const tokenName = present(
  ({ guest: 'page', reader: 'readOnly', account: 'login' } as const)[values.as],
  'guest, reader or account',
)
const [ALLOWED_BYTES, PAUSE_MS] = [10e6, 1000]
const pathOf = (name: string) => fileURLToPath(new URL(name, import.meta.url))
const print = (line: string) => process.stdout.write(`${line}\n`)

const shop = await publicShop(4, Number(values.steps), { tolerance: { a: 1, b: 3 }, retentionSeconds: 86_400 })
const signers = new SignerProcesses(shop)
// In this process, the visitor would keep the others from reading their responses.
const visitor = fork(pathOf('public-page-visitor.ts'), { serialization: 'advanced' })
const visitorIsLoaded = once(visitor, 'message')
const clients = [shop.operator, ...Array.from({ length: 10 }, (_, i) => shop.clientOf(`customer ${i}`))]

const CALLS: Record<string, (client: Client, key: string) => Promise<unknown>> = {
  read: (client, key) => client.query(key),
  write: (client, key) => client.submitJson({ calls: [['set', key, Date.now()]] }, { deps: 'auto' }),
  watch: async (client, key) => (await client.watch([key], () => {}))(),
}

async function measure(seconds: number) {
  const [latencies, before, endsAt] = [new Map<string, number[]>(), shop.storedBytes(), Date.now() + 1000 * seconds]
  const use = async (client: Client, index: number) => {
    while (Date.now() < endsAt)
      for (const [name, call] of Object.entries(CALLS)) {
        await sleep(2 * PAUSE_MS * Math.random())
        const [title, startedAt] = [`${index === 0 ? 'The operator' : 'A customer'}’s ${name}`, performance.now()]
        await call(client, `item:${100 + index}`).catch((error: unknown) => {
          print(`${title} failed: ${error}`)
          process.exitCode = 1
        })
        getOrAdd(latencies, title, () => []).push(Math.ceil(performance.now() - startedAt))
      }
  }
  await Promise.all(clients.map(use))
  return { latencies, grown: Math.max(...shop.storedBytes().map((bytes, i) => bytes - present(before[i], 'a store'))) }
}

const medianOf = (list: number[] = []) => present(list.toSorted((a, b) => a - b)[list.length >> 1], 'a latency')

try {
  await signers.start()
  await shop.stock(10)
  await visitorIsLoaded
  const seconds = Number(values.seconds)
  await measure(seconds / 6)
  const usual = await measure(seconds / 3)
  const { addresses, manifest, tokens } = shop
  visitor.send({
    addresses,
    manifest,
    token: tokens[tokenName],
    hasAccount: tokenName === 'login',
    ways,
    requests: Number(values.requests),
  } satisfies Visit)
  const visited = await measure(seconds)
  visitor.send('report')
  print(`The visitor’s responses by status: ${JSON.stringify((await once(visitor, 'message'))[0])}`)
  for (const [title, list] of [...visited.latencies].sort()) {
    const [usualMs, medianMs] = [medianOf(usual.latencies.get(title)), medianOf(list)]
    print(`${title}: median ${medianMs} ms, usually ${usualMs} ms; at most ${Math.max(...list)} ms (${list.length})`)
  }
  print(`The stores grew by at most ${(visited.grown / 1e6).toFixed(1)} MB, with the customers’ writes`)
  if (visited.grown > ALLOWED_BYTES) process.exitCode = 1
} finally {
  visitor.kill('SIGKILL')
  await signers.kill()
  shop.remove()
}
