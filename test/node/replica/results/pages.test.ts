// runs in CI
/** When a signer responds with pages, and that a client verifies the results either way. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { Client } from '../../../../src/lib/client/client.js'
import { newTransaction } from '../../../../src/lib/inspect/public/transactions.js'
import type { PagedResults } from '../../../../src/lib/protocol/contract/packed-results.js'
import type { SignerStatusResponse } from '../../../../src/lib/protocol/contract/status.js'
import { type Transaction, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { until } from '../../../until.js'
import { TOKEN } from '../../cluster-fixture.js'
import { type Cluster, get, post, startCluster } from './proof-fixture.js'

/** Returns the payload as its result. If that is a path, the first signer to execute it errs. */
const ECHO = `
import { mkdirSync } from 'node:fs'
export function apply({ payload }) {
  const text = new TextDecoder().decode(payload)
  try {
    if (text.startsWith('/')) return mkdirSync(text), { ok: true, result: 'wrong' }
  } catch {}
  return { ok: true, result: text }
}`

let cluster: Cluster
let client: Client
const culprits: unknown[] = []
test.before(async () => {
  cluster = await startCluster({}, { source: ECHO, machineWorkers: 2 })
  const { urls: addresses, manifest } = cluster
  client = new Client({ addresses, manifest, token: TOKEN, onCulprit: (culprit) => culprits.push(culprit) })
})
test.after(() => {
  client.close()
  return cluster.stop()
})

const echo = (text: string, deps = ['key']) => newTransaction(cluster.manifest, { deps, payload: utf8(text) })
const many = (count: number) => Array.from({ length: count }, (_, i) => echo(`${i >> 2}`, [`key-${i % 7}`]))

/** Describes each part with results as its number of places and pages. Each must have a proof. */
async function partsFor(transactions: Transaction[], flag = '&pages') {
  const text = await (await post(cluster.urls[0], transactions, `&packed=parts&timeoutMs=60000${flag}`)).text()
  const lines = text.trim().split('\n').slice(1)
  const parts = lines.map((line): Partial<PagedResults> => JSON.parse(line))
  assert.ok(parts.every(({ proof }) => proof))
  const count = (isPaged: boolean) =>
    parts.flatMap(({ places = [], pages }) => ((pages !== undefined) === isPaged ? places : [])).length
  return { paged: count(true), single: count(false), pages: parts.flatMap(({ pages = [] }) => pages).length }
}

async function assertVerified(transactions: Transaction[]): Promise<void> {
  const results = await client.submitAll(transactions, { to: 0, timeoutMs: 60_000 })
  assert.equal(
    results.map((result) => (result instanceof Error ? result : [result.verified, result.receipt])),
    transactions.map(({ payload }) => [true, { ok: true, result: new TextDecoder().decode(payload) }]),
  )
}

async function untilNamed(urls: readonly string[], txId: string): Promise<void> {
  await until('a diverged signer names the transaction', async () => {
    const all = await Promise.all(urls.map((url) => get<SignerStatusResponse>(url, '/api/status?brief')))
    return all.some(({ machine }) => machine.divergence?.txId === txId)
  })
}

test('a batch of 32 transactions has pages, even for a request about one, but only on request', async () => {
  assert.equal(await partsFor(many(31)), { paged: 0, single: 31, pages: 0 })
  assert.equal(await partsFor(many(32), ''), { paged: 0, single: 32, pages: 0 })
  const transactions = many(70)
  await assertVerified(transactions)
  assert.equal(await partsFor(transactions), { paged: 70, single: 0, pages: 3 })
  const [first, last] = [transactions[0], transactions[69]] as [Transaction, Transaction]
  assert.equal(await partsFor([last]), { paged: 1, single: 0, pages: 1 })
  assert.equal(await partsFor([last, first]), { paged: 2, single: 0, pages: 2 })
  await assertVerified([last, first])
})

test('a transaction without keys, and a batch with a long receipt, get single results', async () => {
  const withKeyless = [...many(40), echo('keyless', [])]
  await assertVerified(withKeyless)
  assert.equal(await partsFor(withKeyless), { paged: 40, single: 1, pages: 2 })
  const withLong = [...many(40), echo('x'.repeat(9000))]
  await assertVerified(withLong)
  assert.equal(await partsFor(withLong), { paged: 0, single: 41, pages: 0 })
  assert.equal(culprits, [])
})

test('a signer whose page differs names the transaction', async () => {
  await assertVerified(many(40))
  const odd = echo(`${cluster.files.folder}/odd`)
  await assertVerified([...many(40), odd, ...many(5)])
  await untilNamed(cluster.urls, transactionId(cluster.manifest.clusterId, odd))
})

/** If the payload is a path, the third signer to execute it has a receipt that fits into no page. */
const LONG_AT_THIRD = `
import { mkdirSync } from 'node:fs'
export function apply({ payload }) {
  const text = new TextDecoder().decode(payload)
  for (const turn of [1, 2])
    try {
      if (text.startsWith('/')) mkdirSync(text + turn)
      return { ok: true, result: text }
    } catch {}
  return { ok: true, result: 'x'.repeat(9000) }
}`

test('a signer diverges if only its own page is too long', async () => {
  const { manifest, files, urls, stop } = await startCluster({}, { source: LONG_AT_THIRD, machineWorkers: 2 })
  try {
    const make = (text: string) => newTransaction(manifest, { deps: ['key'], payload: utf8(text) })
    const odd = make(`${files.folder}/odd`)
    const transactions = [odd, ...Array.from({ length: 40 }, (_, i) => make(`${i}`))]
    await (await post(urls[0], transactions, '&packed=parts&pages&timeoutMs=60000')).text()
    await untilNamed(urls, transactionId(manifest.clusterId, odd))
  } finally {
    await stop()
  }
})

test.run()
